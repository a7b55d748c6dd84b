"""Converts the fields of models to and from the named texts that Redis stores.

Defining an object, reading its status and restoring it after a loss of data all follow from the fields' declarations.
In Redis, a field has its name without underscores and `_ms`: `key_ttl_ms` is `keyttl`. `stored` or `restored` in its
metadata can give it another name or format.
"""

import json
from dataclasses import MISSING, fields
from functools import cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.models.base import Model, Spec, json_name, shape_of
from konductor_core.values.durations import to_ms
from konductor_core.values.kube_objects import moment_ms

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from dataclasses import Field

type Record = dict[str, str | int]
"""Names and values, as the Redis Functions take and return them."""

DEFAULT_KEY_TTL: Final = "defaultkeyttl"
"""The field that repeats `keyttl` if no user has written that value. Every keyed object has `keyttl` in Redis."""


class Codec(NamedTuple):
    """Turns the value of a field into its text in Redis, and back."""

    encode: Callable[[Any], str | int]
    decode: Callable[[Any], Any]


class _Storage(NamedTuple):
    """What `stored` and `restored` put into the metadata of a field."""

    name: str = ""
    unset: str = ""
    codec: Codec | None = None
    is_restored: bool = False


_TEXT: Final = Codec(str, str)
_CODECS: Final = {
    "integer": Codec(int, int),
    "duration": Codec(int, int),
    "time": Codec(int, lambda ms: int(float(ms))),  # the score of a sorted set may be written as a float
    "boolean": Codec(int, lambda text: text == "1"),
    "slots": Codec(" ".join, lambda names: tuple(names.split())),
    **dict.fromkeys(("string", "choice", "name", "namespace"), _TEXT),
}
"""Form of a field → its usual format in Redis."""


def stored(name: str = "", *, unset: str = "", codec: Codec | None = None) -> dict[str, Any]:
    """Return the metadata of a field with another `name` in Redis, a text `unset` for None, or a format of its own."""
    return {"storage": _Storage(name, unset, codec)}


def restored(name: str = "", *, codec: Codec | None = None) -> dict[str, Any]:
    """Return the metadata of a field of a status that a restore writes back to Redis."""
    return {"storage": _Storage(name, codec=codec, is_restored=True)}


def compact(value: object) -> str:
    """Return JSON without spaces, with sorted keys: the same text for the same value."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"))


def json_list(of: type[Model]) -> Codec:
    """Return the format of a tuple of models that is stored as JSON."""
    return Codec(
        lambda items: compact([item.to_dict() for item in items]),
        lambda text: tuple(of(**item) for item in json.loads(text)),
    )


class StoredField(NamedTuple):
    """A field of a model, and its form in Redis."""

    field: Field[Any]
    codec: Codec
    unset: str
    """The text that stands for None."""
    is_written: bool
    """True if defining or restoring an object sends the field. Only the Redis Functions write the other fields."""


def stored_fields(model: type[Model]) -> dict[str, StoredField]:
    """Return the fields of a model that have a form in Redis, by their names there."""
    by_name = {}
    for field in fields(model):
        storage = field.metadata.get("storage", _Storage())
        codec = storage.codec or _CODECS.get(shape_of(field).form)
        # A spec's `keyed` follows from `keyttl`. The field `keyed` in Redis is another thing: the spec's version.
        if codec and field.name != "keyed":
            name = storage.name or field.name.removesuffix("_ms").replace("_", "")
            by_name[name] = StoredField(field, codec, storage.unset, storage.is_restored or issubclass(model, Spec))
    return by_name


def encode_spec(spec: Spec) -> Record:
    """Return all fields of a spec as Redis stores them."""
    record: Record = {name: getattr(spec, name) for name in spec._derived}  # noqa: SLF001 - not for users
    for name, (field, codec, unset, _) in stored_fields(type(spec)).items():
        value = getattr(spec, field.name)
        shape = shape_of(field)
        is_default_choice = shape.form == "choice" and shape.sparse and value == field.default
        record[name] = unset if value is None or is_default_choice else codec.encode(value)
    if spec.effective_key_ttl_ms and spec.key_ttl_ms is None:
        record["keyttl"] = record[DEFAULT_KEY_TTL] = spec.effective_key_ttl_ms
    return record


def decode_spec(model: type[Spec], record: Mapping[str, Any]) -> Spec:
    """Return the spec in the hash of an object."""
    key_ttl = record.get("keyttl")
    # A definition in a format before 11 changes only `keyttl`, so a default that differs from it is outdated.
    is_written = key_ttl and key_ttl != record.get(DEFAULT_KEY_TTL)
    return decoder(model)(record if is_written else {**record, "keyttl": None}, keyed=bool(key_ttl))


def encode_status(model: type[Model], document: Mapping[str, Any]) -> Record:
    """Return the `restored` fields in the JSON of a status, or of an item of its lists, as Redis stores them."""
    record = {}
    for name, (field, codec, _, is_written) in stored_fields(model).items():
        value = document.get(json_name(field))
        shape = shape_of(field)
        if value is None or value is False or not is_written:
            continue
        if shape.form == "time":
            value = moment_ms(value)
        elif shape.form == "duration":
            value = to_ms(value)
        elif shape.of:
            value = [shape.of(**item) for item in value]
        record[name] = codec.encode(value)
    return record


def decoder[M: Model](model: type[M]) -> Callable[..., M]:
    """Return a function that makes a model from a `Record`. Its keyword arguments take the place of stored values.

    The fields are sorted here, once, so that the function is fast.
    """
    text_fields = []
    other_fields = []
    zeros = {}
    for name, (field, codec, unset, _) in stored_fields(model).items():
        form = shape_of(field).form
        if form == "string":  # the empty text is a value too
            text_fields.append((name, field.name))
        else:
            other_fields.append((name, field.name, codec.decode, (None, "", unset)))
        if form == "integer" and field.default is MISSING:
            zeros[field.name] = 0  # a counter is stored with its first count

    def decode(record: Mapping[str, Any], /, **given: object) -> M:
        values: dict[str, Any] = zeros.copy()
        for name, attribute in text_fields:
            if name in record:
                values[attribute] = record[name]
        for name, attribute, convert, absent in other_fields:
            text = record.get(name)
            if text not in absent:
                values[attribute] = convert(text)
        values |= given
        return model(**values)

    return decode


if not TYPE_CHECKING:  # mypy does not take the class of a model for hashable
    stored_fields, decoder = cache(stored_fields), cache(decoder)
