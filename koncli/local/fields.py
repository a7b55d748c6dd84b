"""Reads the fields of manifests for a local run. Each field is used, ignored on purpose, or refused by name.

To *refuse* a field is to record why the manifests cannot run. It raises nothing: `Refusals` collects all reasons, so
that one call of koncli reports them together. Fields without a meaning for a local process, such as resources and
scheduling, are *ignored*, and most of them are listed in a note.
"""

import json
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, Self

from koncli.output.formats import message
from konductor_core.errors import InvalidInput, did_you_mean, quoted
from konductor_core.values import shapes
from konductor_core.values.names import check_name

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping


@dataclass(slots=True)
class Refusals:
    """The reasons why these manifests cannot run here, and the fields that are ignored."""

    refused: list[str] = field(default_factory=list)
    ignored: dict[str, None] = field(default_factory=dict)
    """Names of fields without meaning here, in order of their first appearance."""

    def refuse(self, where: str, why: str) -> None:
        """Add a reason why this cannot run; `where` is `file:line: Kind name: field`."""
        self.refused.append(f"{where}: {why}")

    def raise_if_any(self) -> None:
        """Raise `InvalidInput` if anything was refused; print several reasons before it, one line each."""
        if len(self.refused) == 1:
            raise InvalidInput(self.refused[0])
        if self.refused:
            for reason in self.refused:
                message(f"refused: {reason}")
            raise InvalidInput(f"there are {len(self.refused)} reasons why these manifests can't run here")


_METADATA_FIELDS = (
    "annotations", "creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "finalizers", "generateName",
    "generation", "labels", "managedFields", "name", "namespace", "ownerReferences", "resourceVersion", "selfLink",
    "uid",
)  # fmt: skip


class Fields:
    """Reads one mapping of a manifest. Ask for its fields by type, then call `done`, which refuses all others.

    A field of the wrong type is refused, and then counts as absent.
    """

    def __init__(self, value: Mapping[str, Any], where: str, refusals: Refusals, path: str = "") -> None:
        self._value = value
        self._where = where
        """The document: `file:line: Kind name`."""
        self._path = path
        """The path of this mapping in the document, such as `spec.template`."""
        self._asked: set[str] = set()
        """The names of the fields that were read, tested with `in`, ignored or refused. `done` accepts these."""
        self.refusals = refusals

    def __contains__(self, name: str) -> bool:
        return self._get(name) is not None

    def place(self, name: str = "") -> str:
        """Return the place of a field: `file:line: Kind name: spec.template…`."""
        path = f"{self._path}.{name}" if self._path and name else self._path or name
        return f"{self._where}: {path}" if path else self._where

    def refuse(self, name: str, why: str) -> None:
        """Refuse the field `name` with a reason."""
        self._asked.add(name)
        self.refusals.refuse(self.place(name), why)

    def text(self, name: str, default: str = "") -> str:
        """Return a string; numbers and booleans are refused, as the API server does."""
        value = self._read(shapes.text, name)
        return value if isinstance(self._get(name), str) else default

    def name(self, name: str = "name", check: Callable[[str, str], str] = check_name) -> str:
        """Return a name that Kubernetes accepts, or refuse it and return a placeholder.

        Names become folder names, so one such as `../x` could lead out of the run's folder.
        """
        value = self.text(name)
        try:
            return check(value, name)
        except InvalidInput as error:
            self.refuse(name, error.message)
            return "refused"

    def one_of(self, name: str, options: tuple[str, ...]) -> str:
        """Return one of `options`; the first is the default."""
        value = self.text(name, options[0])
        if value not in options:
            self.refuse(name, f"{quoted(value)} is none of {', '.join(filter(None, options))}")
            return options[0]
        return value

    def whole(self, name: str, minimum: int = 0) -> int | None:
        """Return a whole number of at least `minimum`, or None where absent."""
        return self._read(partial(shapes.whole, minimum=minimum), name)

    def whole_or_text(self, name: str) -> int | str | None:
        """Return a whole number of at least 0 or a text, as ports and percentages are given; None where absent."""
        return self.text(name) if isinstance(self._get(name), str) else self.whole(name)

    def quantity(self, name: str) -> str:
        """Return a quantity such as `500m` as text; YAML may give it as a number. Absent is empty."""
        return self._read(shapes.quantity, name)

    def flag(self, name: str) -> bool:
        """Return a boolean; absent is false."""
        return self._read(shapes.flag, name)

    def strings(self, name: str) -> tuple[str, ...]:
        """Return a list of strings; absent is empty."""
        return tuple(self._read(shapes.words, name))

    def numbers(self, name: str) -> tuple[int, ...]:
        """Return a list of whole numbers; absent is empty."""
        return tuple(self._read(shapes.numbers, name))

    def pairs(self, name: str) -> dict[str, str]:
        """Return a mapping of strings to strings; absent is empty."""
        return self._read(shapes.pairs, name)

    def metadata(self) -> Self:
        """Return the object's metadata, and refuse the unknown fields of both the object and its metadata.

        This calls `done`, so ask for the object's other fields first.
        """
        self.ignore("apiVersion", "kind", "status", note=False)
        metadata = self.child("metadata")
        metadata.ignore(*_METADATA_FIELDS, note=False)
        metadata.done()
        self.done()
        return metadata

    def child(self, name: str) -> Self:
        """Return the mapping under `name`; empty where absent."""
        return self._nested(self.mapping(name), name)

    def json(self, name: str) -> str:
        """Return a field as JSON text, which is the same for equal fields."""
        return json.dumps(self._get(name), sort_keys=True, default=str)

    def mapping(self, name: str) -> Mapping[str, Any]:
        """Return a mapping as it stands; empty where absent."""
        return self._read(shapes.mapping, name)

    def names(self) -> list[str]:
        """Return the names of all fields. This is for mappings with arbitrary keys, such as `resources.limits`."""
        return [str(name) for name in self._value]

    def children(self, name: str) -> Iterator[Self]:
        """Yield each mapping of the list `name`. Messages call an item by its `name` field, or else by its index."""
        for index, item in enumerate(self._read(shapes.items, name)):
            item_name = item.get("name")
            yield self._nested(item, f"{name}[{item_name if isinstance(item_name, str) else index}]")

    def ignore(self, *names: str, note: bool = True) -> None:
        """Ignore fields without meaning here; they are noted once per run unless `note` is false."""
        for name in names:
            self._asked.add(name)
            if note and self._value.get(name):
                self.refusals.ignored.setdefault(name)

    def unsupported(self, why: Mapping[str, str]) -> None:
        """Refuse those of these fields that are set, because a local run cannot do what they say.

        `why` maps the name of each field to the reason.
        """
        for name, reason in why.items():
            self._asked.add(name)
            if self._value.get(name) not in (None, False, [], {}):
                self.refuse(name, reason)

    def done(self) -> None:
        """Refuse all fields that were not asked for."""
        for name in self._value:
            if name not in self._asked:
                similar_name = did_you_mean(str(name), self._asked)
                advice = (
                    f"did you mean {similar_name}?"
                    if similar_name
                    else "it is unknown, or not supported in a local run"
                )
                self.refusals.refuse(self.place(str(name)), advice)

    def _read[T](self, read: Callable[[Mapping[str, Any], str], T], name: str) -> T:
        """Return a field, read by a function of `shapes`. A field of another type is refused, and counts as absent."""
        self._asked.add(name)
        try:
            return read(self._value, name)
        except InvalidInput as error:
            self.refuse(name, error.message.removeprefix(f"{name} "))
            return read({}, name)

    def _get(self, name: str) -> Any:  # noqa: ANN401 - YAML holds anything; the callers check
        self._asked.add(name)
        return self._value.get(name)

    def _nested(self, value: Mapping[str, Any], name: str) -> Self:
        path = f"{self._path}.{name}" if self._path else name
        return type(self)(value, self._where, self.refusals, path)
