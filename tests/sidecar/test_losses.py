"""A keeper that has stopped the pod's processes says so in its termination message."""

from types import SimpleNamespace

import pytest

from konductor_core.pods.annotations import KEEPER
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_sidecar import losses
from tests.core.rules.bodies import exited, pod_body


@pytest.mark.parametrize(
    "on_lost, told, arrives", [("signal", ["app/1"], False), ("signal", [], True), ("continue", ["app/1"], True)]
)
def test_a_pod_that_got_the_signal_does_not_succeed(tmp_path, monkeypatch, on_lost, told, arrives):
    log = tmp_path / "termination-log"
    log.touch()
    monkeypatch.setattr(losses, "TERMINATION_LOG", log)
    monkeypatch.setattr(losses, "send", lambda *_: told)
    monkeypatch.setattr(losses, "_guard", lambda *_: None)
    losses.react(on_lost, "uid", SimpleNamespace(object="mutex/table", holder="p"), "it has ended")
    body = pod_body("ok")
    body["status"]["initContainerStatuses"] = [exited(KEEPER, 0, message=log.read_text())]
    assert Attempt.of(body).has_succeeded == arrives
