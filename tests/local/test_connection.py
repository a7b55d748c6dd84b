"""Which containers of a local run get the password of Redis."""

import pytest

from tests.local.running import bare_pod, container, konductor

SHOW = "echo password $(env | grep -c 'sesame\\|redis://[^/]*@' | sed 's/^[1-9].*/yes/; s/^0/no/')"


def mixed(name, **annotations):
    """Return a pod whose container NAME-caller names koncli, and whose container NAME-shipper does not."""
    made = bare_pod(name, "")
    made["spec"]["containers"] = [
        container(f"command -v koncli; {SHOW}", f"{name}-caller"),
        container(SHOW, f"{name}-shipper"),
    ]
    made["metadata"]["annotations"] = {f"konductor.io/{key}": value for key, value in annotations.items()}
    return made


def with_password(result, pods):
    assert result.code == 0, result
    names = [each["name"] for pod in pods for each in pod["spec"]["containers"]]
    said = {name: result.said(name)[-1] for name in names}
    assert set(said.values()) <= {"password yes", "password no"}
    return {name for name in names if said[name] == "password yes"}


LOCKS = {"acquire-mutex": "m"}


@pytest.mark.parametrize(
    "labels, more",
    [
        (None, {"bound-caller"}),
        ({}, set()),
        ({"konductor.io/enabled": "true"}, {"plain-shipper", "locks-shipper", "bound-caller", "bound-shipper"}),
    ],
)
def test_the_containers_get_the_password_as_in_a_cluster(local, labels, more):
    pods = [
        mixed("plain"),
        mixed("locks", **LOCKS),
        mixed("named", connect="named-shipper"),
        mixed("bound", **LOCKS, sidecar="false"),
    ]
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "labels": labels}}
    result = local.run(konductor("Mutex", "m"), *pods, *([] if labels is None else [namespace]))
    assert with_password(result, pods) == {"plain-caller", "locks-caller", "named-shipper", *more}
    assert ("left out: Namespace" in result.out) == (labels == {})


def test_the_users_own_credentials_stay_away_from_a_container_without_the_connection(local, fresh_server, monkeypatch):
    server = fresh_server(tcp=True, options={"requirepass": "sesame"})
    environment = local.env() | {"KONDUCTOR_REDIS_PASSWORD": "sesame"}
    monkeypatch.setattr(local, "env", lambda: environment)
    pod = mixed("locks", **LOCKS)
    pod["spec"]["containers"][1]["command"][2] = f"env | grep _CONFIG=; {SHOW}"
    result = local.run(konductor("Mutex", "m"), pod, args=("--redis-url", f"redis://127.0.0.1:{server.port}/0"))
    assert with_password(result, [pod]) == {"locks-caller"}
    assert result.said("locks-shipper")[0] == "KONDUCTOR_CONFIG=/dev/null"


def test_a_script_without_the_connection_is_told_of_the_annotation(local):
    script = local.folder / "bin" / "run.sh"
    script.parent.mkdir()
    script.write_text("#!/bin/sh\nkoncli mutex lock m\n", encoding="utf-8")
    script.chmod(0o755)
    result = local.run(konductor("Mutex", "m"), bare_pod("load", "run.sh"))
    assert result.code == 1
    assert "this container has no connection to Redis" in result.said()[0]
    assert "annotation konductor.io/connect" in result.out
