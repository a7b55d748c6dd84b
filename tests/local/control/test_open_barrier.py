"""A Job that finds its barrier open leaves no event there, and still ends the critical path."""

from tests.local.control.annotated import annotated, k
from tests.local.running import job, konductor
from tests.support.past import decided

__all__ = ["k"]


def test_the_critical_path_ends_at_a_job_that_did_not_have_to_wait(local, k):
    extract = annotated(job("extract", "true"), arrive_barrier="extracted")
    load = job("load", 'until [ -e "$HOME/go" ]; do sleep 0.05; done; koncli barrier wait extracted')
    args = ("--keep", "--redis-url", k.settings.redis_url, "-n", k.namespace)
    run = local.start(konductor("Barrier", "extracted", expected=1), extract, load, args=args)
    run.wait_for("barrier/extracted: Open")
    (local.folder / "go").touch()
    assert run.finish().code == 0
    assert decided(k)[0].startswith("load was the last: it worked")
