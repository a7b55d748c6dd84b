"""Parses the objects that a command line names: `KIND`, `KIND/NAME[/KEY]`, `KIND NAME[/KEY]...`, and label selectors.

A *target* is an `ObjectRef`. With an empty name it stands for all objects of its kind. A *key* selects one independent
copy of a keyed object, such as `orders` in `mutex/table/orders`. Only in selectors does `key` mean a label's key.
"""

import re
from collections.abc import Callable, Mapping, Sequence

from koncli.output.formats import message
from konductor_core.errors import InvalidInput, instead, quoted
from konductor_core.values.amounts import parse_amount
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import split_key
from konductor_core.values.references import amount_doubt, target_doubt

Labels = Mapping[str, str]
Matcher = Callable[[Labels], bool]


def parse_targets(words: Sequence[str], namespace: str) -> list[ObjectRef]:
    """Return the targets of `barrier x y`, `barrier/x semaphore/y` or `barriers,semaphores`; all kinds without words.

    Raises `InvalidInput`.
    """
    if any(_begins_with_kind(word) for word in words):
        return [_parse_kind_and_name(word, namespace) for word in words]
    kinds = [parse_kind(part) for part in words[0].split(",")] if words else Kind
    return [target for kind in kinds for target in targets_of(kind, words[1:], namespace)]


def _begins_with_kind(word: str) -> bool:
    """Return whether a word is like `barrier/x` or `barrier.konductor.io/x`, as opposed to `NAME` or `NAME/KEY`."""
    prefix, slash, _ = word.partition("/")
    kind, _, _ = prefix.lower().partition(".")
    return bool(slash) and kind in _KINDS_BY_WORD


def targets_of(kind: Kind, names: Sequence[str], namespace: str) -> list[ObjectRef]:
    """Return the named objects of a kind, or without names the target for all of them. Raises `InvalidInput`."""
    if not names:
        return [ObjectRef(kind, namespace, "")]
    return [ObjectRef(kind, namespace, *read_target(kind, name)) for name in names]


def read_target(kind: Kind, text: str, what: str = "name") -> tuple[str, str]:
    """Return the name and key of `NAME[/KEY]`, and warn if the key may be mistyped. Raises `InvalidInput`."""
    name_and_key = split_key(text, what)
    _warn(target_doubt(kind, text))
    return name_and_key


def read_amount(text: str, _what: str = "") -> tuple[str, int]:
    """Return the object and the permits of `semaphore/a=2`, and warn if its key may be mistyped.

    Raises `InvalidInput`.
    """
    object_and_permits = parse_amount(text)
    kind, _, entry = text.partition("/")
    _warn(amount_doubt(Kind.parse(kind), entry))
    return object_and_permits


def _warn(text: str) -> None:
    if text:
        message(f"warning: {text}")


def parse_one(words: Sequence[str], namespace: str) -> ObjectRef:
    """Return the one object of `barrier x` or `barrier/x`. Raises `InvalidInput`."""
    targets = parse_targets(words, namespace)
    if len(targets) != 1 or not targets[0].name:
        raise InvalidInput("name exactly one object", hint="write it like semaphore/load-concurrency")
    return targets[0]


_KINDS_BY_WORD = {word: kind for kind in Kind for word in (kind.key, kind.plural, kind.short)}


def parse_kind(text: str) -> Kind:
    """Return the kind that a command, plural or short name means, also with the suffix of `kubectl get -o name`."""
    if kind := _KINDS_BY_WORD.get(text.lower().removesuffix(".konductor.io")):
        return kind
    raise InvalidInput(f"kind {quoted(text)} is unknown: {instead(text, [kind.key for kind in Kind])}")


def _parse_kind_and_name(word: str, namespace: str) -> ObjectRef:
    kind, slash, name = word.partition("/")
    if not slash:
        raise InvalidInput(f"{quoted(word)} has no kind", hint="write every object like barrier/extract-complete")
    return ObjectRef(parse_kind(kind), namespace, *read_target(parse_kind(kind), name))


_SELECTOR_TERM = re.compile(
    r"""\s*(?:
        (?P<set_key>[^\s,=!()]+)\s+(?P<verb>in|notin)\s*\((?P<values>[^()]*)\)
      | (?P<key>[^\s,=!()]+)\s*(?P<op>==|=|!=)\s*(?P<value>[^\s,=!()]*)
      | (?P<absent>!)?\s*(?P<present>[^\s,=!()]+)
    )\s*(?:,|$)""",
    re.VERBOSE,
)


def parse_selector(text: str | None) -> Matcher:
    """Return the predicate of a kubectl label selector. Raises `InvalidInput`.

    `a=b`, `a==b`, `a!=b`, `a in (b,c)`, `a notin (b,c)`, `a` (present) and `!a`, joined by commas: all must hold.
    """
    if text is None:
        return lambda _labels: True
    terms: list[Matcher] = []
    position = 0
    while position < len(text):
        match = _SELECTOR_TERM.match(text, position)
        if match is None:
            raise InvalidInput(
                f"selector {quoted(text)} is not valid at {quoted(text[position:])}",
                hint="write it like 'pipeline=etl-demo,stage!=load' or 'stage in (extract,load)'",
            )
        terms.append(_term_matcher(match))
        position = match.end()
    return lambda labels: all(term(labels) for term in terms)


def _term_matcher(match: re.Match[str]) -> Matcher:
    """Return the predicate of one comma-separated term of a selector."""
    if match["set_key"]:
        key, values = match["set_key"], {value.strip() for value in match["values"].split(",")}
        if match["verb"] == "in":
            return lambda labels: labels.get(key) in values
        return lambda labels: labels.get(key) not in values
    if match["key"]:
        key, value = match["key"], match["value"]
        if match["op"] == "!=":
            return lambda labels: labels.get(key) != value
        return lambda labels: labels.get(key) == value
    key = match["present"]
    if match["absent"]:
        return lambda labels: key not in labels
    return lambda labels: key in labels
