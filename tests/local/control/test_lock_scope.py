"""Local runs of pods with `acquire-for`, and of pods without a sidecar."""

import json
from signal import SIGTERM
from unittest.mock import Mock

import pytest

from koncli.local.display.view import rows
from koncli.local.pods.pod import Pod
from koncli.local.pods.values import Identity
from konductor_core.errors import InvalidInput
from tests.local.control.annotated import annotated
from tests.local.control.staged import staged
from tests.local.manifests.reading import read
from tests.local.running import container, deployment, job, konductor
from tests.support.servers import eventually

GRANTS = "/var/run/konductor/grants"
FOR_MIGRATE = {"acquire_mutex": "m", "acquire_for": "migrate"}


def unstarted_pod(folder, **annotations):
    manifest = job("j", "true", init=[container("true", "fetch"), container("true", "migrate")])
    spec = read(folder, json.dumps(annotated(manifest, **annotations))).jobs[0].pod
    return Pod(Identity("p", "default", "uid", "node"), spec, Mock(), Mock())


def shop(migration, replicas=2, **annotations):
    init = [container(migration, "migrate")]
    made = deployment("shop", "exec sleep 300", init=init, deployment={"replicas": replicas})
    return annotated(made, **FOR_MIGRATE | annotations)


def test_replicas_migrate_in_turn_and_then_run_together(local, mounts):
    busy = local.folder / "busy"
    migration = f"mkdir {busy} && echo $(cat {GRANTS}/mutex-m/k/token) && sleep 0.3 && rmdir {busy}"
    result = local.run(konductor("Mutex", "m", keyed=True), shop(migration, acquire_mutex="m/k"), args=mounts)
    assert result.code == 0, result
    first, second = map(int, result.said("migrate"))
    assert first < second


def test_a_crashing_migration_gives_way_after_its_start_timeout(local):
    only_first_pod_fails = f"cd {local.folder}; test -e first || echo $HOSTNAME > first; ! grep -q $HOSTNAME first"
    result = local.run(konductor("Mutex", "m"), shop(only_first_pod_fails, start_timeout="1s"))
    assert result.code == 0, result
    assert result.out.count("holds mutex/m, which others need") == 1
    assert "still held" not in result.out


def test_a_migration_that_ignores_term_keeps_its_lock_until_it_ends(local):
    until_term = "trap 'told=1' TERM; echo migrating; until [ $told ]; do sleep 0.1; done"
    running = local.start(konductor("Mutex", "m"), shop(f"{until_term}; koncli mutex status m", replicas=1))
    running.wait_for("migrating")
    running.signal(SIGTERM)
    result = running.finish()
    assert "shop-" in str(result.said("migrate")), result
    assert "released" in str(result.said("konductor-keeper")), result


async def test_on_lost_ends_with_the_release(any_server, tmp_path):
    manifest = job("j", "true", init=[container("true", "migrate")], securityContext={"runAsUser": 1000})
    (tmp_path / "grants/mutex-m").mkdir(parents=True)
    (tmp_path / "grants/mutex-m/state").write_text("lost")
    async with staged(any_server, tmp_path, annotated(manifest, on_lost="signal", **FOR_MIGRATE)) as run:
        pod = run.pod("j")
        pod.shared = Mock(return_value=tmp_path)
        await eventually(lambda: pod.shared.call_count > 1 or pod.stop_mark, "the state has been read")
        assert not pod.stop_mark


def test_the_timeline_counts_a_covered_init_container_as_work(tmp_path):
    pod = unstarted_pod(tmp_path, **FOR_MIGRATE)
    pod.started = 0
    for moment, run in enumerate(pod.containers.values()):
        run.started = moment
    assert rows([pod], 0, 10)[0].working == pod.containers["migrate"].started


def test_pods_without_a_sidecar_hold_their_slot_from_the_first_container_to_the_last(local, mounts):
    busy = local.folder / "busy"
    show = f"echo $(cat {GRANTS}/semaphore-s/slot) $(cat {GRANTS}/semaphore-s/token)"
    pods = {"completions": 2, "parallelism": 2, "backoffLimit": 0}
    work = job("j", f"{show}; rmdir {busy}", init=[container(f"mkdir {busy} && {show}", "first")], job=pods)
    work = annotated(work, acquire_semaphore="s", sidecar="false")
    result = local.run(konductor("Semaphore", "s", slots=["db"]), work, args=mounts)
    assert (result.code, result.said()) == (0, result.said("first")), result
    assert [line.split()[0] for line in set(result.said())] == ["db", "db"]


@pytest.mark.parametrize("given, on_lost", [({}, "delete-pod"), ({"on_lost": "continue"}, "continue")])
def test_a_pod_without_a_sidecar_keeps_its_on_lost_and_waits_unscheduled(tmp_path, given, on_lost):
    pod = unstarted_pod(tmp_path, acquire_mutex="m", wait_barrier="b", sidecar="false", **given)
    assert (pod.spec.requested.on_lost, pod.gated, pod.spec.requested.keeper) == (on_lost, True, False)


def test_a_pod_without_a_sidecar_is_refused_as_in_a_cluster(tmp_path):
    with pytest.raises(InvalidInput, match="does not go with"):
        unstarted_pod(tmp_path, acquire_mutex="m", sidecar="false", ttl="1m")


def starting_in_turn(folder, start, **annotations):
    """Replicas that run `start` in their entrypoint."""
    probe = {"exec": {"command": ["sh", "-c", f"test -e {folder}/$HOSTNAME"]}, "periodSeconds": 1}
    script = f"cd {folder}; {start} && touch $HOSTNAME && exec sleep 300"
    made = deployment("shop", script, container={"readinessProbe": probe}, deployment={"replicas": 2})
    return annotated(made, acquire_mutex="m", early_release="ready", **annotations)


def test_replicas_start_in_turn_and_release_when_they_are_ready(local):
    replicas = starting_in_turn(local.folder, "echo begin >> starts; sleep 1; echo end >> starts", on_lost="delete-pod")
    later = annotated(job("backup", "true"), acquire_mutex="m", wait_for="deployment/shop")
    result = local.run(konductor("Mutex", "m", maxHold="10m"), replicas, later)
    assert result.code == 0, result
    assert (local.folder / "starts").read_text().split() == ["begin", "end"] * 2
    assert [word for word in ("restarting", "has lost", "still held") if word in result.out] == [], result


def test_a_replica_that_crashes_before_it_is_ready_gives_way(local):
    only_first_pod_fails = "test -e first || echo $HOSTNAME > first; ! grep -q $HOSTNAME first"
    replicas = starting_in_turn(local.folder, only_first_pod_fails, start_timeout="1s")
    result = local.run(konductor("Mutex", "m", maxHold="10m"), replicas)
    assert result.code == 0, result
    assert result.out.count("holds mutex/m, which others need") == 1
