"""People see the names of Jobs where a barrier counts uids, and which Job is missing."""

from typing import TYPE_CHECKING, Any

from tests.e2e.cluster import lose_everything
from tests.e2e.gates import job
from tests.e2e.objects import barrier
from tests.e2e.pods import annotated
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.e2e.cluster import Document, Namespace


def arriving(made: Document) -> Document:
    made["spec"]["template"]["metadata"] = {"annotations": {"konductor.io/arrive-barrier": "b"}}
    return made


def shown(namespace: Namespace, part: str) -> list[str]:
    found: list[dict[str, Any]] = namespace.get("barrier/b").get("status", {}).get(part, [])
    return sorted(each.get("name", each["id"]) for each in found)


def test_a_barrier_names_the_jobs_that_have_arrived_and_the_one_that_is_missing(namespace: Namespace) -> None:
    namespace.apply(barrier("b", expected=4))
    namespace.apply(
        arriving(job("extract", "true", completions=2, parallelism=2, completionMode="Indexed")),
        arriving(job("broken", "exit 3")),
        job("script", "koncli barrier arrive b"),
        annotated("load", "echo never", wait_barrier="b"),
    )
    arrived = ["extract-0", "extract-1", "script"]
    until(lambda: (shown(namespace, "arrivals"), shown(namespace, "missing")) == (arrived, ["broken"]), "", timeout=60)
    assert "script arrived at barrier/b: " in namespace("logs", "job/script")
    until(
        lambda: "waiting for broken" in namespace("logs", "load", "-c", "konductor-wait-barrier-b"),
        "the wait names the Job",
        timeout=60,
    )
    explained = namespace.run("ask", "koncli explain")
    assert "3 of 4 have arrived, 1 is missing: broken" in explained, explained
    lose_everything()
    until(lambda: shown(namespace, "arrivals") == arrived, "the names are restored", timeout=60)
