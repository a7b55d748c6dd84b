"""Stand-ins for what manifests only name: programs inside images, Secrets and ConfigMaps."""

from typing import TYPE_CHECKING, Any

import pytest

from koncli.local.manifests.standins import Programs, read_commands, read_keys
from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def programs(tmp_path: Path) -> Programs:
    """Programs called shop and migrate, and commands for two containers and the rest."""
    for name in ("shop", "migrate"):
        (tmp_path / name).touch(mode=0o755)
    given = read_commands(["web=sleep 1d", "worker=./work", "*=true"])
    return Programs((str(tmp_path),), given)


@pytest.mark.parametrize(
    "fields,command,args",
    [
        ({"name": "migrate", "image": "registry.example/team/shop:1", "args": ["up"]}, ["migrate"], ["up"]),
        ({"name": "main", "image": "registry.example:5000/shop@sha256:0", "args": ["up"]}, ["shop"], ["up"]),
        ({"name": "main", "image": "other", "command": ["/app/bin/shop", "x"]}, ["shop", "x"], None),
        ({"name": "main", "image": "other", "command": ["shop"]}, ["shop"], None),
        ({"name": "main", "image": "busybox:1.28", "args": ["echo", "hi"]}, ["echo", "hi"], []),
        ({"name": "main", "image": "other", "args": ["/bin/sh", "-c", "true"]}, ["/bin/sh", "-c", "true"], []),
        ({"name": "main", "image": "other", "args": ["serve"]}, ["true"], ["serve"]),
        ({"name": "main", "image": "other", "command": ["absent", "x"]}, ["true"], None),
        ({"name": "web", "command": ["nginx"], "args": ["-g"], "readinessProbe": {}}, ["sleep", "1d"], None),
        ({"name": "worker", "command": ["python"], "args": ["-v"], "lifecycle": {}}, ["./work"], ["-v"]),
    ],
)
def test_a_container_gets_a_command_of_this_machine(
    programs: Programs, fields: dict[str, Any], command: list[str], args: list[str] | None
) -> None:
    fitted = programs.fit(fields)
    assert [str(each).rpartition(f"{programs.search[0]}/")[2] for each in fitted["command"]] == command
    assert fitted.get("args") == args
    assert not {"readinessProbe", "lifecycle"}.intersection(fitted)


def test_a_program_that_a_volume_brings_is_not_replaced(programs: Programs) -> None:
    mounted = {"name": "main", "command": ["/tools/shop"], "volumeMounts": [{"name": "t", "mountPath": "/tools"}]}
    assert programs.fit(mounted)["command"] == ["/tools/shop"]


def test_a_command_for_an_unknown_container_is_refused(programs: Programs) -> None:
    with pytest.raises(InvalidInput, match="--command worker: no container is called 'worker'"):
        programs.check(["web"])


@pytest.mark.parametrize("text", ["web", "web=", "=true", "web='x"])
def test_a_malformed_command_is_refused(text: str) -> None:
    with pytest.raises(InvalidInput, match="--command"):
        read_commands([text])


@pytest.mark.parametrize("first_line", ["", "# a comment\r\n"])
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_byte_order_mark_is_no_part_of_the_first_line(tmp_path: Path, first_line: str, encoding: str) -> None:
    lines = tmp_path / "saved-on-windows.env"
    lines.write_text(f"{first_line}URL=db\r\n", encoding=encoding)
    assert read_keys([f"database={lines}"], "--configmap") == {"database": {"URL": b"db"}}


def test_keys_are_read_from_lines_and_from_folders(tmp_path: Path) -> None:
    lines = tmp_path / "database.env"
    lines.write_text("# of production\n\nURL=postgres://db?x=1\nPASSWORD=a b\n", encoding="utf-8")
    folder = tmp_path / "tls"
    folder.mkdir()
    (folder / "tls.crt").write_bytes(b"PEM\n")
    assert read_keys([f"database={lines}", f"tls={folder}"], "--secret") == {
        "database": {"URL": b"postgres://db?x=1", "PASSWORD": b"a b"},
        "tls": {"tls.crt": b"PEM\n"},
    }
    with pytest.raises(InvalidInput, match=r"--secret: .*/tls.crt:1: is not KEY=VALUE"):
        read_keys([f"tls={folder / 'tls.crt'}"], "--secret")
    with pytest.raises(InvalidInput, match=r"--secret: secret\.yaml is a manifest: give it as an argument"):
        read_keys(["x=secret.yaml"], "--secret")
    with pytest.raises(InvalidInput, match="--secret x: cannot read '/absent': No such file or directory"):
        read_keys(["x=/absent"], "--secret")
