"""The base of all models: fields that describe themselves, and specs read from manifests.

A model is a frozen dataclass whose fields carry a `Shape` in their metadata. The shapes are the one source of the JSON
that koncli prints, of the checks on manifests, of the schemas of the custom resources, and of what Redis stores.

In Python a field is `max_bypass_ms`, in milliseconds; in JSON it is `maxBypass`, a Go-style duration, and a moment is
RFC 3339 text.
"""

import re
from collections.abc import Mapping
from dataclasses import MISSING, dataclass, field, fields
from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Final, Literal, Self, cast

from konductor_core.errors import InvalidInput, did_you_mean, either, quoted, refuse_unknown
from konductor_core.values.durations import (
    DURATION_PATTERN,
    FOREVER,
    KEY_TTL,
    MAX_MS,
    OPENING_KEY_TTL,
    limit_ms,
    limit_text,
    rfc3339,
    to_ms,
    to_text,
)
from konductor_core.values.names import COUNT_MAX, check_count, check_name, check_namespace
from konductor_core.values.slots import check_slots

if TYPE_CHECKING:
    from dataclasses import Field

    from konductor_core.values.identity import Kind

__all__ = [
    "Checked",
    "Column",
    "Model",
    "Rule",
    "Shape",
    "Spec",
    "choice",
    "count",
    "duration",
    "fields_of",
    "flag",
    "internal",
    "items",
    "json_name",
    "limit",
    "mapping",
    "moment",
    "name_of",
    "namespace_of",
    "nested_spec",
    "parts",
    "shape_of",
    "slot_names",
    "text",
]

Form = Literal[
    "integer",
    "boolean",
    "duration",
    "time",
    "choice",
    "string",
    "name",
    "namespace",
    "map",
    "list",
    "parts",
    "slots",
    "spec",
    "internal",
]
_SHAPE: Final = "shape"


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """The description of one field: its form, its limits, and how JSON shows it."""

    form: Form
    description: str
    minimum: int | None = None
    """The least value of an integer, or of a duration in milliseconds."""
    maximum: int | None = None
    """The greatest value of an integer, or the most items of a list of parts."""
    choices: tuple[str, ...] = ()
    pattern: str | None = None
    """The form of a duration. A choice with a pattern also takes the texts that match it, which manifests write in
    other fields."""
    name: str | None = None
    """The name in JSON, if that is not the field's own name in camelCase."""
    of: type[Model] | None = None
    """The model of a list's items."""
    sparse: bool = False
    """True if JSON leaves out the default value, and an empty or false one."""
    endless: bool = False
    """True if a duration may be `forever`."""
    unique: str = ""
    """A field in which no two parts may have the same value."""

    def metadata(self) -> dict[str, Shape]:
        """Return the `metadata=` of the field."""
        return {_SHAPE: self}


def count(description: str, *, minimum: int = 0, maximum: int = COUNT_MAX, name: str | None = None) -> dict[str, Shape]:
    """Describe a whole number."""
    return Shape(form="integer", description=description, minimum=minimum, maximum=maximum, name=name).metadata()


def duration(description: str, *, minimum_ms: int = 0, name: str | None = None) -> dict[str, Shape]:
    """Describe a duration of at least `minimum_ms`."""
    return Shape(
        form="duration", description=description, minimum=minimum_ms, pattern=DURATION_PATTERN, name=name
    ).metadata()


def limit(description: str, *, sparse: bool = False) -> dict[str, Shape]:
    """Describe a duration that may be `forever`."""
    pattern = DURATION_PATTERN.replace("(", f"({FOREVER}|", 1)
    return Shape(form="duration", description=description, pattern=pattern, sparse=sparse, endless=True).metadata()


def moment(description: str, *, name: str | None = None) -> dict[str, Shape]:
    """Describe a moment of the server's clock, in milliseconds since 1970."""
    return Shape(form="time", description=description, name=name).metadata()


def choice(description: str, *choices: str, sparse: bool = False) -> dict[str, Shape]:
    """Describe one of a few words. With `sparse`, neither JSON nor Redis gets the default."""
    return Shape(form="choice", description=description, choices=choices, sparse=sparse).metadata()


def flag(description: str, *, sparse: bool = False) -> dict[str, Shape]:
    """Describe a truth value."""
    return Shape(form="boolean", description=description, sparse=sparse).metadata()


def text(description: str, *, sparse: bool = False) -> dict[str, Shape]:
    """Describe text."""
    return Shape(form="string", description=description, sparse=sparse).metadata()


def name_of(description: str) -> dict[str, Shape]:
    """Describe the name of an object."""
    return Shape(form="name", description=description).metadata()


def namespace_of(description: str) -> dict[str, Shape]:
    """Describe the name of a namespace."""
    return Shape(form="namespace", description=description).metadata()


def items(description: str, of: type[Model], *, sparse: bool = False) -> dict[str, Shape]:
    """Describe a tuple of models."""
    return Shape(form="list", description=description, of=of, sparse=sparse).metadata()


def parts(description: str, of: type[Checked], most: int, *, unique: str = "") -> dict[str, Shape]:
    """Describe a tuple of up to `most` parts of a spec, each of which is checked like the spec itself."""
    return Shape(form="parts", description=description, of=of, maximum=most, sparse=True, unique=unique).metadata()


def slot_names(description: str) -> dict[str, Shape]:
    """Describe a tuple of the names of slots."""
    return Shape(form="slots", description=description, sparse=True).metadata()


def mapping(description: str) -> dict[str, Shape]:
    """Describe a mapping with text as keys."""
    return Shape(form="map", description=description).metadata()


def nested_spec() -> dict[str, Shape]:
    """Describe the spec inside a status, whose fields the JSON shows as the status's own."""
    return Shape(form="spec", description="The spec.").metadata()


def internal() -> dict[str, Shape]:
    """Describe a field that no JSON shows."""
    return Shape(form="internal", description="").metadata()


def shape_of(model_field: Field[Any]) -> Shape:
    """Return the shape of a dataclass field of a model."""
    shape: Shape = model_field.metadata[_SHAPE]
    return shape


def fields_of(model: type[Model]) -> list[Field[Any]]:
    """Return the fields of a model in the order of its JSON: the keyword-only fields are last."""
    return sorted(fields(model), key=lambda model_field: bool(model_field.kw_only))


@cache
def json_name(model_field: Field[Any]) -> str:
    """Return a field's name in manifests and JSON: `max_bypass_ms` is `maxBypass`."""
    if name := shape_of(model_field).name:
        return name
    first, *rest = model_field.name.removesuffix("_ms").split("_")
    return first + "".join(word.capitalize() for word in rest)


class Model:
    """A frozen dataclass whose fields have shapes, and which shows itself as JSON."""

    __slots__ = ()
    __dataclass_fields__: ClassVar[dict[str, Field[Any]]]

    def to_dict(self) -> dict[str, Any]:
        """Return the fields under their JSON names, in order, without those that are None."""
        document: dict[str, Any] = {}
        for model_field in fields_of(type(self)):
            value = getattr(self, model_field.name)
            shape = shape_of(model_field)
            # A duration of zero is a value of its own, and differs from an absent one.
            is_usual = value == model_field.default or (not value and shape.form != "duration")
            if value is None or shape.form == "internal" or (shape.sparse and is_usual):
                continue
            if shape.form == "spec":
                document |= value.to_dict()
            else:
                document[json_name(model_field)] = _shown(value, shape)
        return document


def _shown(value: Any, shape: Shape) -> Any:  # noqa: ANN401 - any field's value
    """Return the value of a field as JSON shows it."""
    match shape.form:
        case "duration":
            return limit_text(value) if shape.endless else to_text(value)
        case "time":
            return rfc3339(value)
        case "list" | "parts":
            return [item.to_dict() for item in value]
        case "map":
            return dict(value)
        case "slots":
            return list(value)
        case _:
            return value


@dataclass(frozen=True, slots=True)
class Rule:
    """A check by the API server: a CEL expression over `self`, and the message if it is false."""

    expression: str
    message: str


@dataclass(frozen=True, slots=True)
class Column:
    """One column of `kubectl get`: its title, and the path to its value."""

    title: str
    path: str
    type: Literal["string", "integer", "date"] = "string"


class Checked(Model):
    """The base of specs and their parts. The constructor checks every field, and their combination."""

    __slots__ = ()
    rules: ClassVar[tuple[Rule, ...]] = ()
    """What `_cross_check` checks, in the form in which the API server checks it."""
    ignored: ClassVar[Mapping[str, Shape]] = {}
    """Fields that a manifest may have, but that have no effect. The description of each is its warning."""
    _alternatives: ClassVar[Mapping[str, Mapping[str, Shape]]] = {}
    """Field → the fields that a manifest may have in its place. The subclass's `from_dict` translates them."""

    def __post_init__(self) -> None:
        for model_field in fields(self):
            value = getattr(self, model_field.name)
            is_unset = value is None and model_field.default is None
            if not is_unset:
                _check(value, shape_of(model_field), json_name(model_field))
        self._cross_check()

    def _cross_check(self) -> None:
        """Raise `InvalidInput` if fields that are each valid contradict each other."""

    @classmethod
    def from_dict(cls, document: object, *, where: str = "spec") -> Self:
        """Build the model from a manifest's mapping; `where` is its path in error messages.

        A field that is null counts as absent. Raises `InvalidInput` for an unknown field (and suggests the right
        one), a missing field, a wrong type, a value out of bounds, or fields that contradict each other.
        """
        if document is None:
            document = {}
        if not isinstance(document, Mapping):
            raise InvalidInput(f"{where} {quoted(document)} is not a mapping: write its fields below it")
        known = {json_name(model_field): model_field for model_field in fields_of(cls)}
        refuse_unknown({name: value for name, value in document.items() if name not in cls.ignored}, known, where)
        for name, shape in cls.ignored.items():
            if document.get(name) is not None:
                _read(document[name], shape, f"{where}.{name}")
        values: dict[str, Any] = {}
        for name, model_field in known.items():
            value = document.get(name)
            if value is not None:
                values[model_field.name] = _read(value, shape_of(model_field), f"{where}.{name}")
            elif model_field.default is MISSING:
                raise InvalidInput(f"{where}.{name} is missing: {_remedy_for_missing(shape_of(model_field))}")
        return cls(**values)

    @classmethod
    def warnings(cls, document: object) -> list[str]:
        """Return a warning for each `ignored` field in a manifest's mapping."""
        given = document if isinstance(document, Mapping) else {}
        return [f"spec.{name}: {shape.description}" for name, shape in cls.ignored.items() if name in given]


@dataclass(frozen=True, slots=True)
class Spec(Checked):
    """The base of all specs.

    A `keyed` object has a state of its own for each key. Its `key_ttl_ms` is None unless a user has written it.
    """

    kind: ClassVar[Kind]
    """The kind of the object."""
    about: ClassVar[str]
    """Describes the kind in a sentence, for `kubectl explain`."""
    _derived: ClassVar[tuple[str, ...]] = ()
    """Attributes that Redis stores with the fields."""
    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("!has(self.keyTTL) || self.keyed", "keyTTL is for keyed objects only: set keyed, or leave keyTTL out"),
    )

    keyed: bool = field(
        default=False,
        kw_only=True,
        metadata=flag("Give each key a state of its own, such as each night or each customer.", sparse=True),
    )
    key_ttl_ms: int | None = field(
        default=None,
        kw_only=True,
        metadata=duration(
            "A key is forgotten this long after its last use. Without it, the finished keys of a Once and the keys of "
            "a Mutex with KeepNewest or Replace are never forgotten. For other keys, the default is 1h for semaphores, "
            "locks and leases; otherwise 168h.",
            minimum_ms=1_000,
            name="keyTTL",
        ),
    )

    def __post_init__(self) -> None:
        Checked.__post_init__(self)
        if self.key_ttl_ms is not None and not self.keyed:
            raise InvalidInput("keyTTL is for keyed objects only: set keyed, or leave keyTTL out")

    @property
    def effective_key_ttl_ms(self) -> int | None:
        """How long an unused key stays unless `keeps_keys` covers it: `keyTTL` or its default. None without keys."""
        if not self.keyed:
            return None
        return self.key_ttl_ms or (OPENING_KEY_TTL if self.kind.opens else KEY_TTL)

    @property
    def keeps_keys(self) -> bool:
        """True if keys with a result never expire: see `keyTTL`."""
        # Redis decides this by the same rule, in lua/lib/lasting_keys.lua.
        return self.keyed and self.key_ttl_ms is None and self._needs_its_past

    @property
    def _needs_its_past(self) -> bool:
        """True if an object that lost its state while idle would give a wrong result."""
        return False

    def of_key(self, key: str) -> Self:  # noqa: ARG002 - a semaphore has overrides
        """Return the spec that a key has."""
        return self


# ------------------------------------------------------------------- values of manifests

_NAME_CHECKS: Final = {"name": check_name, "namespace": check_namespace}


def _remedy_for_missing(shape: Shape) -> str:
    """Return the remedy for a missing field."""
    match shape.form:
        case "duration":
            return "give it a duration like 30s, 1h30m or 500ms"
        case "choice":
            return f"give it one of {', '.join(shape.choices)}"
        case "name":
            return "give it the name of an object"
        case "string":
            return "give it a text"
        case _:
            return f"give it a whole number from {shape.minimum} to {shape.maximum}"


def _read(value: object, shape: Shape, what: str) -> Any:  # noqa: ANN401 - any field's value
    """Return the Python value of a manifest's value, checked; durations in ms. Raises `InvalidInput`, naming `what`."""
    if shape.form == "duration":
        if isinstance(value, (int, float)) and not isinstance(value, bool) and value != 0:
            raise InvalidInput(f"{what} {quoted(value)} has no unit: for seconds write {value}s")
        parse = limit_ms if shape.endless else to_ms
        value = parse(value, what=what)  # type: ignore[arg-type]  # other types raise there
    if shape.form == "integer" and isinstance(value, str) and value.isdigit():
        raise InvalidInput(f"{what} {quoted(value)} is text: write the number without quotes")
    if shape.form == "boolean" and isinstance(value, str) and value.lower() in {"true", "false"}:
        raise InvalidInput(f"{what} {quoted(value)} is text: write {value.lower()} without quotes")
    if shape.form == "parts":
        return _read_parts(value, shape, what)
    _check(value, shape, what)
    return tuple(cast("list[str]", value)) if shape.form == "slots" else value


def _read_parts(value: object, shape: Shape, what: str) -> tuple[Checked, ...]:
    if not isinstance(value, (list, tuple)):
        raise InvalidInput(f"{what} {quoted(value)} is not a list: begin each item with '-'")
    model = cast("type[Checked]", shape.of)
    return tuple(model.from_dict(item, where=f"{what}[{index}]") for index, item in enumerate(value))


def _check(value: Any, shape: Shape, what: str) -> None:  # noqa: ANN401 - any field's value
    """Raise `InvalidInput`, naming `what`, if a Python value is not what its field's shape allows."""
    match shape.form:
        case "integer":
            check_count(value, what, shape.minimum or 0, COUNT_MAX if shape.maximum is None else shape.maximum)
        case "boolean":
            if not isinstance(value, bool):
                raise InvalidInput(f"{what} {quoted(value)} is neither true nor false: write one of them")
        case "choice":
            is_known = value in shape.choices or (shape.pattern and re.fullmatch(shape.pattern, str(value)))
            if not is_known:
                raise InvalidInput(f"{what} {quoted(value)} is unknown: {_remedy_for_unknown(value, shape.choices)}")
        case "name" | "namespace":
            _NAME_CHECKS[shape.form](value, what)
        case "parts":
            _check_parts(value, shape, what)
        case "slots":
            check_slots(value, what)
        case "duration":
            _check_duration(value, shape, what)


def _check_parts(given: tuple[Checked, ...], shape: Shape, what: str) -> None:
    if len(given) > (shape.maximum or 0):
        raise InvalidInput(f"{what} has {len(given)} items: use at most {shape.maximum}")
    values = [getattr(part, shape.unique) for part in given if shape.unique]
    for value in values:
        if values.count(value) > 1:
            raise InvalidInput(f"{what}: {shape.unique} {quoted(value)} is listed twice: take one out")


def _check_duration(value: object, shape: Shape, what: str) -> None:
    if not isinstance(value, int) or isinstance(value, bool) or not 0 <= value <= MAX_MS:
        raise InvalidInput(f"{what} {quoted(value)} is not a number of milliseconds up to ten years")
    minimum_ms = shape.minimum or 0
    if value < minimum_ms:
        remedy = "leave it out for none" if minimum_ms == 1 else f"use at least {to_text(minimum_ms)}"
        raise InvalidInput(f"{what} {to_text(value)} is too short: {remedy}")


def _remedy_for_unknown(value: object, choices: tuple[str, ...]) -> str:
    """Return the closest of many choices, or else all choices, as the remedy for an unknown one."""
    guess = did_you_mean(value, choices) if isinstance(value, str) and len(choices) > 3 else None
    return f"did you mean {guess}?" if guess else f"use {either(choices)}"
