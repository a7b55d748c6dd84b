"""No pod waits for ever after a change of its template or of its annotations."""

import json
from typing import TYPE_CHECKING

import pytest

from tests.e2e.programs import eventually, konductor
from tests.e2e.way_out import app, running_pods

if TYPE_CHECKING:
    from tests.e2e.cluster import Namespace

WAITS = {
    "lock": {"acquire_mutex": "m", "sidecar": "true", "wait_mode": "init"},
    "latch": {"wait_barrier": "b", "wait_mode": "init"},
    "gated-lock": {"acquire_mutex": "m", "sidecar": "false"},
    "gated-latch": {"wait_barrier": "b", "wait_mode": "schedule"},
}


def test_a_stateful_set_replaces_the_pod_whose_wait_its_template_has_dropped(namespace: Namespace) -> None:
    namespace.apply(konductor("Mutex", "m"), konductor("Barrier", "b", expected=1))
    namespace.apply(app("holder", "StatefulSet", acquire_mutex="m"))
    holder = running_pods(namespace, "holder")
    namespace.apply(*(app(name, "StatefulSet", **annotations) for name, annotations in WAITS.items()))
    namespace.until_status("mutex/m", {"waiting": 2})
    namespace.until_status("barrier/b", {"waiting": 2})

    for name in WAITS:
        drop = [{"op": "remove", "path": "/spec/template/metadata/annotations"}]
        namespace("patch", f"statefulset/{name}", "--type=json", "-p", json.dumps(drop))
    running_pods(namespace, *WAITS)
    outdated = "--field-selector=reason=PodOutdated", "-o", "jsonpath={..involvedObject.name}"
    assert set(namespace("get", "events", *outdated).split()) == {f"{name}-0" for name in WAITS}
    assert running_pods(namespace, "holder") == holder


@pytest.mark.parametrize("edit", ["konductor.io/wait-for=job/other", "konductor.io/wait-for-", "konductor.io/run=2"])
def test_the_annotations_of_a_pod_cannot_be_edited_until_its_gate_is_removed(namespace: Namespace, edit: str) -> None:
    namespace.apply(app("web", "StatefulSet", wait_for="job/never"))
    eventually("the pod exists", lambda: namespace.there("pod/web-0"))
    annotate = "annotate", "--overwrite", "pod/web-0"
    assert "replace the pod" in namespace(*annotate, edit, check=False)
    namespace(*annotate, "example.org/note=allowed")

    namespace(
        "patch", "pod/web-0", "-p", '{"spec":{"schedulingGates":[{"name":"konductor.io/wait","$patch":"delete"}]}}'
    )
    running_pods(namespace, "web")
    namespace(*annotate, edit)
