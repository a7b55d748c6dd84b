"""Whole runs of short programs through the installed koncli: order, restarts, Jobs, leases, exit codes."""

import json
from typing import TYPE_CHECKING, Any

import pytest

from konductor_core import Konductor
from tests.local.running import bare_pod, container, job, konductor

if TYPE_CHECKING:
    from tests.local.running import Local
    from tests.support.servers import Server

TRY = "n=$(cat /tries/n 2>/dev/null || echo 0); echo $((n+1)) > /tries/n; echo try $n on $HOSTNAME;"
"""The start of a script that counts its runs in the volume TRIES; $n is the number of earlier ones."""
TRIES: dict[str, Any] = {
    "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}],
    "container": {"volumeMounts": [{"name": "v", "mountPath": "/tries"}]},
}
SCRATCH: dict[str, Any] = {"volumes": [{"name": "v", "emptyDir": {}}], "container": TRIES["container"]}


def test_init_containers_run_one_by_one_before_the_app(local: Local) -> None:
    init = [container("sleep 0.1; echo first", "one"), container("echo second", "two")]
    result = local.run(job("work", "echo third", init=init))
    assert result.code == 0, result
    assert [line.partition("] ")[2] for line in result.lines if line.startswith("[")] == ["first", "second", "third"]
    assert "complete: 1 job, 1 pod in" in result.lines[-1]
    assert result.lines[-1].endswith("exit code 0")


def test_all_containers_of_a_pod_have_its_name_and_uid(local: Local) -> None:
    show = "echo $HOSTNAME $KONDUCTOR_POD_NAME $KONDUCTOR_POD_NAMESPACE $KONDUCTOR_POD_UID $KONDUCTOR_NODE_NAME"
    env = [{"name": "NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}]
    extra = container(f"{show}; echo $NAME $SHELL_LEVEL", "extra", env=env)
    result = local.run(job("work", show, init=[extra], nodeName="rack-1"), args=("-n", "etl"))
    first, name = result.said("extra")
    assert result.said() == [first]
    hostname, pod, namespace, uid, node = first.split()
    assert hostname == pod == name
    assert pod.startswith("work-")
    assert len(pod) == len("work-12345")
    assert (namespace, len(uid), node) == ("etl", 36, "rack-1")


def test_containers_inherit_only_path_home_lang_and_term(local: Local) -> None:
    result = local.run(job("work", "env | cut -d= -f1 | sort | tr '\\n' ' '"))
    assert set(result.said()[0].split()) - {"PWD", "OLDPWD", "_", "SHLVL"} == {
        *("HOME", "HOSTNAME", "KUBECONFIG", "LANG", "PATH"),
        *(
            "KONDUCTOR_ARRIVAL_ATTEMPT",
            "KONDUCTOR_ARRIVAL_ID",
            "KONDUCTOR_ARRIVAL_NAME",
            "KONDUCTOR_CONFIG",
            "KONDUCTOR_JOB_STAMP",
            "KONDUCTOR_LOCAL_CONTAINER",
            "KONDUCTOR_LOCAL_RUN",
            "KONDUCTOR_NAMESPACE",
        ),
        *("KONDUCTOR_NODE_NAME", "KONDUCTOR_POD_NAME", "KONDUCTOR_POD_NAMESPACE", "KONDUCTOR_POD_UID"),
        *("NODE_NAME", "POD_NAME", "POD_NAMESPACE", "POD_UID"),
    }


def test_programs_are_found_by_path_options_and_in_the_bin_folder_of_the_manifests(local: Local) -> None:
    for folder, name in (("bin", "beside"), ("more", "given"), ("bin", "both"), ("more", "both")):
        file = local.folder / folder / name
        file.parent.mkdir(exist_ok=True)
        file.write_text(f"#!/bin/sh\necho {name} of {folder}\n", encoding="utf-8")
        file.chmod(0o755)
    result = local.run(job("work", "beside; given; both"), args=("--path", str(local.folder / "more")))
    assert result.said() == ["beside of bin", "given of more", "both of more"]


def test_a_missing_program_is_refused_before_anything_starts(local: Local) -> None:
    result = local.run(job("work", "x", container={"command": ["no-such-program"]}))
    assert result.code == 64
    assert result.out == ""
    assert "images are not pulled, and no program is found for main (no-such-program): add it with" in result.err


def test_a_failing_job_ends_the_run_with_its_reason_and_last_lines(local: Local) -> None:
    result = local.run(
        job("broken", "echo about to fail; exit 3", job={"backoffLimit": 0}),
        job("patient", "sleep 300", terminationGracePeriodSeconds=5),
        args=("--then", "echo never"),
    )
    assert result.code == 1
    assert any(line.startswith("-- FAILED job/broken: BackoffLimitExceeded: pod broken-") for line in result.lines)
    assert "container main: exit code 3; exit code 1" in result.lines[-1]
    assert "    about to fail" in result.lines
    assert "-- stopping job/patient" in result.lines
    assert "never" not in result.out


def test_a_failed_pod_is_replaced_by_another_one(local: Local) -> None:
    result = local.run(job("work", f"{TRY} [ $n -ge 1 ]", **TRIES))
    assert result.code == 0, result
    (_, _, _, first), (_, _, _, second) = (line.split() for line in result.said())
    assert first != second
    reason = "container main: exit code 1"
    assert f"-- pod {first} has failed ({reason}): failure 1 of 7, another one in 1s" in result.lines


def test_on_failure_restarts_the_container_in_the_same_pod_and_with_its_volumes(local: Local) -> None:
    result = local.run(job("work", f"{TRY} [ $n -ge 2 ]", restartPolicy="OnFailure", **SCRATCH))
    assert result.code == 0, result
    assert [line.split()[1] for line in result.said()] == ["0", "1", "2"]
    assert len({line.split()[3] for line in result.said()}) == 1


def test_restarts_count_against_the_backoff_limit(local: Local) -> None:
    result = local.run(job("work", "echo again; exit 1", restartPolicy="OnFailure", job={"backoffLimit": 2}))
    assert result.code == 1
    assert "BackoffLimitExceeded" in result.lines[-1]
    assert 2 <= len(result.said()) <= 3


def test_an_init_container_that_fails_fails_a_pod_that_never_restarts(local: Local) -> None:
    broken = container("echo no; exit 4", "check")
    result = local.run(job("work", "echo never", init=[broken], job={"backoffLimit": 0}))
    assert result.code == 1
    assert "container check: exit code 4" in result.lines[-1]
    assert result.said() == []


def test_an_indexed_job_runs_each_index_once_with_its_host_name(local: Local) -> None:
    spec = {"completions": 3, "parallelism": 2, "completionMode": "Indexed"}
    result = local.run(job("work", "echo $JOB_COMPLETION_INDEX $HOSTNAME ${KONDUCTOR_POD_NAME%-*}", job=spec))
    assert result.code == 0, result
    assert sorted(result.said()) == [f"{index} work-{index} work-{index}" for index in range(3)]


def test_parallelism_bounds_how_many_pods_run_at_once(local: Local) -> None:
    count = (
        "mkdir /tries/$HOSTNAME; until n=$(ls /tries | wc -l); [ $n -ge 2 -o -e /tries/.met ]; "
        "do sleep 0.02; done; touch /tries/.met; echo $n; sleep 0.3; rmdir /tries/$HOSTNAME"
    )
    result = local.run(job("work", count, job={"completions": 5, "parallelism": 2}, **TRIES))
    assert result.code == 0, result
    assert len(result.said()) == 5
    assert max(int(line) for line in result.said()) == 2


def test_a_job_past_its_deadline_fails(local: Local) -> None:
    result = local.run(job("slow", "echo started; exec sleep 300", job={"activeDeadlineSeconds": 1}))
    assert result.code == 1
    assert "FAILED job/slow: DeadlineExceeded" in result.lines[-1]


def test_a_pod_past_its_deadline_fails_and_is_replaced(local: Local) -> None:
    result = local.run(job("work", f"{TRY} [ $n -ge 1 ] || exec sleep 300", activeDeadlineSeconds=1, **TRIES))
    assert result.code == 0, result
    assert len(result.said()) == 2


def test_a_bare_pod_that_fails_fails_the_run(local: Local) -> None:
    result = local.run(bare_pod("alone", "exit 5"))
    assert result.code == 1
    assert "FAILED pod/alone: failed: pod alone, container main: exit code 5" in result.lines[-1]


def test_a_pod_that_always_restarts_is_stopped_when_the_jobs_are_done(local: Local) -> None:
    up = local.folder / "up"
    script = f"trap 'echo down; exit 0' TERM; touch {up}; while :; do sleep 0.05; done"
    server = bare_pod("server", script, restartPolicy="Always")
    result = local.run(server, job("work", f"until [ -e {up} ]; do sleep 0.02; done; echo done"))
    assert result.code == 0, result
    assert result.said() == ["done", "down"]


def test_a_sidecar_runs_as_long_as_the_app(local: Local) -> None:
    up = local.folder / "up"
    script = f"trap 'echo bye; exit 0' TERM; echo up; touch {up}; while :; do sleep 0.05; done"
    helper = container(script, "helper", restartPolicy="Always")
    result = local.run(job("work", f"until [ -e {up} ]; do sleep 0.02; done; echo work", init=[helper]))
    assert result.code == 0, result
    assert result.said("helper") == ["up", "bye"]
    assert result.said() == ["work"]


def test_objects_of_the_manifests_coordinate_the_pods(local: Local) -> None:
    wait = {"name": "wait", "command": ["koncli", "barrier", "wait", "ready", "--timeout=1m"]}
    result = local.run(
        job("after", "echo after", init=[wait]),
        job("before", "sleep 0.3; echo before; koncli barrier arrive ready"),
        konductor("Barrier", "ready", expected=1, timeout="2h"),
    )
    assert result.code == 0, result
    assert [line for line in result.said() if " " not in line] == ["before", "after"]
    assert "-- barrier/ready created" in result.lines
    assert any(line.startswith("-- barrier/ready: Open, arrived 1/1") for line in result.lines)


def test_an_app_releases_the_lease_of_its_init_container(local: Local) -> None:
    take = {"name": "take", "command": ["koncli", "semaphore", "acquire", "slots", "--wait", "--ttl=30m"]}
    result = local.run(
        job("work", "koncli semaphore release slots", init=[take], job={"completions": 2, "parallelism": 2}),
        konductor("Semaphore", "slots", permits=1, ttl="30m"),
    )
    assert result.code == 0, result
    assert "still held" not in result.out


def test_leases_of_an_ended_pod_are_released(local: Local) -> None:
    work = "koncli semaphore acquire slots --wait --ttl=30m; exit 0"
    result = local.run(
        job("work", work, job={"completions": 2, "parallelism": 2}),
        konductor("Semaphore", "slots", permits=1, ttl="30m"),
    )
    assert result.code == 0, result
    assert sum("semaphore/slots: released what work-" in line for line in result.lines) == 2


def test_then_runs_a_command_in_the_folder_of_the_claims(local: Local) -> None:
    result = local.run(job("work", "echo 42 > /tries/answer", **TRIES), args=("--then", "cat c/answer; exit 9"))
    assert "42" in result.lines
    assert result.code == 1
    assert "the command after it ended with exit code 9" in result.lines[-1]


def test_keep_keeps_the_claims_and_prints_their_folder(local: Local) -> None:
    result = local.run(job("work", "echo 42 > /tries/answer", **TRIES), args=("--keep",))
    kept = next(line for line in result.lines if "kept: " in line).split("the claims are in ")[1].rstrip(")")
    assert (local.temporary / kept / "c" / "answer").read_text(encoding="utf-8") == "42\n"


def test_a_run_leaves_no_file_in_the_temporary_folder(local: Local) -> None:
    local.run(job("work", "echo x > /tries/x", **TRIES))
    assert list(local.temporary.iterdir()) == []


def test_the_run_ends_at_its_timeout(local: Local) -> None:
    result = local.run(job("slow", "exec sleep 300"), args=("--timeout", "1s"))
    assert result.code == 3
    assert result.lines[-1] == "-- timed out after 1s with job/slow unfinished; exit code 3"


def test_json_is_one_document_and_the_lines_go_to_stderr(local: Local) -> None:
    result = local.run(job("work", "echo hello"), konductor("Barrier", "b", expected=1), args=("-o", "json"))
    document = json.loads(result.out)
    assert (document["exitCode"], document["jobs"][0]["phase"]) == (0, "Complete")
    assert document["jobs"][0]["pods"][0]["containers"][0]["exitCode"] == 0
    assert document["objects"][0]["phase"] == "Waiting"
    assert "] hello" in result.err


def test_another_redis_may_be_used_and_is_left_as_it_was(local: Local, valkey_server: Server) -> None:
    result = local.run(
        job("work", "koncli barrier arrive ready"),
        konductor("Barrier", "ready", expected=1),
        args=("--redis-url", valkey_server.url, "-n", "etl"),
    )
    assert result.code == 0, result
    with Konductor(valkey_server.url, namespace="etl") as k:
        assert k.objects() == []


def test_objects_that_existed_before_the_run_change_only_if_allowed(local: Local, valkey_server: Server) -> None:
    manifests = job("work", "koncli barrier arrive ready"), konductor("Barrier", "ready", expected=1)
    external = "--redis-url", valkey_server.url, "-n", "existing"
    with Konductor(valkey_server.url, namespace="existing") as k:
        k.barrier("ready").define(expected=2)
        refused = local.run(*manifests, args=external)
        assert (refused.code, refused.out) == (4, "")
        assert "barrier/ready in namespace existing of" in refused.err
        assert (k.barrier("ready").status().spec.expected, k.barrier("ready").status().arrived) == (2, 0)
        allowed = local.run(*manifests, args=(*external, "--use-existing"))
        assert "-- barrier/ready updated" in allowed.lines
        assert k.barrier("ready").status().phase == "Open"


@pytest.mark.parametrize("script", ["true", "koncli barrier arrive real"])
def test_an_existing_object_that_no_manifest_defines_is_protected_too(
    local: Local, valkey_server: Server, script: str
) -> None:
    work = job("work", script)
    if script == "true":
        work["spec"]["template"]["metadata"] = {"annotations": {"konductor.io/arrive-barrier": "real"}}
    with Konductor(valkey_server.url, namespace="existing") as k:
        k.barrier("real").define(expected=1)
        result = local.run(work, args=("--redis-url", valkey_server.url, "-n", "existing"))
        assert (result.code, k.barrier("real").status().arrived) == (4, 0)


@pytest.mark.parametrize(
    "args,code,words", [(("--timeout", "5"), 64, "has no unit"), (("--redis-url", "x://y"), 64, "unknown scheme")]
)
def test_bad_options_are_refused(local: Local, args: tuple[str, ...], code: int, words: str) -> None:
    result = local.run(job("work", "true"), args=args)
    assert (result.code, result.out) == (code, "")
    assert words in result.err


@pytest.mark.parametrize("locks", [["koncli", "mutex", "lock", "m"], ["sh", "-c", "koncli mutex lock m; true"]])
def test_an_init_container_locks_and_the_app_unlocks_three_ttls_later(locks: list[str], local: Local) -> None:
    init = [{"name": "lock", "image": "none", "command": locks}]
    app = "sleep 3; koncli mutex lock m; echo again $?; koncli mutex unlock m"
    result = local.run(konductor("Mutex", "m", ttl="1s"), job("work", app, init=init))
    assert result.code == 0, result
    assert "held until pod work-" in result.said("lock")[0]
    assert f"again {0 if locks[0] == 'koncli' else 4}" in result.said()


def test_a_restarted_container_gets_its_lock_again_which_ends_with_the_pod(local: Local) -> None:
    script = f"{TRY} echo start $KONDUCTOR_LOCAL_CONTAINER; koncli mutex lock m || exit 9; test $n -gt 0"
    first = job("first", script, restartPolicy="OnFailure", **SCRATCH)
    result = local.run(konductor("Mutex", "m"), first, job("second", "koncli mutex lock m; true"))
    assert result.code == 0, result
    assert sum(line.startswith("locked mutex/m") for line in result.said()) == 3
    # Only this tells the starts apart. Their processes look alike if the kernel reuses the number of a PID namespace.
    assert len({line for line in result.said() if line.startswith("start main:")}) == 2
