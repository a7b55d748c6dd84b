"""`acquire-for` moves the acquire before init containers. The webhook warns of a doubtful order."""

import pytest

from konductor_core import InvalidInput
from tests.webhook.cluster import api_with, webhook
from tests.webhook.pods import admitted, container, init_names, injected, named, pod
from tests.webhook.serving import review

LOCK = {"acquire-mutex": "schema"}
GANG = {"wait-barrier": "b", "arrive-barrier": "b", "arrive-on": "start"}
PROXY = container("proxy", restartPolicy="Always")
INIT = [container("fetch"), PROXY, container("migrate"), container("seed")]


@pytest.mark.parametrize(
    "names, more, order",
    [
        ("migrate", {}, "fetch proxy keeper acquire migrate release seed"),
        ("seed, fetch", {}, "keeper acquire fetch proxy migrate seed release"),
        ("migrate, app", {}, "fetch proxy keeper acquire migrate seed init-done"),
        ("*", {}, "keeper acquire fetch proxy migrate seed init-done"),
        ("*", {"init-first": "fetch, migrate, seed"}, "fetch migrate seed keeper acquire proxy"),
        ("app", {}, "fetch proxy migrate seed keeper acquire"),
        ("fetch", {"wait-gate": "g"}, "keeper acquire fetch release proxy migrate seed"),
        ("seed", {"wait-gate": "g"}, "wait-gate-g fetch proxy migrate keeper acquire seed release"),
        ("seed", {"image": "mirror.example/slim:2"}, "fetch proxy migrate keeper acquire seed release"),
    ],
)
def test_the_acquire_and_the_release_enclose_the_named_containers(names, more, order):
    changed = injected({**LOCK, "acquire-for": names, **more}, initContainers=INIT)
    assert " ".join(init_names(changed)).replace("konductor-", "") == order


def test_covered_containers_get_the_grant_files_and_the_keeper_gets_the_grace_period():
    changed = injected({**LOCK, "acquire-for": "migrate"}, initContainers=INIT, terminationGracePeriodSeconds=600)
    readers = [own["name"] for own in INIT if "'konductor-run'" in str(named(changed, own["name"]))]
    assert readers == ["migrate"]
    assert " ".join(named(changed, "konductor-keeper")["args"]) == (
        "keep --on-lost delete-pod --before-acquire --init-grace 10m --release-after-init"
    )
    assert named(changed, "konductor-release")["args"] == ["end-init", "--unless-lost"]


@pytest.mark.parametrize(
    "names, more, reason",
    [
        ("migrat", {}, "which the pod does not have: did you mean migrate"),
        ("migrate seed", {}, "put commas between the names"),
        ("*, app", {}, "next to other names"),
        ("proxy, migrate", {}, "native sidecar that never completes"),
        ("istio-init", {}, "has a fixed place"),
        ("migrate", {"init-first": "migrate"}, "runs before the acquire"),
        ("migrate", {"hold-until": "barrier/b"}, "keeps the leases beyond the pod"),
        ("migrate", {"early-release": "true"}, "releases after the app"),
        ("migrate", {"api": "true"}, "keeps leases for the app"),
        ("*", {"early-release": "true"}, "covers proxy, for which konductor.io/early-release does not wait"),
    ],
)
def test_a_list_without_a_clear_meaning_is_refused(names, more, reason):
    with pytest.raises(InvalidInput, match=reason):
        injected({**LOCK, "acquire-for": names, **more}, initContainers=[*INIT, container("istio-init")])


def test_the_annotation_needs_an_acquire():
    with pytest.raises(InvalidInput, match="has no effect alone"):
        injected({"acquire-for": "app"})


def test_the_keeper_must_be_able_to_signal_a_covered_container():
    init = [container("chown", securityContext={"runAsUser": 0}), container("migrate")]
    spec = {"initContainers": init, "securityContext": {"runAsUser": 1000}}
    assert injected({**LOCK, "acquire-for": "migrate", "on-lost": "signal"}, **spec)["spec"]["shareProcessNamespace"]
    with pytest.raises(InvalidInput, match="needs one user"):
        injected({**LOCK, "acquire-for": "*", "on-lost": "signal"}, **spec)


@pytest.mark.parametrize(
    "annotations, init, warning",
    [
        (LOCK, INIT, ""),
        (GANG, [container("istio-validation")], ""),
        (GANG, INIT[:2], "add fetch to konductor.io/init-first"),
        ({**GANG, "init-first": "fetch"}, INIT[:2], ""),
        ({**GANG, "wait-barrier": "other"}, INIT, ""),
    ],
)
def test_init_containers_after_a_gang_get_a_warning(annotations, init, warning):
    warnings = [text for text in admitted(pod(annotations, initContainers=init)).warnings if "init container" in text]
    assert [warning in text for text in warnings] == ([True] if warning else [])


@pytest.mark.parametrize("on_conflict, is_doubtful", [("Queue", False), ("Replace", True), ("KeepNewest", True)])
@pytest.mark.server
async def test_kubectl_warns_only_if_the_migrating_replicas_would_supersede_each_other(on_conflict, is_doubtful):
    template = pod({**LOCK, "acquire-for": "migrate"}, initContainers=INIT, restartPolicy="Always")
    web = {"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 5, "template": template}}
    async with webhook(api_with(mutex_schema={"onConflict": on_conflict})) as served:
        response = await served.ask("/validate", review(web, kind=("apps", "Deployment")))
    assert ["use Queue" in warning for warning in response.get("warnings", ())] == [True] * is_doubtful
