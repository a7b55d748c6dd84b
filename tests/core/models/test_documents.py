import json
import subprocess
import tracemalloc
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from konductor_core.errors import InvalidInput
from konductor_core.models.document_limits import ValueBudget
from konductor_core.models.documents import dump_yaml, load_yaml
from tests.support import needs

if TYPE_CHECKING:
    from pathlib import Path

PLAIN = {
    "22:22": "22:22", "12:30:00": "12:30:00", "=": "=", "2026-01-02": "2026-01-02", "1.2.3": "1.2.3", "1,000": "1,000",
    "2026-01-02T03:04:05Z": "2026-01-02T03:04:05Z", "1e": "1e", "_1": "_1", "0x": "0x", "0b2": "0b2", "tRue": "tRue",
    "0x52908400098527886E0F7030069857D2E4169EE7": "0x52908400098527886E0F7030069857D2E4169EE7", "1e400": "1e400",
    "yes": True, "On": True, "y": True, "TRUE": True, "no": False, "OFF": False, "n": False, "false": False,
    "~": None, "Null": None, "": None,
    "0777": 511, "0o17": 15, "0x1F": 31, "-0b11": -3, "00": 0, "08": 8, "1_000": 1000, "+1": 1, "1e3": 1000, "5.": 5,
    ".5": 0.5, "-1.5e-7": -1.5e-7, "1.0": 1, "99999999999999999999999": 1e23,
    "!!str 5": "5", "!!int '5'": 5, "!Ref a": "a", "'5'": "5", "!!str": "",
}  # fmt: skip
"""Plain scalars, and what kubectl 1.32 and 1.36 make of them."""


def test_plain_scalars_have_the_types_of_kubectl() -> None:
    text = "".join(f"- a: {plain}\n" for plain in PLAIN)
    read = [document["a"] for document, _ in load_yaml(f"kind: List\nitems:\n{text}", "f")]
    assert [repr(value) for value in read] == [repr(value) for value in PLAIN.values()]


@pytest.mark.extended
def test_kubectl_reads_what_it_is_said_to_read(tmp_path: Path) -> None:
    path = tmp_path / "manifest.yaml"
    values = "".join(f"- {plain}\n" for plain in PLAIN)
    path.write_text(f"apiVersion: v1\nkind: Example\nmetadata: {{name: a}}\nvalues:\n{values}", encoding="utf-8")
    command = [needs.program("kubectl"), "label", "--local", "-f", str(path), "-o", "json", "a=b"]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert json.loads(done.stdout)["values"] == list(PLAIN.values())


texts = st.text(st.characters(codec="utf-8", exclude_characters="\x85\u2028\u2029"), max_size=8)


@settings(max_examples=50)
@given(st.dictionaries(texts, texts | st.sampled_from(list(PLAIN)), max_size=4))
def test_text_that_is_written_reads_back_as_text(document: dict[str, Any]) -> None:
    assert load_yaml(dump_yaml(document), "f") == [(document, 1)]
    assert load_yaml(json.dumps(document), "f") == [(document, 1)]


def test_tabs_may_stand_where_kubectl_takes_them() -> None:
    text = "a:\t1\t# comment\nb: x\t\nc: {\n\td: [1,\t2\t],\n  }\t\ne:\t\n  f: 'g\th'\n"
    assert load_yaml(text, "f") == [({"a": 1, "b": "x", "c": {"d": [1, 2]}, "e": {"f": "g\th"}}, 1)]


def test_every_key_is_text() -> None:
    text = "{8080: a, yes: b, 1.5: c, 0x10: d, 2026-01-02: e}"
    assert load_yaml(text, "f") == [({"8080": "a", "true": "b", "1.5": "c", "16": "d", "2026-01-02": "e"}, 1)]


@pytest.mark.parametrize(
    "text,where",
    [("b: 2\na: 0\na: 1\n", "f:3:1"), ('{"b": 2, "a": 0, "a": 1}', "f"), ("{a: 0, b: 2, 'a': 1}", "f:1:14")],
)
def test_of_a_key_given_twice_the_last_value_counts_with_a_warning(
    text: str, where: str, caplog: pytest.LogCaptureFixture
) -> None:
    assert load_yaml(text, "f") == [({"a": 1, "b": 2}, 1)]
    assert caplog.messages == [f"{where}: the key 'a' is given twice: the last value counts, as with kubectl"]


def test_each_document_comes_with_the_line_where_it_begins() -> None:
    text = "# a comment\n---\na: 1\n---\n---\n\n# another\nb: 2\n...\n---\nc: 3\n"
    assert load_yaml(text, "f") == [({"a": 1}, 3), ({"b": 2}, 8), ({"c": 3}, 11)]


@pytest.mark.parametrize("text", ["", "\n", "# nothing\n", "---\n---\n", "null", "~"])
def test_empty_documents_are_left_out(text: str) -> None:
    assert load_yaml(text, "f") == []


def test_a_list_is_its_items_each_with_its_line() -> None:
    text = "kind: List\napiVersion: v1\nitems:\n- a: 1\n-\n  b: 2\n"
    assert load_yaml(text, "f") == [({"a": 1}, 4), ({"b": 2}, 6)]
    assert load_yaml('\n{"kind": "List", "items": [{"a": 1}, {"b": 2}]}', "f") == [({"a": 1}, 2), ({"b": 2}, 2)]
    assert load_yaml("kind: List\nitems: []\n---\nkind: List\nitems:\n", "f") == []


def test_the_items_of_a_list_of_one_kind_are_of_that_kind() -> None:
    text = "apiVersion: v1\nkind: ConfigMapList\nitems:\n- a: 1\n"
    assert load_yaml(text, "f") == [({"apiVersion": "v1", "kind": "ConfigMap", "a": 1}, 4)]


def test_a_whole_number_with_a_point_is_whole_in_json_too() -> None:
    [(document, _)] = load_yaml('{"a": 5.0, "b": 1e3, "c": 0.5}', "f")
    assert repr(document) == "{'a': 5, 'b': 1000, 'c': 0.5}"


def test_json_documents_may_follow_each_other() -> None:
    assert load_yaml('{"a": 1}\n\n{\n\t"b": 2\n}\n', "f") == [({"a": 1}, 1), ({"b": 2}, 3)]
    assert load_yaml('{"a": 1}\n---\n{"b": 2}\n', "f") == [({"a": 1}, 1), ({"b": 2}, 3)]


def test_anchors_and_merges_work_in_the_order_of_kubectl(caplog: pytest.LogCaptureFixture) -> None:
    text = "x: &x {p: 1, q: 1}\ny: &y {q: 2, r: 2}\na: {<<: *x, q: 3}\nb: {q: 3, <<: *x}\nc: {<<: [*x, *y]}\n"
    [(document, _)] = load_yaml(text, "f")
    assert document["a"] == {"p": 1, "q": 3}
    assert document["b"] == {"p": 1, "q": 1}
    assert document["c"] == {"p": 1, "q": 1, "r": 2}
    assert caplog.messages == []


def test_a_byte_order_mark_is_no_text() -> None:
    assert load_yaml("\ufeffa: 1", "f") == [({"a": 1}, 1)]
    assert load_yaml('\ufeff{"a": 1}', "f") == [({"a": 1}, 1)]
    assert load_yaml("a: 1\n---\n\ufeffb: 2", "f") == [({"a": 1}, 1), ({"b": 2}, 3)]


def test_flow_style_yaml_that_is_no_json_is_read() -> None:
    assert load_yaml("{a: 1, b: [x]}\n---\n{c: 2}\n", "f") == [({"a": 1, "b": ["x"]}, 1), ({"c": 2}, 3)]


@pytest.mark.parametrize(
    "text,message",
    [
        ("a: b: c", "f:1:5: not YAML: mapping values are not allowed in this context"),
        ("a: 1\nb:\n\t- x\n", "f:3:1: not YAML: a tab cannot indent: use spaces"),
        ("a:\N{NO-BREAK SPACE}1\nb: 2\n", "f:2:2: not YAML: a colon is followed by a no-break space"),
        ("a: 1\nb: @c d\n", "f:2:4: not YAML: '@c d' needs quotes"),
        ('a: 1\n---\nb: "x\n', "f:4:1: not YAML: found unexpected end of stream"),
        ("a: 1\nb: [1, 2\nc: 3\n", "f:3:2: not YAML: "),
        ("a: 1\nb: \x01", "f:2: not YAML: it contains a control character"),
        ("a: *x", "f:1:4: not YAML: found undefined alias"),
        ("a: .inf", "f:1:4: '.inf' is no number of JSON: put it in quotes"),
        ("a: {<<: 1}", "f:1:9: << 1 is not a mapping: name the anchor of one"),
        ("a: &a [*a]", "f:1: the alias *a stands inside its own anchor"),
        ("a: 1\n? [1]\n: 2\n", "f:2:3: [1] cannot be a key: write text"),
        ("~: 1\n", "f:1:1: null cannot be a key: write text"),
        ("just text", "f:1: 'just text' is not a manifest: begin it with apiVersion and kind"),
        ("a: 1\n---\n- 1\n", "f:3: [1] is not a manifest"),
        ("[1]", "f:1: [1] is not a manifest"),
        ("kind: List\nitems: {}\n", "f:1: items of a List {} is not a list"),
        ("kind: List\nitems:\n- a: 1\n- x\n", "f:4: 'x' is not a manifest"),
        ("\n[" * 200_000, "f: nested too deeply"),
        ("a: " + "{" * 5_000, "f:1:1003: not YAML: exceeded maximum nesting depth"),
    ],
    ids=range(20),
)
def test_unreadable_text_is_refused_with_its_line(text: str, message: str) -> None:
    with pytest.raises(InvalidInput) as caught:
        load_yaml(text, "f")
    assert caught.value.message.startswith(message)
    assert "\n" not in caught.value.message


@pytest.mark.parametrize("text", ["name: {{ .Values.name }}\n", "{{- if .Values.on }}\nname: a\n{{- end }}\n"])
def test_a_template_of_a_helm_chart_is_refused_with_the_command_that_renders_it(text: str) -> None:
    with pytest.raises(InvalidInput) as caught:
        load_yaml(text, "f")
    assert caught.value.hint is not None
    assert "helm template" in caught.value.hint


BOMB = "a0: &a0 [x, x]\n" + "".join(f"a{at}: &a{at} [*a{at - 1}, *a{at - 1}]\n" for at in range(1, 40))
CHAIN = "a0: &a0 []\n" + "".join(f"a{at}: &a{at} [*a{at - 1}]\n" for at in range(1, 300))


@pytest.mark.parametrize(
    "text,problem",
    [
        (BOMB, "aliases expand"),
        (f"a: &a {'x' * 100_000}\nb: [{'*a, ' * 1_000}]", "aliases expand"),
        ("a: &a [*a]", "inside its own anchor"),
        ("---\n".join([BOMB.partition("a14:")[0]] * 100), "aliases expand"),
        (CHAIN, "at most 200 levels"),
        ("a:\n" + "- " * 100_000 + "x", "at most 200 levels"),
    ],
    ids=["doubling", "long text", "itself", "many documents", "deep by aliases", "deep"],
)
def test_yaml_beyond_the_limits_is_refused_with_its_line(text, problem):
    with pytest.raises(InvalidInput, match=rf"^f:\d+: .*{problem}"):
        load_yaml(text, "f")


def test_a_thousand_jobs_may_share_a_template():
    text = "template: &t\n" + "".join(f"  name{at}: value\n" for at in range(30)) + "jobs:\n" + "- *t\n" * 1_000
    assert len(load_yaml(text, "f")[0][0]["jobs"]) == 1_000


@pytest.mark.parametrize(
    "text,values",
    [
        ("a: [1, {}, two words]", 6),
        ('{"a": [1.5e-3, {}, "x\\"[, y", null]}\n{"b": true}', 10),
        ("a: &a {b: [1, 2]}\nc: *a\nd: {<<: *a}", 21),
        ('{"a": 1}\n---\nb: several words in YAML that begins like JSON', 6),
        ("---\n---\n", 2),
    ],
    ids=["yaml", "json", "aliases", "json, then yaml", "empty documents"],
)
def test_each_key_scalar_list_and_mapping_is_taken_from_the_budget(text, values):
    budget = ValueBudget(values)
    load_yaml(text, "f", budget)
    assert budget.left == 0
    with pytest.raises(InvalidInput, match=r"^f:\d: the manifests have more than 2,000,000 values .*: give fewer"):
        load_yaml(text, "f", ValueBudget(values - 1))


@pytest.mark.parametrize("start", ['{"a": [', "{a: ["], ids=["json", "yaml"])
def test_too_many_values_are_refused_before_they_take_memory(start):
    text = start + "{}," * 100_000 + "{}]}"
    tracemalloc.start()
    try:
        with pytest.raises(InvalidInput, match="values"):
            load_yaml(text, "f", ValueBudget(20_000))
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 3 * len(text)


def test_an_alias_means_the_last_anchor_of_its_name():
    assert load_yaml("a: &x 1\nb: *x\nc: &x 2\nd: *x", "f") == [({"a": 1, "b": 1, "c": 2, "d": 2}, 1)]


@pytest.mark.parametrize("text, read", [("é😀", "é😀"), ("a\x85b", "a\x85b"), ("job\udcff.yaml", "job\\udcff.yaml")])
def test_text_beyond_ascii_is_written_so_that_it_can_be_read(text, read):
    assert load_yaml(dump_yaml({"text": text}), "f") == [({"text": read}, 1)]
