"""A session has ended once its last process has, and a script of another container only once that has restarted."""

import subprocess

import pytest

from konductor_core.settings import callers
from konductor_core.settings.scripts import Script
from konductor_core.settings.sessions import Session
from konductor_core.values import process
from tests.support.servers import until

MOUNT = "9 8 0:1 /var/lib/kubelet/pods/{}/containers/app/3f1c2f9e {} rw - ext4 /dev/sda rw\n"


@pytest.mark.server
@pytest.mark.extended
def test_a_session_outlasts_its_leader_but_not_its_last_process():
    with subprocess.Popen(
        ["sh", "-c", "exec 3<&0; cat <&3 &"], stdin=subprocess.PIPE, start_new_session=True
    ) as leader:
        session = Session(leader.pid, callers.start_of(callers.name_of(leader.pid)))
        leader.wait()
        assert not session.has_ended()
    until(session.has_ended, "its last process has ended")


@pytest.mark.server
@pytest.mark.extended
def test_a_later_leader_of_the_same_number_is_another_session():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, start_new_session=True) as leader:
        start = callers.start_of(callers.name_of(leader.pid))
        assert not Session(leader.pid, start).has_ended()
        assert Session(leader.pid, start - 1).has_ended()


@pytest.mark.parametrize("path", ["/dev/termination-log", "/tmp/why"])
def test_the_start_of_a_container_is_known_with_any_termination_message_path(path, monkeypatch):
    monkeypatch.setattr(process, "read", lambda _: MOUNT.format("0" * 36, path))
    assert process.container_start() == "app:3f1c2f9e"


@pytest.mark.parametrize(
    "its, own, has_ended",
    [("app:1", "app:2", True), ("init:1", "app:1", False), ("app:1", "", False), ("", "", False)],
)
def test_a_script_that_cannot_be_seen_has_ended_only_if_its_container_has_restarted(its, own, has_ended, monkeypatch):
    monkeypatch.setenv(process.LOCAL_CONTAINER, own)
    monkeypatch.setattr(process, "read", lambda _: "")
    assert Script("7-100-abcdef", its, 1).has_ended() == has_ended


@pytest.mark.parametrize("outer_sessions", [(), (3, 0)])
@pytest.mark.parametrize("build", ["", "9e1f"])
@pytest.mark.parametrize("may_repeat", [False, True])
def test_a_clients_name_has_the_scripts_sessions_and_build(outer_sessions, build, may_repeat):
    script = Script("7-100-abcdef", "app:1", 5, (6, 5), outer_sessions, build)
    recorded = script._replace(ancestors=()) if may_repeat else script
    assert Script.parse(script.client("0123456789", may_repeat=may_repeat)) == recorded


@pytest.mark.parametrize(
    "client, ancestors", [("script-0123456789.7-100-abcdef.app:1.5.6-5", (6, 5)), ("script.7-100-abcdef.app:1.5", ())]
)
def test_a_name_of_format_12_is_that_of_a_script_without_outer_sessions_and_build(client, ancestors):
    script = Script("7-100-abcdef", "app:1", 5, ancestors)
    assert (Script.parse(client), script.client("0123456789", may_repeat=not ancestors)) == (script, client)


@pytest.mark.parametrize("client", ["", "script", "script..", "script-1.x.y.z", "3f1c.7-100-abc.app:1"])
def test_other_clients_are_no_scripts(client):
    assert Script.parse(client) is None
