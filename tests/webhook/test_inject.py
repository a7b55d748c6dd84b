"""Pods in, pods out: what each annotation adds, and where."""

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import ARRIVES, COORDINATED_LABEL, DONE_INDEXES
from konductor_webhook.injection.containers import Defaults
from konductor_webhook.injection.environment import PodJob
from konductor_webhook.injection.inject import inject
from tests.webhook.pods import DEFAULTS, INDEX, JOB, admitted, container, env, init_names, injected, named, pod

if TYPE_CHECKING:
    from konductor_webhook.injection.inject import Injection

CONNECTION = {
    "KONDUCTOR_CONNECTION_DIR": "/var/run/konductor-connection",
    "KONDUCTOR_REDIS_CA": "konductor-connection/ca.crt?",
    "KONDUCTOR_MIN_REPLICAS": "konductor-connection/min-replicas?",
    "KONDUCTOR_REDIS_URL": "konductor-connection/redis-url",
}
IDENTITY = {
    "KONDUCTOR_POD_NAME": "metadata.name",
    "KONDUCTOR_POD_NAMESPACE": "metadata.namespace",
    "KONDUCTOR_POD_UID": "metadata.uid",
    "KONDUCTOR_NODE_NAME": "spec.nodeName",
}
PLAIN = {name.removeprefix("KONDUCTOR_"): path for name, path in IDENTITY.items()}
WORK = "metadata.annotations['arrival.konductor.io/work']"
ARRIVAL = {
    "KONDUCTOR_ARRIVAL_NAME": "metadata.name",
    "KONDUCTOR_ARRIVAL_ATTEMPT": "metadata.uid",
    "KONDUCTOR_ARRIVAL_ID": WORK,
}
FILES = {"name": "konductor-files", "mountPath": "/var/run/konductor-connection", "readOnly": True}
"""The mount of the connection's Secret, which is updated while the variables stay."""
ENVIRONMENT = {**CONNECTION, **IDENTITY, **ARRIVAL}

SEVERAL_WAITS = "wait barrier/b --timeout 1m barrier/a gate/g --timeout 1h"
ARGUMENTS = [
    ({"wait-barrier": "a"}, "konductor-wait-barrier-a", "wait barrier/a"),
    ({"wait-barrier": "a:90s"}, "konductor-wait-barrier-a", "wait barrier/a --timeout 1m30s"),
    ({"wait-barrier": "a:0"}, "konductor-wait-barrier-a", "wait barrier/a --timeout 0s"),
    ({"wait-barrier": "a", "wait-timeout": "2h"}, "konductor-wait-barrier-a", "wait barrier/a --timeout 2h"),
    ({"acquire-semaphore": "a"}, "konductor-acquire", "acquire semaphore/a=1"),
    ({"acquire-semaphore": "a=2,b"}, "konductor-acquire", "acquire semaphore/a=2 semaphore/b=1"),
    ({"acquire-semaphore": "a,b=2", "permits": "3"}, "konductor-acquire", "acquire semaphore/a=3 semaphore/b=2"),
    (
        {"acquire-semaphore": "a", "ttl": "30s", "acquire-timeout": "10m", "priority": "-5"},
        "konductor-acquire",
        "acquire semaphore/a=1 --ttl 30s --timeout 10m --priority -5",
    ),
    (
        {"acquire-lease": "l", "acquire-mutex": "m", "acquire-rwmutex": "r=read,w=write,x", "acquire-semaphore": "s=2"},
        "konductor-acquire",
        "acquire semaphore/s=2 lease/l mutex/m rwmutex/r=read rwmutex/w=write rwmutex/x=write",
    ),
    ({"wait-barrier": "b:1m,a", "wait-gate": "g:1h"}, "konductor-wait-barrier-b", SEVERAL_WAITS),
    ({"wait-gate": "g:1h"}, "konductor-wait-gate-g", "wait gate/g --timeout 1h"),
    ({"wait-waitgroup": "w:1h"}, "konductor-wait-waitgroup-w", "wait waitgroup/w --timeout 1h"),
    ({"done-waitgroup": "w", "arrive-on": "start"}, "konductor-arrive-waitgroup-w", "arrive waitgroup/w"),
    ({"acquire-semaphore": "a"}, "konductor-keeper", "keep --on-lost delete-pod --before-acquire"),
    (
        {"acquire-semaphore": "a", "on-lost": "delete-pod"},
        "konductor-keeper",
        "keep --on-lost delete-pod --before-acquire",
    ),
    ({"api": "true"}, "konductor-keeper", "keep --on-lost continue --no-wait --api"),
    ({"arrive-barrier": "a", "arrive-on": "start"}, "konductor-arrive-barrier-a", "arrive barrier/a"),
]


@pytest.mark.parametrize("annotations,name,arguments", ARGUMENTS)
def test_what_a_pod_asks_for_becomes_the_arguments_of_a_container(
    annotations: dict[str, str], name: str, arguments: str
) -> None:
    found = named(injected(annotations), name)
    assert found["command"] == ["konductor-sidecar"]
    assert found["args"] == arguments.split() + ["--hand-over"] * (name == "konductor-acquire")


ORDER = [
    ({"wait-barrier": "b,a", "wait-gate": "g"}, ["konductor-wait-barrier-b", "own", "mesh"]),
    ({"acquire-semaphore": "s"}, ["own", "mesh", "konductor-keeper", "konductor-acquire"]),
    ({"api": "true"}, ["own", "mesh", "konductor-keeper"]),
    ({"arrive-barrier": "a"}, ["own", "mesh"]),
    ({"arrive-barrier": "a", "arrive-on": "completion"}, ["own", "mesh"]),
    ({"arrive-barrier": "a", "arrive-on": "start"}, ["own", "mesh", "konductor-arrive-barrier-a"]),
    (
        {"arrive-barrier": "a,b", "wait-barrier": "x,b", "arrive-on": "start", "acquire-semaphore": "s"},
        [
            "konductor-wait-barrier-x",
            "konductor-arrive-barrier-b",
            "konductor-wait-barrier-b",
            "own",
            "mesh",
            "konductor-keeper",
            "konductor-acquire",
            "konductor-arrive-barrier-a",
        ],
    ),
    (
        {"wait-barrier": "a", "acquire-semaphore": "s", "init-first": "mesh"},
        ["mesh", "konductor-wait-barrier-a", "own", "konductor-keeper", "konductor-acquire"],
    ),
    (
        {"wait-barrier": "a", "acquire-semaphore": "s", "wait-mode": "schedule"},
        ["own", "mesh", "konductor-keeper", "konductor-acquire"],
    ),
]


@pytest.mark.parametrize("annotations,names", ORDER)
def test_waits_come_before_the_pods_own_init_containers_and_what_holds_after_them(
    annotations: dict[str, str], names: list[str]
) -> None:
    own = [container("own"), container("mesh", restartPolicy="Always")]
    assert init_names(injected(annotations, initContainers=own)) == names


def test_an_added_container_satisfies_the_restricted_standard_and_says_what_it_needs() -> None:
    found = named(injected({"wait-barrier": "a"}), "konductor-wait-barrier-a")
    assert found["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "privileged": False,
        "readOnlyRootFilesystem": True,
        "runAsNonRoot": True,
        "runAsUser": 65_532,
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    assert found["resources"] == {
        "requests": {"cpu": "10m", "memory": "32Mi"},
        "limits": {"cpu": "500m", "memory": "128Mi"},
    }
    assert (found["image"], found["imagePullPolicy"]) == ("example.org/slim:1", "IfNotPresent")
    assert found["volumeMounts"] == [{"name": "konductor-run", "mountPath": "/var/run/konductor"}, FILES]
    assert env(found) == ENVIRONMENT


def test_the_keeper_is_a_native_sidecar_whose_hook_awaits_its_readiness_only_without_an_acquire() -> None:
    holding, serving = (injected(each) for each in ({"acquire-semaphore": "s", "api": "true"}, {"api": "true"}))
    assert [each.get("restartPolicy") for each in holding["spec"]["initContainers"]] == ["Always", None]
    keeper = named(holding, "konductor-keeper")
    assert "startupProbe" not in keeper
    assert keeper["lifecycle"]["postStart"]["exec"]["command"] == ["konductor-sidecar", "await-handler"]
    hook = {"postStart": {"exec": {"command": ["konductor-sidecar", "ready", "--wait"]}}}
    assert named(serving, "konductor-keeper")["lifecycle"] == hook


def test_early_release_names_the_containers_and_shares_their_processes():
    found = injected({"acquire-mutex": "m", "early-release": "true"}, containers=[container("a"), container("b")])
    assert named(found, "konductor-keeper")["args"][-2:] == ["--release-after=a", "--release-after=b"]
    assert found["spec"]["shareProcessNamespace"] is True


@pytest.mark.parametrize(
    "spec, words",
    [
        ({"restartPolicy": "OnFailure"}, "use restartPolicy Never"),
        ({"containers": [container(restartPolicy="Always")]}, "use restartPolicy Never"),
        ({"hostPID": True}, "leave out spec.hostPID"),
        ({"shareProcessNamespace": False}, "leave out spec.hostPID"),
    ],
)
def test_early_release_is_refused_where_it_would_be_wrong(spec, words):
    with pytest.raises(InvalidInput, match=words):
        injected({"acquire-mutex": "m", "early-release": "true"}, **spec)


def test_overrides_change_every_added_container() -> None:
    found = injected(
        {
            "wait-barrier": "a",
            "acquire-semaphore": "s",
            "image": "r.example/x:2",
            "image-pull-policy": "Always",
            "resources": "cpu=20m, ephemeral-storage=1Mi:2Mi",
            "holder": "nightly-$(POD_NAME)",
        },
        initContainers=[container("own")],
    )
    for name in ("konductor-wait-barrier-a", "konductor-keeper", "konductor-acquire"):
        each = named(found, name)
        assert (each["image"], each["imagePullPolicy"]) == ("r.example/x:2", "Always")
        assert each["resources"] == {
            "requests": {"cpu": "20m", "memory": "32Mi", "ephemeral-storage": "1Mi"},
            "limits": {"cpu": "20m", "memory": "128Mi", "ephemeral-storage": "2Mi"},
        }
        assert env(each)["KONDUCTOR_HOLDER"] == "nightly-$(KONDUCTOR_POD_NAME)"
        assert list(env(each)).index("KONDUCTOR_POD_NAME") < list(env(each)).index("KONDUCTOR_HOLDER")
    assert env(named(found, "app"))["KONDUCTOR_HOLDER"] == "nightly-$(KONDUCTOR_POD_NAME)"


@pytest.mark.parametrize(
    "of_pod,default,expected",
    [({}, 65_532, 65_532), ({"runAsUser": 1000}, 65_532, None), ({"runAsUser": 0}, 65_532, 65_532), ({}, None, None)],
)
def test_added_containers_run_as_the_pods_user_unless_that_is_root_or_not_set(
    of_pod: dict[str, int], default: int | None, expected: int | None
) -> None:
    found = admitted(pod({"wait-barrier": "a"}, securityContext=of_pod), Defaults(image="i", run_as_user=default)).pod
    assert named(dict(found), "konductor-wait-barrier-a")["securityContext"].get("runAsUser") == expected


def test_the_apps_containers_see_the_grant_but_cannot_write_it_and_waits_alone_give_them_no_volume() -> None:
    found = injected({"acquire-semaphore": "s"}, containers=[container("one"), container("two")])
    for name in ("one", "two"):
        mounts = named(found, name)["volumeMounts"]
        assert mounts == [FILES, {"name": "konductor-run", "mountPath": "/var/run/konductor", "readOnly": True}]
    assert found["spec"]["volumes"] == [
        {"name": "konductor-run", "emptyDir": {"medium": "Memory", "sizeLimit": "4Mi"}},
        {"name": "konductor-files", "secret": {"secretName": "konductor-connection", "optional": True}},
    ]
    assert "volumeMounts" not in named(injected({"wait-barrier": "a", "connect": "none"}), "app")
    assert "volumes" not in injected({"arrive-barrier": "a", "connect": "none"})["spec"]


def test_a_user_container_changes_in_nothing_but_variables_and_the_mount() -> None:
    own = container(
        command=["sh"], env=[{"name": "A", "value": "1"}], volumeMounts=[{"name": "data", "mountPath": "/data"}]
    )
    found = named(
        injected({"acquire-semaphore": "s"}, containers=[own], volumes=[{"name": "data", "emptyDir": {}}]), "app"
    )
    assert {**found, "env": own["env"], "volumeMounts": own["volumeMounts"]} == own
    assert found["env"][0] == own["env"][0]
    assert found["volumeMounts"][0] == own["volumeMounts"][0]
    assert env(found) == {"A": "1", **ENVIRONMENT, **PLAIN}


def test_a_variable_that_a_container_sets_stays_and_its_own_redis_takes_no_part_of_ours() -> None:
    own = container(
        env=[{"name": "KONDUCTOR_REDIS_URL", "value": "redis://mine"}, {"name": "KONDUCTOR_POD_NAME", "value": "me"}]
    )
    found = env(named(injected({"wait-barrier": "a"}, containers=[own], initContainers=[container("own")]), "app"))
    assert found["KONDUCTOR_REDIS_URL"] == "redis://mine"
    assert found["KONDUCTOR_POD_NAME"] == "me"
    assert "KONDUCTOR_REDIS_CA" not in found
    assert found["KONDUCTOR_POD_UID"] == "metadata.uid"


def test_a_container_gets_no_variable_that_its_env_from_may_have_for_the_app() -> None:
    own = container(envFrom=[{"configMapRef": {"name": "settings"}}], env=[{"name": "POD_NAME", "value": "mine"}])
    found = named(injected({"acquire-semaphore": "s", "holder": "$(NODE_NAME)"}, containers=[own]), "app")
    assert found["env"][0] == own["env"][0]
    assert all(name.startswith("KONDUCTOR_") for name in list(env(found))[1:])


@pytest.mark.parametrize(
    "prefixes, hidden", [(["DB_"], set()), (["DB_", "NODE_"], {"NODE_NAME"}), (["DB_", ""], set(PLAIN))]
)
def test_a_container_gets_the_plain_names_that_its_env_from_cannot_define(prefixes, hidden):
    own = container(envFrom=[{"configMapRef": {"name": "settings"}, "prefix": each} for each in prefixes])
    assert PLAIN.keys() - env(named(injected(containers=[own]), "app")).keys() == hidden


def test_in_an_enabled_namespace_any_app_gets_the_connection_and_keeps_its_own_pod_name():
    own = container(command=["python", "app.py"], env=[{"name": "POD_NAME", "value": "mine"}])
    found = named(injected({"wait-barrier": "b"}, containers=[own]), "app")
    assert env(found) == {**ENVIRONMENT, **PLAIN, "POD_NAME": "mine"}


def test_a_pod_without_annotations_gets_the_variables_in_all_containers_and_the_label() -> None:
    sent = pod(initContainers=[container("own")], containers=[container("one"), container("two")])
    injection = admitted(sent)
    for name in ("own", "one", "two"):
        assert env(named(dict(injection.pod), name)) == {**ENVIRONMENT, **PLAIN}
        assert named(dict(injection.pod), name)["volumeMounts"] == [FILES]
    assert injection.warnings == ()
    assert injection.pod["metadata"] == {
        **sent["metadata"],
        "labels": {COORDINATED_LABEL: "true"},
        "annotations": {"arrival.konductor.io/work": "load-1"},
    }
    assert injection.pod["spec"].keys() - sent["spec"].keys() == {"volumes"}


@pytest.mark.parametrize(
    "own",
    [
        {"image": "example.org/koncli:1"},
        {"command": ["sh", "-c", "load && koncli barrier arrive x"]},
        {"args": ["python", "-m", "konductor_core"]},
        {"env": [{"name": "KONDUCTOR_NAMESPACE", "value": "etl"}]},
    ],
)
def test_by_the_strict_rule_only_a_container_that_names_konductor_gets_the_connection(
    own: dict[str, Any],
) -> None:
    other = container("other", command=["load", "--token=/var/run/konductor/grants/mutex-m/token"])
    sent = pod({"acquire-mutex": "m"}, containers=[container(**own), other])
    found = dict(admitted(sent, replace(DEFAULTS, connect="detected")).pod)
    assert env(named(found, "app")).items() >= CONNECTION.items()
    assert env(named(found, "other")) == {**IDENTITY, **PLAIN, **ARRIVAL}


@pytest.mark.parametrize(
    "value, connected",
    [("one", {"one"}), ("one, own", {"one", "own"}), ("*", {"own", "one", "two"}), ("none", set())],
)
@pytest.mark.parametrize("asked", [{}, {"wait-barrier": "b"}])
def test_an_annotation_names_the_containers_that_get_the_connection(
    asked: dict[str, str], value: str, connected: set[str]
) -> None:
    calls = container("two", command=["koncli", "version"])
    proxy = container("istio-proxy", command=["koncli"])
    found = injected(
        {**asked, "connect": value}, initContainers=[container("own")], containers=[container("one"), calls, proxy]
    )
    names = ("own", "one", "two", "istio-proxy")
    assert {name for name in names if "KONDUCTOR_REDIS_URL" in env(named(found, name))} == connected


def test_a_container_that_is_to_be_connected_and_does_not_exist_is_warned_of() -> None:
    warning = "konductor: konductor.io/connect names main, which the pod does not have"
    assert warning in admitted(pod({"connect": "main"})).warnings
    assert warning in admitted(pod({"connect": "app, main", "wait-barrier": "b"})).warnings


def test_the_proxy_of_a_mesh_gets_no_variables() -> None:
    assert "env" not in named(injected(containers=[container(), container("linkerd-proxy")]), "linkerd-proxy")


def test_a_run_is_written_into_the_pod_and_reaches_all_its_containers() -> None:
    sent = pod({"run": "night $(label:night)"}, initContainers=[container("own")])
    sent["metadata"]["labels"] = {"night": "7"}
    found = dict(admitted(sent).pod)
    assert found["metadata"]["annotations"] == {"konductor.io/run": "night 7", "arrival.konductor.io/work": "load-1"}
    for name in ("own", "app"):
        assert env(named(found, name))["KONDUCTOR_RUN"] == "metadata.annotations['konductor.io/run']"


def test_what_a_variable_names_is_what_the_containers_and_the_controller_get() -> None:
    sent = pod({"acquire-mutex": "table/$(annotation:table)", "arrive-barrier": "done/$(annotation:table)", "run": "7"})
    sent["metadata"]["annotations"]["table"] = "a$(HOME), b"
    with pytest.raises(InvalidInput, match="is a variable itself"):
        admitted(sent)
    sent["metadata"]["annotations"]["table"] = "a$HOME, b"
    found = dict(admitted(sent).pod)
    assert named(found, "konductor-acquire")["args"] == ["acquire", "mutex/table/a%24HOME%2C%20b", "--hand-over"]
    assert found["metadata"]["annotations"]["konductor.io/arrive-barrier"] == "done/a%24HOME%2C%20b"
    assert found["metadata"]["annotations"]["konductor.io/status"] == (
        "holds mutex/table/a%24HOME%2C%20b, arrives at barrier/done/a%24HOME%2C%20b on success, is part of run 7"
    )


def test_arrivals_at_two_keys_of_one_barrier_are_two_containers() -> None:
    names = init_names(injected({"arrive-barrier": "a/1,a/2,a-1", "arrive-on": "start"}))
    assert len(set(names)) == 3
    assert names[2] == "konductor-arrive-barrier-a-1"


def test_a_pod_that_opts_out_stays_as_it_is() -> None:
    sent = pod({"inject": "false", "wait-barrier": "a"})
    assert inject(sent, DEFAULTS).pod is sent


def test_the_mirror_of_a_static_pod_stays_as_it_is_because_nothing_in_it_runs() -> None:
    sent = pod({"kubernetes.io/config.mirror": "hash", "wait-barrier": "a"})
    assert inject(sent, DEFAULTS).pod is sent


@pytest.mark.parametrize(
    "labels,annotations,expected",
    [
        ({}, {}, ARRIVAL),
        (
            JOB,
            {},
            {
                "KONDUCTOR_ARRIVAL_NAME": "metadata.labels['batch.kubernetes.io/job-name']",
                "KONDUCTOR_ARRIVAL_ID": WORK,
                "KONDUCTOR_ARRIVAL_ATTEMPT": "metadata.labels['batch.kubernetes.io/controller-uid']",
                "KONDUCTOR_JOB_STAMP": "job-uid 0 0",
            },
        ),
        (
            JOB,
            {INDEX: "3"},
            {
                "KONDUCTOR_JOB_UID": "metadata.labels['batch.kubernetes.io/controller-uid']",
                "KONDUCTOR_JOB_NAME": "metadata.labels['batch.kubernetes.io/job-name']",
                "KONDUCTOR_JOB_INDEX": f"metadata.annotations['{INDEX}']",
                "KONDUCTOR_ARRIVAL_NAME": "$(KONDUCTOR_JOB_NAME)-$(KONDUCTOR_JOB_INDEX)",
                "KONDUCTOR_JOB_WORK": WORK,
                "KONDUCTOR_ARRIVAL_ID": "$(KONDUCTOR_JOB_WORK)/$(KONDUCTOR_JOB_INDEX)",
                "KONDUCTOR_ARRIVAL_ATTEMPT": "$(KONDUCTOR_JOB_UID)/$(KONDUCTOR_JOB_INDEX)",
                "KONDUCTOR_JOB_STAMP": "job-uid 0 0",
            },
        ),
    ],
)
def test_the_pods_of_a_job_arrive_as_one_and_those_of_an_indexed_job_as_one_for_each_index(
    labels: dict[str, str], annotations: dict[str, str], expected: dict[str, str]
) -> None:
    sent = pod({"wait-barrier": "a", **annotations})
    sent["metadata"]["labels"] = labels
    for name in ("app", "konductor-wait-barrier-a"):
        found = env(named(dict(admitted(sent).pod), name))
        found = {key: found[key] for key in found if key not in {**CONNECTION, **IDENTITY, **PLAIN}}
        assert found == expected
        assert list(found)[-1] == "KONDUCTOR_ARRIVAL_ID"  # its value refers to those before it


@pytest.mark.parametrize(
    "completions,field",
    [(1, WORK), (3, "metadata.uid"), (0, "metadata.uid")],
)
def test_the_pods_of_a_job_of_several_completions_arrive_each_for_itself(completions: int, field: str) -> None:
    sent = pod({"wait-barrier": "a"})
    sent["metadata"]["labels"] = JOB
    assert env(named(dict(inject(sent, DEFAULTS, PodJob(completions)).pod), "app"))["KONDUCTOR_ARRIVAL_ID"] == field


def test_a_pod_whose_name_is_yet_to_be_generated_is_injected_alike() -> None:
    sent = pod({"wait-barrier": "a"})
    del sent["metadata"]["name"]
    sent["metadata"]["generateName"] = "load-"
    assert init_names(dict(admitted(sent).pod)) == ["konductor-wait-barrier-a"]


def test_in_the_hosts_network_the_api_stays_off_loopback() -> None:
    assert named(injected({"api": "true"}, hostNetwork=True), "konductor-keeper")["args"][-1] == "--no-loopback"


@pytest.mark.parametrize(
    "policy, init_policy, is_told", [("Never", None, True), ("OnFailure", None, False), ("Never", "Always", False)]
)
def test_the_api_is_told_if_no_container_can_restart(policy, init_policy, is_told) -> None:
    init = {"name": "proxy", "image": "proxy"} | ({"restartPolicy": init_policy} if init_policy else {})
    keeper = named(injected({"api": "true"}, restartPolicy=policy, initContainers=[init]), "konductor-keeper")
    assert ("KONDUCTOR_NEVER_RESTARTS" in [variable["name"] for variable in keeper["env"]]) == is_told


def test_a_pod_that_waits_unscheduled_gets_one_scheduling_gate_beside_its_own() -> None:
    found = injected({"wait-barrier": "a,b", "wait-mode": "schedule"}, schedulingGates=[{"name": "quota"}])
    assert found["spec"]["schedulingGates"] == [{"name": "quota"}, {"name": "konductor.io/wait"}]
    assert init_names(found) == []
    assert [each["name"] for each in found["spec"]["volumes"]] == ["konductor-files"]


def test_a_pod_that_acquires_unscheduled_gets_the_gate_and_the_container_that_continues_its_lease() -> None:
    found = injected({"acquire-semaphore": "s", "wait-mode": "schedule"})
    assert found["spec"]["schedulingGates"] == [{"name": "konductor.io/wait"}]
    assert init_names(found) == ["konductor-keeper", "konductor-acquire"]


@pytest.mark.parametrize(
    "annotations, spec, gated",
    [
        ({"acquire-semaphore": "s"}, {}, True),
        ({"wait-barrier": "b"}, {}, True),
        ({"acquire-semaphore": "s", "wait-mode": "init"}, {}, False),
        ({"acquire-semaphore": "s", "holder": "x-$(NODE_NAME)"}, {}, False),
        ({"acquire-semaphore": "s"}, {"nodeName": "n"}, False),
        ({"wait-barrier": "b", "arrive-barrier": "b", "arrive-on": "start"}, {}, False),
        ({"api": "true"}, {}, False),
    ],
)
def test_the_clusters_default_holds_back_the_pods_that_can_wait_unscheduled(
    annotations: dict[str, str],
    spec: dict[str, Any],
    gated: bool,  # noqa: FBT001
) -> None:
    given = pod(annotations, **spec)
    found = inject(given, replace(DEFAULTS, wait_mode="schedule")).pod
    assert ("schedulingGates" in found["spec"]) == gated
    assert (found["metadata"]["annotations"].get("konductor.io/wait-mode") == "schedule") == gated
    assert inject(found, DEFAULTS).pod == found, "the mode is written down in the pod"


def test_a_signal_on_loss_needs_the_apps_user_which_the_added_containers_take_on() -> None:
    found = injected({"acquire-semaphore": "s", "on-lost": "signal"}, securityContext={"runAsUser": 1000})
    assert found["spec"]["shareProcessNamespace"] is True
    for name in ("konductor-keeper", "konductor-acquire"):
        assert named(found, name)["securityContext"]["runAsUser"] == 1000
    own = [container(securityContext={"runAsUser": 7}), container("two", securityContext={"runAsUser": 7})]
    found = injected({"acquire-semaphore": "s", "on-lost": "signal"}, containers=own, shareProcessNamespace=True)
    assert named(found, "konductor-keeper")["securityContext"]["runAsUser"] == 7


def required(*terms: list[dict[str, Any]]) -> dict[str, Any]:
    """Return a pod's spec whose node must satisfy all expressions of one of the terms."""
    selector = {"nodeSelectorTerms": [{"matchExpressions": term} for term in terms]}
    return {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": selector}}}


def expression(operator: str, *values: str, key: str = "kubernetes.io/os") -> dict[str, Any]:
    return {"key": key, "operator": operator, "values": list(values)}


AMD = expression("In", "amd64", key="kubernetes.io/arch")
CONTAINER_USER: dict[str, Any] = {"securityContext": {"windowsOptions": {"runAsUserName": "ContainerUser"}}}
WINDOWS: list[tuple[str, dict[str, Any]]] = [
    ("spec.nodeSelector kubernetes.io/os", {"nodeSelector": {"kubernetes.io/os": "windows"}}),
    ("spec.nodeSelector beta.kubernetes.io/os", {"nodeSelector": {"beta.kubernetes.io/os": "windows"}}),
    (
        "spec.nodeSelector node.kubernetes.io/windows-build",
        {"nodeSelector": {"node.kubernetes.io/windows-build": "10.0.20348"}},
    ),
    ("spec.affinity.nodeAffinity", required([AMD, expression("In", "windows")])),
    ("spec.affinity.nodeAffinity", required([expression("In", "windows")], [expression("NotIn", "linux"), AMD])),
    ("spec.securityContext.windowsOptions", CONTAINER_USER),
    ("app's securityContext.windowsOptions", {"containers": [container(**CONTAINER_USER)]}),
]


@pytest.mark.parametrize(
    "spec",
    [
        {"nodeSelector": {"kubernetes.io/os": "linux"}, **CONTAINER_USER},
        required([expression("In", "linux")], [expression("In", "windows")]),
        required([expression("NotIn", "windows")]),
        required([AMD]),
        {"tolerations": [{"key": "os", "value": "windows"}]},
    ],
)
def test_a_pod_that_may_run_on_linux_is_injected(spec: dict[str, Any]) -> None:
    assert init_names(injected({"wait-barrier": "a"}, **spec)) == ["konductor-wait-barrier-a"]


@pytest.mark.parametrize("spec", [{"os": {"name": "windows"}}, *(spec for _, spec in WINDOWS)])
@pytest.mark.parametrize("annotations", [{"wait-for": "job/a"}, {"wait-barrier": "b", "wait-mode": "schedule"}])
def test_a_windows_pod_may_wait_behind_the_scheduling_gate(annotations: dict[str, str], spec: dict[str, Any]) -> None:
    gated = injected(annotations, **spec)
    assert gated["spec"]["schedulingGates"] == [{"name": "konductor.io/wait"}]
    assert "initContainers" not in gated["spec"]


def test_a_windows_pod_of_a_complete_index_keeps_its_containers_because_the_stand_in_needs_linux() -> None:
    annotations = {"wait-for": "job/a", DONE_INDEXES: "0", "batch.kubernetes.io/job-completion-index": "0"}
    containers = injected(annotations, os={"name": "windows"})["spec"]["containers"]
    assert [container["name"] for container in containers] == ["app"]


SIGNAL = {"acquire-semaphore": "s", "on-lost": "signal"}
VAULT_AGENT = container("vault-agent", securityContext={"runAsUser": 100})
REFUSED: list[tuple[dict[str, str], dict[str, Any], str]] = [
    (SIGNAL, {}, "needs one user other than root for all containers: give the pod a securityContext with runAsUser"),
    (SIGNAL, {"securityContext": {"runAsUser": 0}}, "but 'app' has runAsUser 0: give all the same runAsUser above 0"),
    (
        SIGNAL,
        {"containers": [container(securityContext={"runAsUser": 7}), container("b")]},
        "but 'app' has runAsUser 7, and 'b' has no runAsUser",
    ),
    (
        SIGNAL,
        {"securityContext": {"runAsUser": 1000}, "containers": [container(), container("b"), VAULT_AGENT]},
        "but 'app' has runAsUser 1000, and 'vault-agent' has runAsUser 100: give all the same",
    ),
    (
        SIGNAL | {"acquire-for": "*"},
        {"securityContext": {"runAsUser": 1000}, "initContainers": [VAULT_AGENT]},
        "but 'vault-agent' has runAsUser 100, and 'app' has runAsUser 1000",
    ),
    (SIGNAL, {"securityContext": {"runAsUser": 7}, "hostPID": True}, "leave out spec.hostPID"),
    (SIGNAL, {"securityContext": {"runAsUser": 7}, "shareProcessNamespace": False}, "or use delete-pod"),
    (
        {"arrive-barrier": "a"},
        {"restartPolicy": "Always"},
        "which restartPolicy Always prevents: use OnFailure or Never",
    ),
    ({"wait-barrier": "a", "wait-mode": "schedule"}, {"nodeName": "n"}, "take out spec.nodeName, or use init"),
    *(({"api": "true"}, spec, f"{field} asks for Windows, where a pod can only") for field, spec in WINDOWS),
    *(
        (annotations, {"os": {"name": "windows"}}, "keep only konductor.io/wait-for")
        for annotations in (
            {"wait-for": "job/a", "wait-barrier": "b"},
            {"wait-for": "job/a", "acquire-mutex": "m"},
            {"acquire-mutex": "m", "sidecar": "false"},
            {"arrive-barrier": "b"},
            {"done-waitgroup": "g"},
        )
    ),
    (
        {"api": "true"},
        {"containers": [container("konductor-keeper")]},
        "has a name that Konductor uses: give it another",
    ),
    (
        {"api": "true"},
        {"initContainers": [container("konductor-keeper")]},
        "'konductor-keeper' has a name that Konductor",
    ),
    (
        {"api": "true"},
        {"volumes": [{"name": "konductor-run", "configMap": {"name": "x"}}]},
        "the volume konductor-run is Konductor's: give the pod's own another name",
    ),
    (
        {"api": "true"},
        {
            "volumes": [{"name": "own", "emptyDir": {}}],
            "containers": [container(volumeMounts=[{"name": "own", "mountPath": "/var/run/konductor/"}])],
        },
        "container 'app' mounts 'own' at /var/run/konductor, which is Konductor's: mount it elsewhere",
    ),
    ({"wait-barier": "a"}, {}, "did you mean konductor.io/wait-barrier?"),
]


@pytest.mark.parametrize("annotations,spec,sentence", REFUSED)
def test_a_pod_that_contradicts_what_it_asks_for_is_refused_with_the_remedy(
    annotations: dict[str, str], spec: dict[str, Any], sentence: str
) -> None:
    with pytest.raises(InvalidInput) as refusal:
        inject(pod(annotations, **spec), DEFAULTS)
    assert sentence in str(refusal.value)
    assert "\n" not in str(refusal.value)


def test_a_container_that_only_looks_like_ours_by_its_prefix_is_the_users() -> None:
    found = injected({"wait-barrier": "a"}, initContainers=[container("konductor-migrate")])
    assert init_names(found) == ["konductor-wait-barrier-a", "konductor-migrate"]


def test_long_and_dotted_names_of_objects_make_names_of_containers_that_differ() -> None:
    names = init_names(injected({"arrive-barrier": f"a.b,a-b,{'x' * 253},{'x' * 252}", "arrive-on": "start"}))
    assert len(set(names)) == 4
    assert names[1] == "konductor-arrive-barrier-a-b"


WARNINGS: list[tuple[dict[str, str], dict[str, Any], list[str]]] = [
    (
        {"wait-barrier": "extract-complete", "acquire-semaphore": "load-concurrency"},
        {},
        ["waits for barrier/extract-complete, holds semaphore/load-concurrency"],
    ),
    (
        {"wait-barrier": "a,b", "wait-mode": "schedule", "arrive-barrier": "c"},
        {},
        ["waits unscheduled for barrier/a, barrier/b, arrives at barrier/c on success"],
    ),
    ({"api": "true"}, {}, ["offers the API"]),
    (
        {"wait-waitgroup": "w", "acquire-rwmutex": "r=read,x", "acquire-mutex": "m", "done-waitgroup": "d"},
        {},
        [
            (
                "waits for waitgroup/w, holds mutex/m, rwmutex/r to read, rwmutex/x to write, "
                "is done in waitgroup/d on success"
            ),
        ],
    ),
    (
        {"wait-barrier": "a:10m,b:5m", "acquire-semaphore": "s", "acquire-timeout": "5m"},
        {"activeDeadlineSeconds": 1200},
        ["waits for", "may wait up to 20m, and activeDeadlineSeconds 1200 ends the pod meanwhile"],
    ),
    ({"wait-barrier": "a:10m"}, {"activeDeadlineSeconds": 601}, ["waits for"]),
    ({"wait-barrier": "a"}, {"activeDeadlineSeconds": 5}, ["waits for", "may wait without end"]),
    ({"wait-barrier": "a", "wait-mode": "schedule"}, {"activeDeadlineSeconds": 5}, ["waits unscheduled for"]),
    (
        {"acquire-semaphore": "s=3"},
        {},
        ["holds semaphore/s (3 permits)"],
    ),
    (
        {"wait-barrier": "a", "init-first": "mesh"},
        {},
        ["waits for", "init-first names mesh, which the pod does not have"],
    ),
    (SIGNAL, {"securityContext": {"runAsUser": 7}}, ["holds"]),
]


def status_of(injection: Injection) -> str:
    return str(injection.pod["metadata"]["annotations"]["konductor.io/status"])


def test_there_is_a_phrase_for_every_kind_at_which_a_pod_arrives() -> None:
    for kind, annotation in ARRIVES.items():
        assert f"{kind.key}/x on success" in status_of(admitted(pod({str(annotation): "x"})))


@pytest.mark.parametrize("annotations,spec,beginnings", WARNINGS)
def test_a_warning_says_what_may_turn_out_badly_and_the_status_what_was_done(
    annotations: dict[str, str], spec: dict[str, Any], beginnings: list[str]
) -> None:
    injection = admitted(pod(annotations, **spec))
    done, *warned = beginnings
    assert done in status_of(injection)
    for warning, beginning in zip(injection.warnings, warned, strict=True):
        assert warning.startswith("konductor: ")
        assert beginning in warning


@pytest.mark.parametrize("annotations", [{}, {"wait-barrier": "a"}, {"arrive-barrier": "a"}])
def test_a_changed_pod_gets_the_label_by_which_the_controller_finds_it(annotations: dict[str, str]) -> None:
    assert injected(annotations)["metadata"]["labels"] == {COORDINATED_LABEL: "true"}


def test_a_pod_keeps_its_own_value_of_the_label_for_the_selector_of_its_workload() -> None:
    sent = pod({"wait-barrier": "a"})
    sent["metadata"]["labels"] = {"app": "load", COORDINATED_LABEL: "by-me"}
    assert admitted(sent).pod["metadata"]["labels"] == {"app": "load", COORDINATED_LABEL: "by-me"}


def test_a_pod_that_is_left_out_gets_no_label() -> None:
    assert "labels" not in injected({"inject": "false"})["metadata"]


@pytest.mark.parametrize(
    "spec, better",
    [
        ({"hostNetwork": True, "dnsPolicy": "ClusterFirst"}, "ClusterFirstWithHostNet"),
        ({"hostNetwork": True}, "ClusterFirstWithHostNet"),
        ({"dnsPolicy": "Default"}, "ClusterFirst"),
        ({"hostNetwork": True, "dnsPolicy": "ClusterFirstWithHostNet"}, None),
        ({"dnsPolicy": "ClusterFirst"}, None),
        ({"dnsPolicy": "None"}, None),
    ],
)
def test_a_pod_that_cannot_resolve_the_name_of_redis_is_warned_of(spec: dict[str, Any], better: str | None) -> None:
    inside = replace(DEFAULTS, redis_service="konductor-redis.konductor-system.svc")
    found = admitted(pod({"wait-barrier": "a:1m"}, **spec), inside).warnings
    sentence = "the pod uses its node's DNS, which may not know konductor-redis.konductor-system.svc"
    assert found == ((f"konductor: {sentence}: set dnsPolicy to {better}",) if better else ())
    assert admitted(pod({"wait-barrier": "a:1m"}, **spec)).warnings == ()


@pytest.mark.parametrize(
    "more,spec,names",
    [
        ({}, {}, ["konductor-keeper", "konductor-acquire"]),
        (
            {"init-first": "own"},
            {"initContainers": [container("own")]},
            ["own", "konductor-keeper", "konductor-acquire"],
        ),
        ({}, {"initContainers": [container("istio-init")]}, ["konductor-keeper", "konductor-acquire", "istio-init"]),
    ],
)
def test_the_acquire_also_does_the_waits_that_are_adjacent_to_it(more, spec, names):
    found = injected({"wait-barrier": "a:1h,b", "acquire-mutex": "m", **more}, **spec)
    assert init_names(found) == names
    assert " ".join(named(found, "konductor-acquire")["args"]) == (
        "acquire mutex/m --after barrier/a 1h --after barrier/b forever --hand-over"
    )


@pytest.mark.parametrize(
    "annotations",
    [
        {"wait-barrier": "a", "acquire-mutex": "m"},
        {"acquire-mutex": "m", "early-release": "true"},
        {"acquire-mutex": "m", "api": "true"},
        {"api": "true"},
    ],
    ids=str,
)
def test_a_pod_that_names_a_mirror_of_the_image_differs_only_in_the_image(annotations):
    mirror = "mirror.example/slim:1"
    usual, mirrored = admitted(pod(annotations)), admitted(pod({**annotations, "image": mirror}))
    added = [{**added_container, "image": mirror} for added_container in usual.pod["spec"]["initContainers"]]
    assert mirrored.pod["spec"] == {**usual.pod["spec"], "initContainers": added}
    assert mirrored.warnings == usual.warnings


@pytest.mark.parametrize(
    "annotations, is_added",
    [
        ({"konductor.io/acquire-mutex": "m"}, True),
        (
            {"konductor.io/arrive-barrier": "b", DONE_INDEXES: "0", "batch.kubernetes.io/job-completion-index": "0"},
            True,
        ),
        ({"konductor.io/acquire-mutex": "m", "konductor.io/image": "other.example/slim:1"}, False),
        ({"konductor.io/acquire-mutex": "m", "konductor.io/sidecar": "false"}, False),
        ({"konductor.io/wait-for": "job/a"}, False),
    ],
)
def test_a_pod_that_gets_the_image_gets_its_pull_secrets_once(annotations, is_added):
    spec = {"containers": [{"name": "main"}], "imagePullSecrets": [{"name": "own"}, {"name": "shared"}]}
    body = {"metadata": {"name": "p", "annotations": annotations}, "spec": spec}
    for _ in range(2):
        body = inject(body, replace(DEFAULTS, pull_secrets=("shared", "registry"))).pod
        assert [secret["name"] for secret in body["spec"]["imagePullSecrets"]] == ["own", "shared"] + [
            "registry"
        ] * is_added
