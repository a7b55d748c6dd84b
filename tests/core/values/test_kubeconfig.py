import json
from typing import TYPE_CHECKING

import pytest
import yaml

from konductor_core.errors import InvalidInput
from konductor_core.values.kubeconfig import Context, find_context

if TYPE_CHECKING:
    from pathlib import Path

USUAL = """\
apiVersion: v1
clusters:
- cluster:
    server: https://one
  name: prod
contexts:
- context:
    cluster: prod
    namespace: "etl"  # the team's
    user: me
  name: prod
- context:
    cluster: dev
    user: me
  name: dev
current-context: prod
kind: Config
preferences: {}
users:
- name: prod
  user:
    exec:
      namespace: wrong
"""


@pytest.mark.parametrize(
    "text,expected",
    [
        (USUAL, "etl"),
        (USUAL.replace("current-context: prod", "current-context: 'dev'"), None),
        (USUAL.replace("current-context: prod", "current-context: gone"), None),
        (USUAL.replace("current-context: prod", 'current-context: ""'), None),
        ("current-context: a\ncontexts:\n  - name: a\n    context:\n      namespace: indented\n", "indented"),
        ("\ufeffcurrent-context: a\r\ncontexts:\r\n- context:\r\n    namespace: windows\r\n  name: a\r\n", "windows"),
        ("# nothing\n\n", None),
        ("{}", None),
        ('{"contexts": [{}]}', None),
        ("current-context: a\ncontexts:\n- name: a\n  context: {cluster: c, namespace: flow}\n", "flow"),
        ("{current-context: a, contexts: [{name: a, context: {namespace: all-flow}}]}", "all-flow"),
        ("current-context: a\ncontexts:\n- name: a\n  context:\n    extensions:\n    - name: x\n    namespace: b", "b"),
        ("x: &x {namespace: merged}\ncurrent-context: 1\ncontexts:\n- name: 1\n  context: {<<: *x}", "merged"),
    ],
)
def test_the_current_contexts_namespace_is_found(tmp_path: Path, text: str, expected: str | None) -> None:
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube" / "config").write_text(text)
    found = find_context({"HOME": str(tmp_path)})
    assert (found and found.namespace) == expected


def test_a_context_can_be_chosen_by_its_name(tmp_path: Path) -> None:
    path = tmp_path / "config"
    path.write_text(USUAL)
    env = {"KUBECONFIG": str(path)}
    assert find_context(env, "dev") == Context("dev", None)
    assert find_context(env, "gone") is None


def test_keys_may_be_quoted_as_terraform_writes_them(tmp_path: Path) -> None:
    path = tmp_path / "config"
    path.write_text('"current-context": "a"\n"contexts":\n- "context":\n    "namespace": "etl"\n  "name": "a"\n')
    assert find_context({"KUBECONFIG": str(path)}) == Context("a", "etl")


def test_text_that_pyyaml_writes_is_read_and_so_is_json(tmp_path: Path) -> None:
    path = tmp_path / "config"
    for text in (yaml.safe_dump(yaml.safe_load(USUAL)), json.dumps(yaml.safe_load(USUAL))):
        path.write_text(text)
        assert find_context({"KUBECONFIG": str(path)}) == Context("prod", "etl")


def test_the_first_file_with_a_value_counts(tmp_path: Path) -> None:
    first, second = tmp_path / "1", tmp_path / "2"
    first.write_text("current-context: dev\n")
    second.write_text(
        USUAL.replace("namespace: wrong", "x: y").replace("cluster: dev", "cluster: dev\n    namespace: two")
    )
    assert find_context({"KUBECONFIG": f"{tmp_path}/missing:{first}:{second}:"}) == Context("dev", "two")


def test_files_that_cannot_be_opened_are_ignored(tmp_path: Path) -> None:
    assert find_context({"KUBECONFIG": f"{tmp_path}:{tmp_path / 'missing'}"}) is None
    assert find_context({}) is None


@pytest.mark.parametrize("data", [b"{token: secret", b"\0\1", b"[a]", b"contexts: secret"])
def test_a_broken_file_is_refused_without_its_content(tmp_path, data):
    (tmp_path / "config").write_bytes(data)
    with pytest.raises(InvalidInput, match="is no valid kubeconfig") as caught:
        find_context({"KUBECONFIG": str(tmp_path / "config")})
    assert "secret" not in str(caught.value)
