"""Every reader of manifests skips a file without documents."""

import pytest

from koncli.local.manifests.documents import read_documents

MUTEX = "{apiVersion: konductor.io/v1, kind: Mutex, metadata: {name: m}, spec: {}}"
POD = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: x, command: [sh]}]}}"
EMPTY = ("", "# not in use\n", "---\n---\n", "null", '{"kind": "List", "items": []}')


@pytest.fixture
def folder(tmp_path):
    folder = tmp_path / "manifests"
    folder.mkdir()
    for number, text in enumerate((*EMPTY, MUTEX)):
        (folder / f"{number}.yaml").write_text(text)
    return folder


def test_check_apply_and_delete_skip_it(cli, folder):
    assert cli.ok("check", str(folder)).out == ""
    assert "mutex/m" in cli.ok("apply", "-f", str(folder)).out
    assert "mutex/m" in cli.ok("delete", "-f", str(folder)).out


def test_a_local_run_skips_it(folder):
    (folder / "pod.yaml").write_text(POD)
    assert len(read_documents([folder]).pods) == 1


@pytest.mark.parametrize("text", EMPTY)
def test_a_whole_release_has_a_manifest(cli, tmp_path, text):
    file = tmp_path / "rendered.yaml"
    file.write_text(text)
    assert cli.ok("check", str(file)).out == ""
    done = cli("check", "--strict", str(file))
    assert (done.code, "the input has no manifest" in done.out) == (6, True)
