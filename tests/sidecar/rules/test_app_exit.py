"""`early-release` takes the app for exited only when each of its containers was seen, and none is left."""

import pytest

from konductor_sidecar.app_exit import AppProcesses
from tests.sidecar.running import UID


def process(proc, pid, container, uid=UID):
    (proc / str(pid)).mkdir()
    mount = f"1 2 8:1 /var/lib/kubelet/pods/{uid}/containers/{container}/1f /dev/termination-log rw - ext4 /dev/sda rw"
    (proc / str(pid) / "mountinfo").write_text(mount + "\n")
    (proc / str(pid) / "environ").write_text("")


@pytest.mark.parametrize(
    "steps, verdicts",
    [
        ("", "n"),
        ("+a -a", "nn"),  # the other one has not started
        ("+a +b -a -b", "nnny"),
        ("+a -a +b -b", "nnny"),
        ("+a +b +sidecar -a -b", "nnnny"),
        ("+a +b hide-a -b -a", "nnnny"),
        ("+a +b +a2 -a -b -a2", "nnnnny"),
        ("+a +b -a fork-b -b2", "nnnny"),  # its child is there before the next look
    ],
)
def test_the_app_has_exited_when_each_container_was_seen_and_none_is_left(tmp_path, steps, verdicts):
    app, pids, seen = AppProcesses(UID, ["a", "b"], tmp_path), {"a": 10, "a2": 11, "b": 20, "b2": 21, "sidecar": 30}, ""
    process(tmp_path, 5, "a", uid="of-another-pod")
    for step in steps.split() or ["look"]:
        if step.startswith("+"):
            process(tmp_path, pids[step[1:]], step[1:].rstrip("2"))
        elif step.startswith("-"):
            (tmp_path / str(pids[step[1:]])).rename(tmp_path / f"gone{step}")
        elif step == "fork-b":
            (tmp_path / "20").rename(tmp_path / "21")
        elif step == "hide-a":
            (tmp_path / "10" / "mountinfo").unlink()
        seen += "y" if app.have_exited() else "n"
    assert seen == verdicts
