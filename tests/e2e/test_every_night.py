"""Real CronJobs: runs that overlap keep apart, and each pod belongs to the run of its Job."""

import re
from typing import TYPE_CHECKING

from tests.e2e.cluster import PATIENCE
from tests.e2e.examples import Example
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.e2e.cluster import Document, Namespace

LATER = {
    "apiVersion": "konductor.io/v1",
    "kind": "Barrier",
    "metadata": {"name": "later-runs"},
    "spec": {"expected": 2},
}
"""Opens when two runs are complete: until then, one pod of the first run is late."""


def every_minute(document: Document) -> Document:
    """Return a CronJob of the example that belongs to another run each minute."""
    spec = document["spec"]
    spec["schedule"] = "* * * * *"
    template = spec["jobTemplate"]["spec"]["template"]
    template["metadata"]["annotations"]["konductor.io/run"] = "$(scheduled:%Y-%m-%d %H:%M)"
    (container,) = template["spec"]["containers"]
    before, after = (
        ("if mkdir /data/late; then koncli barrier wait later-runs; fi", "true")
        if document["metadata"]["name"] == "extract"
        else ("true", 'koncli barrier arrive later-runs "$KONDUCTOR_RUN"')
    )
    container["command"][2] = f'{before}; PATH=/programs:$PATH; "$@" && {after}'
    return document


def test_three_runs_of_cron_jobs_overlap_and_each_has_its_own_numbers(namespace: Namespace) -> None:
    example = Example("nightly-pipeline/annotated")
    example.prepare(namespace)
    namespace.apply(*example.documents("objects"), LATER, *map(every_minute, example.documents("cron-jobs")))

    def reports() -> dict[str, tuple[int, int, int]]:
        """Return sales, shops and the number of nights reported so far, by run."""
        jobs = [name for name in namespace("get", "jobs", "-o", "name").split() if "/report-" in name]
        printed = "".join(namespace("logs", job, "--container=report", check=False) for job in jobs)
        found = re.findall(r"^(.*): ([\d,]+) sales in (\d+) shops; nights reported: (\d+)", printed, re.MULTILINE)
        return {run: (int(sales.replace(",", "")), int(shops), int(nights)) for run, sales, shops, nights in found}

    until(lambda: len(reports()) >= 3, "three runs are complete", timeout=5 * PATIENCE, interval=1.0)
    found = reports()
    namespace("delete", "cronjobs", "--all")
    assert {run: (sales, shops) for run, (sales, shops, _) in found.items()} == {
        run: (300 * int(run[-2:]) + 3, 3) for run in found
    }
    assert found[min(found)][2] >= 3  # the first run was the last to end


def test_a_job_made_by_hand_belongs_to_the_night_that_its_annotation_names(namespace: Namespace) -> None:
    """The commands are those of docs/every-night.md."""
    example = Example("nightly-pipeline/annotated")
    example.prepare(namespace)
    namespace.apply(*example.documents("objects", "cron-jobs"))
    made = namespace("create", "job", "again", "--from=cronjob/extract", "--dry-run=client", "-o", "yaml")
    scheduled = "batch.kubernetes.io/cronjob-scheduled-timestamp=2026-12-14T23:30:00+01:00"
    annotated = namespace("annotate", "--local", "-f", "-", "-o", "yaml", scheduled, given=made)
    namespace("create", "-f", "-", given=annotated)
    namespace("wait", "--for=condition=Complete", "job/again", "--timeout=60s")
    assert "2026-12-14: 1,402 sales in shop 2" in namespace("logs", "--selector=job-name=again", "--container=extract")
    namespace("create", "job", "now", "--from=cronjob/extract")
    runs = r"{.items[*].metadata.annotations['konductor\.io/run']}"
    until(
        lambda: len(set(namespace("get", "pods", "-o", f"jsonpath={runs}").split())) == 2,
        "a Job without the annotation belongs to today",
        timeout=PATIENCE,
        interval=0.5,
    )
