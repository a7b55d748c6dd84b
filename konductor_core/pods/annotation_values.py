"""Parses the values of annotations, with one method for each form of value, such as a list or a duration.

If the annotation is absent, a method returns its default, which is None or empty unless the caller gives one. For a
malformed value it raises `InvalidInput`, with the annotation and a remedy.

A *target* is an object's name with an optional *key*, which picks one of its independent copies: `table/orders`.
"""

import re
from collections.abc import Container, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, quoted
from konductor_core.models.wait_conditions import StatusField, parse_condition, split_at_commas
from konductor_core.pods.annotations import PREFIX, Annotation
from konductor_core.values.amounts import MODE_PERMITS, amount_of
from konductor_core.values.durations import to_ms, to_text
from konductor_core.values.guests import ONE_NAMESPACE
from konductor_core.values.identity import Kind
from konductor_core.values.names import COUNT_MAX, check_count, check_holder, check_key, check_namespace, split_key
from konductor_core.values.quantities import Amount
from konductor_core.values.references import spelled, split_amount, split_timeout

if TYPE_CHECKING:
    from konductor_core.models.gate import Condition

__all__ = ["PLACEHOLDER", "AnnotationValues", "Target"]

MAX_ENTRIES: Final = 32
"""The most entries in one list."""

PLACEHOLDER: Final = re.compile(r"\$\((POD_NAME|POD_UID|NODE_NAME)\)")
"""A variable in the name of a holder."""

_WORD: Final = re.compile(r"\S{1,1000}")
_TIMEOUT_SUFFIX: Final = re.compile(r":\d\w*[smhdw]$")

Target = tuple[str, str]
"""The name of an object and its key, which is empty for none."""


class AnnotationValues(Mapping[str, str]):
    """The `konductor.io/…` annotations of one pod, by their full names. Other annotations are left out."""

    def __init__(self, annotations: Mapping[str, str] | None) -> None:
        if not isinstance(annotations, Mapping | None):
            raise InvalidInput(f"annotations {quoted(annotations)} are not a mapping: write name: value below them")
        self._values = {name: value for name, value in (annotations or {}).items() if str(name).startswith(PREFIX)}

    def __getitem__(self, name: str) -> str:
        value = self._values[name]
        if not isinstance(value, str):
            raise InvalidInput(f"annotation {name} {quoted(value)} is not text: put it in quotes")
        return value

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def word(self, annotation: Annotation) -> str | None:
        """Return a value that has no spaces."""
        value = self._text(annotation)
        if value is not None and not _WORD.fullmatch(value):
            raise InvalidInput(f"annotation {annotation} {quoted(value)} is not valid: write it without spaces")
        return value

    def words(self, annotation: Annotation) -> tuple[str, ...]:
        """Return the entries of a list, which commas and line breaks separate. None may be empty, or occur twice."""
        value = self._plain(annotation)
        if value is None:
            return ()
        listed = value.removesuffix(",")
        parts = split_at_commas(listed) if annotation is Annotation.WAIT_FOR else listed.split(",")
        entries: list[str] = []
        for part in parts:
            # Empty lines are fine, as around a YAML block. Nothing at all between two commas is an empty entry.
            lines = [line.strip() for line in part.split("\n") if line.strip()]
            entries += lines or [""]
        if "" in entries:
            raise InvalidInput(
                f"annotation {annotation} {quoted(value)} has an empty entry: write names with one comma between them"
            )
        if len(entries) > MAX_ENTRIES:
            raise InvalidInput(f"annotation {annotation} has {len(entries)} entries: use at most {MAX_ENTRIES}")
        return _refuse_duplicates(annotation, tuple(entries))

    def targets(self, annotation: Annotation) -> tuple[Target, ...]:
        """Return a list of `name` or `name/key`."""
        return tuple(split_key(entry, f"annotation {annotation}: name") for entry in self.words(annotation))

    def targets_with_timeouts(self, annotation: Annotation) -> tuple[tuple[Target, int | None], ...]:
        """Return a list of `name/key:timeout`, with key and timeout optional, as targets and milliseconds."""
        what = f"annotation {annotation}"
        timeouts: dict[Target, int | None] = {}
        for entry in self.words(annotation):
            name, timeout = split_timeout(entry)
            target = split_key(name, f"{what}: name")
            _refuse_duplicate(annotation, name, target, timeouts)
            with _suggesting_escaped_key(entry, target):
                timeouts[target] = None if timeout is None else to_ms(timeout, what=f"{what}: timeout")
        return tuple(timeouts.items())

    def targets_with_amounts(self, annotation: Annotation, kind: Kind) -> tuple[tuple[Target, int | None], ...]:
        """Return a list of `name/key=amount`, with key and amount optional, as targets and permits.

        The amount is a number of permits for a semaphore, and the mode `read` or `write` for a read-write lock. The
        permits are None for a semaphore without a number.
        """
        what = f"annotation {annotation}"
        permits: dict[Target, int | None] = {}
        for entry in self.words(annotation):
            name, amount = split_amount(kind, entry)
            if ":" in name.partition("/")[0]:
                raise InvalidInput(
                    f"{what}: {quoted(entry)} has a colon: write permits or a mode after =, and a timeout as "
                    f"{Annotation.ACQUIRE_TIMEOUT}"
                )
            target = split_key(name, f"{what}: name")
            _refuse_duplicate(annotation, name, target, permits)
            with _suggesting_escaped_key(entry, target):
                if kind is Kind.SEMAPHORE:
                    permits[target] = (
                        None if amount is None else _whole_number(amount, f"{what}: permits", 1, COUNT_MAX)
                    )
                elif amount is not None:
                    permits[target] = amount_of(kind, amount, f"{what}: {name}")
                else:
                    permits[target] = MODE_PERMITS["write"] if kind is Kind.RWMUTEX else 1
        return tuple(permits.items())

    def conditions(self, annotation: Annotation) -> tuple[Condition, ...]:
        """Return a list of the conditions of `wait-for`."""
        conditions = []
        for entry in self.words(annotation):
            try:
                conditions.append(parse_condition(entry))
            except InvalidInput as error:
                message = f"annotation {annotation}: {error.message}"
                if _TIMEOUT_SUFFIX.search(entry):  # the other waits take a timeout there
                    message += f", and a timeout as {Annotation.WAIT_TIMEOUT}"
                elif conditions and isinstance(conditions[-1], StatusField) and "/" not in entry:
                    message += "; the value of a status field cannot have a comma"
                raise InvalidInput(message) from None
        return tuple(conditions)

    def namespace(self, annotation: Annotation) -> str:
        """Return the name of one namespace, empty for none."""
        names = self.words(annotation)
        if len(names) > 1:
            raise InvalidInput(
                f"annotation {annotation} {quoted(self[annotation])} names several namespaces: {ONE_NAMESPACE}; "
                "name one, and put all objects that the pod acquires there"
            )
        return check_namespace(names[0], f"annotation {annotation}") if names else ""

    def run(self, annotation: Annotation) -> str:
        """Return the value of `run` or `arrival-id`, which must be valid as a key. Empty for none."""
        value = self._plain(annotation)
        return "" if value is None else check_key(value, f"annotation {annotation}")

    def amounts(self, annotation: Annotation) -> tuple[Amount, ...]:
        """Return a list of amounts of resources, each resource once."""
        amounts: dict[str, Amount] = {}
        for entry in self.words(annotation):
            amount = Amount.parse(entry, f"annotation {annotation}")
            _refuse_duplicate(annotation, amount.resource, amount.resource, amounts)
            amounts[amount.resource] = amount
        return tuple(amounts.values())

    def duration(self, annotation: Annotation, *, minimum_ms: int = 0) -> int | None:
        """Return a duration in milliseconds."""
        value = self._text(annotation)
        if value is None:
            return None
        ms = to_ms(value, what=f"annotation {annotation}")
        if ms < minimum_ms:
            raise InvalidInput(
                f"annotation {annotation} {quoted(value)} is too short: use at least {to_text(minimum_ms)}"
            )
        return ms

    def count(self, annotation: Annotation, *, default: int, minimum: int, maximum: int) -> int:
        """Return a whole number."""
        value = self._text(annotation)
        return default if value is None else _whole_number(value, f"annotation {annotation}", minimum, maximum)

    def choice[Choice: str | None](self, annotation: Annotation, default: Choice, *others: Choice) -> Choice:
        """Return the value, which must be `default` or one of the `others`."""
        value = self._text(annotation)
        if value is None:
            return default
        for choice in (default, *others):
            if value == choice:
                return choice
        choices = " or ".join(str(choice) for choice in (default, *others) if choice)
        raise InvalidInput(f"annotation {annotation} {quoted(value)} is unknown: use {choices}")

    def flag(self, annotation: Annotation, *also_true: str, default: bool) -> bool:
        """Return the value of a switch: `true` or `false` in any case of letters, or one of the words `also_true`."""
        value = (self._text(annotation) or "").lower()
        if value in {"true", "false"}:
            return value == "true"
        # The annotation is absent, has one of the further words, or is unknown. The error lists the default first.
        word = self.choice(annotation, str(default).lower(), str(not default).lower(), *also_true)
        return word != "false"

    def holder(self, annotation: Annotation) -> str | None:
        """Return the name of a holder; it may contain variables."""
        value = self._text(annotation)
        if value is None:
            return None
        check_holder(value, f"annotation {annotation}")
        if "$" in PLACEHOLDER.sub("", value):
            raise InvalidInput(
                f"annotation {annotation} {quoted(value)} has an unknown variable: "
                "use $(POD_NAME), $(POD_UID) or $(NODE_NAME)"
            )
        return value

    def _text(self, annotation: Annotation) -> str | None:
        value = self.get(annotation)
        return None if value is None else value.strip()

    def _plain(self, annotation: Annotation) -> str | None:
        """Return a value that must have no variables. The webhook has replaced those when it admitted the pod."""
        value = self._text(annotation)
        if value is not None and "$(" in value:
            raise InvalidInput(
                f"annotation {annotation} {quoted(value)} still has a variable: only the webhook replaces it, "
                "when it admits the pod"
            )
        return value


@contextmanager
def _suggesting_escaped_key(entry: str, target: Target) -> Iterator[None]:
    """Extend an error about the timeout or amount at the end of an entry: that end may be meant as part of the key."""
    try:
        yield
    except InvalidInput as error:
        _, key = target
        if not key:
            raise
        raise InvalidInput(f"{error.message}; if it is part of the key, write {spelled(entry)}") from None


def _refuse_duplicates(annotation: Annotation, entries: tuple[str, ...]) -> tuple[str, ...]:
    """Return the entries of a list. Raises `InvalidInput` if one occurs twice."""
    seen: set[str] = set()
    for entry in entries:
        _refuse_duplicate(annotation, entry, entry, seen)
        seen.add(entry)
    return entries


def _refuse_duplicate(annotation: Annotation, name: str, identity: object, seen: Container[object]) -> None:
    """Raise `InvalidInput` if `identity` is among those `seen` before. `name` is how the user has written it."""
    if identity in seen:
        raise InvalidInput(f"annotation {annotation} names {quoted(name)} twice: name it once")


def _whole_number(text: str, what: str, minimum: int, maximum: int) -> int:
    """Return the number in `text`. `what` begins the error if that is no whole number within the bounds."""
    digits = text.removeprefix("-")
    if not (digits.isascii() and digits.isdigit() and len(digits) < 1_000):
        raise InvalidInput(f"{what} {quoted(text)} is not a whole number: use one from {minimum} to {maximum}")
    return check_count(int(text), what, minimum, maximum)
