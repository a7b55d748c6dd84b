"""Reads YAML and JSON as kubectl does, and returns each document with the line where it begins.

A manifest must mean the same to `koncli apply` as to kubectl, and PyYAML alone reads some values otherwise. kubectl
scans YAML as libyaml does, gives plain scalars the types of go-yaml 2, and converts the result to JSON. So `22:22`, a
date and a single `=` are text, `yes` and `on` are true, `0777` is octal, and every key is text.
"""

import json
import logging
import math
import re
from collections import Counter
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final, NamedTuple, NoReturn

import yaml

from konductor_core.errors import InvalidInput, quoted
from konductor_core.models.document_limits import ValueBudget, count_json_values, count_yaml_values

if TYPE_CHECKING:
    from collections.abc import Iterator

    Event = Any
    """An event of PyYAML's parser, whose types leave out some fields."""

__all__ = ["Document", "dump_yaml", "load_yaml"]

Document = tuple[dict[str, Any], int]
"""A mapping and the line where it begins, from 1."""

log = logging.getLogger(__name__)


def load_yaml(text: str, source: str, budget: ValueBudget | None = None) -> list[Document]:
    """Return the documents of `text`, also those inside a `kind: List`. Skip empty ones.

    `source` is the file's name for errors: `source:line:column: …`. Raises `InvalidInput` for text that is neither YAML
    nor JSON, and for a document that is no mapping. A key that is given twice has its last value, and logs a warning.

    The text's values are taken from `budget`, which a command shares among its files. Raises `InvalidInput` if they
    are too many.
    """
    documents: list[Document] = []
    try:
        values = list(_values(_BYTE_ORDER_MARK.sub("", text), source, budget or ValueBudget()))
    except InvalidInput as error:
        if "{{" in text:
            error.hint = "render the templates of a Helm chart first: helm template CHART > rendered.yaml"
        raise
    for value, line, item_lines in values:
        if value is None:
            continue
        document = _mapping(value, f"{source}:{line}")
        kind = document.get("kind")
        if not isinstance(kind, str) or not kind.endswith("List") or "items" not in document:
            documents.append((document, line))
            continue

        # A list such as `kubectl get -o yaml` prints: each item is a document.
        items = [] if document["items"] is None else document["items"]
        if not isinstance(items, list):
            raise InvalidInput(f"{source}:{line}: items of a {kind} {quoted(items)} is not a list")
        # The items of a ConfigMapList may leave out their kind.
        shared = {} if kind == "List" else {"apiVersion": document.get("apiVersion"), "kind": kind.removesuffix("List")}
        lines = item_lines or [line] * len(items)
        for item, item_line in zip(items, lines, strict=True):
            documents.append(({**shared, **_mapping(item, f"{source}:{item_line}")}, item_line))
    return documents


_BYTE_ORDER_MARK: Final = re.compile("^\N{BYTE ORDER MARK}", re.MULTILINE)
"""Matches at the start of any line, because joined files have such marks in the middle."""


def dump_yaml(document: object, *, ascii_only: bool = False) -> str:
    """Return YAML that `load_yaml`, kubectl and PyYAML read alike: text that looks like a number has quotes.

    With `ascii_only`, other characters are escaped.
    """

    class Dumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
        def represent_text(self, text: str) -> yaml.ScalarNode:
            text = text.encode(errors="backslashreplace").decode()  # libyaml refuses the surrogates of a file's name
            return yaml.ScalarNode(_TEXT, text, style=None if _typed(text) == text else "'")

    Dumper.add_representer(str, Dumper.represent_text)
    dumped: str = yaml.dump(
        document, Dumper=Dumper, sort_keys=False, allow_unicode=not ascii_only, default_flow_style=False
    )
    return dumped


def _mapping(value: object, where: str) -> dict[str, Any]:
    if isinstance(value, dict):
        return value
    raise InvalidInput(f"{where}: {quoted(value)} is not a manifest: begin it with apiVersion and kind")


def _values(text: str, source: str, budget: ValueBudget) -> Iterator[tuple[object, int, list[int]]]:
    """Yield the value of each document, its line, and the lines of its `items` if those are known."""
    if text.lstrip()[:1] in {"{", "["}:
        count = count_json_values(text, source, budget.left)
        try:
            yield from [(value, line, []) for value, line in _json_values(text, source)]
        except json.JSONDecodeError:
            pass  # YAML in flow style
        except (ValueError, RecursionError) as error:
            raise InvalidInput(f"{source}: {_cause(error)}") from None
        else:
            budget.left -= count
            return
    yield from _yaml_values(text, source, budget)


_NON_SPACE: Final = re.compile(r"\S")


def _json_values(text: str, source: str) -> Iterator[Document]:
    """Yield each value of a JSON text with its line. As for kubectl, the text may have several values."""

    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        mapping = dict(pairs)
        if len(mapping) < len(pairs):
            counts = Counter(key for key, _ in pairs)
            _warn_of_duplicate(source, next(key for key in mapping if counts[key] > 1))
        return mapping

    decoder = json.JSONDecoder(object_pairs_hook=unique, parse_float=_typed)
    line, start, end = 1, 0, 0
    while begin := _NON_SPACE.search(text, end):
        line += text.count("\n", start, begin.start())
        start = begin.start()
        value, end = decoder.raw_decode(text, start)
        yield value, line


def _warn_of_duplicate(where: str, key: str) -> None:
    log.warning("%s: the key %s is given twice: the last value counts, as with kubectl", where, quoted(key))


def _cause(error: Exception) -> str:
    return "nested too deeply" if isinstance(error, RecursionError) else str(error)


def _yaml_values(text: str, source: str, budget: ValueBudget) -> Iterator[tuple[object, int, list[int]]]:
    """Yield what `_values` yields, for YAML. PyYAML only parses; `_Reader` makes the values."""
    line = 1
    try:
        # Without libyaml, PyYAML uses its own scanner, which rejects some tabs that kubectl accepts.
        loader_class: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
        budget.left -= count_yaml_values(yaml.parse(text, loader_class), len(text), source, budget.left)
        events: Iterator[Event] = yaml.parse(text, loader_class)
        for event in events:
            if isinstance(event, yaml.DocumentStartEvent):
                reader, root = _Reader(events, source), next(events)
                line = root.start_mark.line + 1
                yield reader.read(root).value, line, reader.item_lines
    except yaml.reader.ReaderError as error:
        line = text.encode().count(b"\n", 0, error.position) + 1
        raise InvalidInput(f"{source}:{line}: not YAML: it contains a control character") from None
    except yaml.MarkedYAMLError as error:
        _refuse_yaml(error, text, source)
    except (RecursionError, UnicodeError) as error:
        raise InvalidInput(f"{source}:{line}: not YAML: {_cause(error)}") from None


def _refuse_yaml(error: Any, text: str, source: str) -> NoReturn:  # noqa: ANN401 - its class is PyYAML's
    """Raise `InvalidInput` for an error of PyYAML, in plainer words for the usual mistakes."""
    mark = error.problem_mark or error.context_mark
    problem = f"{error.problem} {error.context or ''}".rstrip()
    # The line of the mark and the one before it. The padding covers a mark in the first line, or behind the last.
    padded_lines = ["", *text.splitlines(), ""]
    before, line = padded_lines[mark.line : mark.line + 2]
    if line[mark.column :].startswith("\t"):
        problem = "a tab cannot indent: use spaces"
    elif ":\N{NO-BREAK SPACE}" in before + line:
        problem = "a colon is followed by a no-break space: type a normal one"
    elif "cannot start any token" in problem:
        problem = f"{quoted(line[mark.column :])} needs quotes, or has no place here"
    raise InvalidInput(f"{source}:{mark.line + 1}:{mark.column + 1}: not YAML: {problem}") from None


_TEXT: Final = "tag:yaml.org,2002:str"
_MERGE: Final = "<<"
_TYPED: Final = frozenset(f"tag:yaml.org,2002:{name}" for name in ("bool", "float", "int", "null"))
"""The tags of the scalars that may be something else than text."""


def _is_plain(event: Event) -> bool:
    """Return whether an event is a scalar without quotes and without a tag of its own."""
    return isinstance(event, yaml.ScalarEvent) and event.implicit[0]


class _Node(NamedTuple):
    """A value, and the event with which it begins. For an alias, both are those of its anchor."""

    value: object
    start: Event


class _Reader:
    """Converts the events of one document to values. An alias gives the same object as its anchor, not a copy.

    PyYAML's own tree of nodes is not used, because it takes several times the memory of the values.
    """

    def __init__(self, events: Iterator[Event], source: str) -> None:
        self.item_lines: list[int] = []
        """The line of each of the document's `items`, if it has any."""
        self._events = events
        self._source = source
        self._anchors: dict[str, _Node] = {}

    def read(self, start: Event, depth: int = 0, lines: list[int] | None = None) -> _Node:
        """Read the value that begins with the event `start`. Raises `InvalidInput` if JSON has no such value.

        If the value is a list, the line of each item is appended to `lines`.
        """
        if isinstance(start, yaml.AliasEvent):
            if start.anchor not in self._anchors:
                self._refuse(start, "not YAML: found undefined alias")
            return self._anchors[start.anchor]
        if isinstance(start, yaml.MappingStartEvent):
            node = _Node(self._mapping(depth), start)
        elif isinstance(start, yaml.SequenceStartEvent):
            node = _Node(self._list(depth, lines), start)
        else:
            node = _Node(self._scalar(start), start)
        if start.anchor:
            self._anchors[start.anchor] = node
        return node

    def _scalar(self, event: Event) -> str | float | bool | None:
        value = _typed(event.value) if _is_plain(event) or event.tag in _TYPED else event.value
        if isinstance(value, float) and not math.isfinite(value):
            self._refuse(event, f"{quoted(event.value)} is no number of JSON: put it in quotes")
        return value

    def _list(self, depth: int, lines: list[int] | None) -> list[object]:
        items = []
        while not isinstance(event := next(self._events), yaml.SequenceEndEvent):
            item = self.read(event, depth + 1)
            items.append(item.value)
            if lines is not None:
                lines.append(item.start.start_mark.line + 1)
        return items

    def _mapping(self, depth: int) -> dict[str, object]:
        mapping: dict[str, object] = {}
        own_keys: set[str] = set()
        while not isinstance(event := next(self._events), yaml.MappingEndEvent):
            key_node = self.read(event, depth + 1)
            if key_node.value == _MERGE and _is_plain(key_node.start):
                mapping.update(self._merged(self.read(next(self._events), depth + 1)))
                continue
            key = self._key(key_node)
            if key in own_keys:
                _warn_of_duplicate(self._where(key_node.start), key)
            own_keys.add(key)
            lines = None
            if depth == 0 and key == "items":
                lines = self.item_lines = []
            mapping[key] = self.read(next(self._events), depth + 1, lines).value
        return mapping

    def _merged(self, node: _Node) -> dict[str, object]:
        """Return the entries that the key `<<` merges into a mapping. Of several sources, the first has precedence."""
        merged: dict[str, object] = {}
        for source in reversed(node.value) if isinstance(node.value, list) else [node.value]:
            if not isinstance(source, Mapping):
                self._refuse(node.start, f"{_MERGE} {quoted(node.value)} is not a mapping: name the anchor of one")
            merged.update(source)
        return merged

    def _key(self, node: _Node) -> str:
        """Return a mapping's key as text, since JSON has no other keys."""
        key = node.value
        if key is None or isinstance(key, (dict, list)):
            self._refuse(node.start, f"{json.dumps(key)} cannot be a key: write text")
        return key if isinstance(key, str) else json.dumps(key)

    def _refuse(self, event: Event, why: str) -> NoReturn:
        raise InvalidInput(f"{self._where(event)}: {why}")

    def _where(self, event: Event) -> str:
        return f"{self._source}:{event.start_mark.line + 1}:{event.start_mark.column + 1}"


_WORDS: Final[dict[str, bool | None]] = {
    **dict.fromkeys(["", "~", "null", "Null", "NULL"]),
    **dict.fromkeys(["y", "Y", "yes", "Yes", "YES", "on", "On", "ON", "true", "True", "TRUE"], True),
    **dict.fromkeys(["n", "N", "no", "No", "NO", "off", "Off", "OFF", "false", "False", "FALSE"], False),
}
_WHOLE: Final = re.compile(r"([-+]?0)(?:[oO]?([0-7]+)|([xX][0-9a-fA-F]+|[bB][01]+))|[-+]?(?:0|[1-9][0-9]{0,19})")
"""Matches an integer. For one with a base, the groups are its sign with the 0, and its octal or other digits."""
_NON_FINITE: Final = re.compile(r"[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN)")
_DECIMAL: Final = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")


def _typed(text: str) -> str | float | bool | None:
    """Return a plain scalar as go-yaml 2 reads it. An integer of more than 64 bits is a decimal or text."""
    if text in _WORDS:
        return _WORDS[text]
    if _NON_FINITE.fullmatch(text):
        return math.nan
    digits = text if text.startswith("_") else text.replace("_", "")
    if match := _WHOLE.fullmatch(digits):
        sign, octal, _ = match.groups()
        whole = int(f"{sign}o{octal}" if octal else digits, 0)
        if -(2**63) <= whole < 2**64:
            return whole
    if _DECIMAL.fullmatch(digits):
        number = float(digits)
        if math.isfinite(number):
            is_whole = number.is_integer() and abs(number) < 2**63  # JSON writes 1.0 as 1
            return int(number) if is_whole else number
    return text
