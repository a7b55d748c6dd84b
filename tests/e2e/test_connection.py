"""Pods that run follow when the connection to Redis changes."""

from typing import TYPE_CHECKING

import pytest

from tests.e2e.cluster import pod
from tests.e2e.installation import install
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.e2e.cluster import Namespace


@pytest.mark.timeout(400)  # Redis and the controller are rolled out twice
def test_a_holder_keeps_its_lock_and_its_waiter_goes_on_while_tls_is_switched_off_and_on(namespace: Namespace) -> None:
    for kind, name, spec in (("Mutex", "m", {}), ("Barrier", "end", {"expected": 1})):
        namespace.apply({"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
    # If it lost its lease, `koncli exec` would end its command and fail.
    namespace.apply(pod("holder", "koncli exec --mutex m -- koncli barrier wait end", env=[]))
    namespace.until_status("mutex/m", {"phase": "Locked"})
    token = namespace.get("mutex/m")["status"]["token"]
    namespace.apply(pod("waiter", "koncli exec --mutex m -- true", env=[]))
    namespace.until_status("mutex/m", {"waiting": 1})
    try:
        install("redis.tls.enabled=false")
        until(lambda: _url(namespace).startswith("redis://"), "new pods use no TLS", timeout=60, interval=0.5)
        namespace.run("second", "koncli mutex status m | grep Locked", env=[])
    finally:
        install()
    until(lambda: _url(namespace).startswith("rediss://"), "new pods use TLS", timeout=60, interval=0.5)
    assert namespace.get("mutex/m")["status"]["token"] == token
    namespace.run("last", "koncli barrier arrive end", env=[])
    for name in ("holder", "waiter"):
        namespace("wait", "--for=jsonpath={.status.phase}=Succeeded", f"pod/{name}", "--timeout=90s")


def _url(namespace: Namespace) -> str:
    template = '{{index .data "redis-url" | base64decode}}'
    return namespace("get", "secret/konductor-connection", "-o", f"go-template={template}")
