import pytest

from konductor_core import Konductor
from konductor_core.errors import InvalidInput
from konductor_core.values.labels import check_labels


@pytest.mark.parametrize(
    "labels",
    [
        {},
        {"pipeline": "etl-demo", "stage": ""},
        {"app.kubernetes.io/name": "A_b.c-1"},
        {"x" * 63: "y" * 63, "p" * 253 + "/K": "v"},
    ],
)
def test_labels_that_kubernetes_accepts_are_accepted(labels: dict[str, str]) -> None:
    assert check_labels(labels) == labels


def test_no_labels_are_no_labels() -> None:
    assert check_labels(None) == {}


@pytest.mark.parametrize(
    "labels,problem",
    [
        ([], "not a mapping"),
        ("a=b", "not a mapping"),
        ({"": "x"}, "key ''"),
        ({"a b": "x"}, "key 'a b'"),
        ({"/a": "x"}, "key '/a'"),
        ({"Prefix/a": "x"}, "key 'Prefix/a'"),
        ({5: "x"}, "key 5"),
        ({"x" * 64: "x"}, "key 'xxx"),
        ({"p" * 254 + "/a": "x"}, "key 'ppp"),
        ({"a": 5}, r"labels\.a 5 is not text: put it in quotes"),
        ({"a": None}, r"labels\.a None is not text"),
        ({"a": "x y"}, r"labels\.a 'x y' is not valid"),
        ({"a": "-x"}, "not valid"),
        ({"a": "x\n"}, "not valid"),
        ({"a": "x" * 64}, "not valid"),
    ],
)
def test_anything_else_is_refused_with_the_key_and_the_value(labels: object, problem: str) -> None:
    with pytest.raises(InvalidInput, match=problem):
        check_labels(labels)


def test_the_library_defines_no_object_with_labels_that_kubernetes_would_refuse() -> None:
    k = Konductor("redis://127.0.0.1:1")  # where no server listens
    with pytest.raises(InvalidInput, match=r"labels\.tier 5 is not text"):
        k.barrier("b").define(expected=1, labels={"tier": 5})  # type: ignore[dict-item]
    with pytest.raises(InvalidInput, match="key 'a b'"):
        k.gate("g").define(labels={"a b": "x"})
