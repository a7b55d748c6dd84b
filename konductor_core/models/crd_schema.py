"""Makes the CustomResourceDefinitions from the models: OpenAPI v3 schemas, printer columns and CEL rules. Does no I/O.

The API server refuses everything that the schema can express. Problems that only Redis knows appear in the status
condition `Ready`.
"""

from dataclasses import MISSING
from typing import TYPE_CHECKING, Any, Final, cast, get_args

from konductor_core.models.base import Column, fields_of, json_name, shape_of
from konductor_core.models.lease import LeasePhase
from konductor_core.models.mutex import MutexPhase
from konductor_core.models.once import OncePhase
from konductor_core.models.registry import SPECS, STATUSES
from konductor_core.models.rwmutex import RWMutexPhase
from konductor_core.models.semaphore import SemaphorePhase
from konductor_core.values.durations import FOREVER, MAX_MS, to_text
from konductor_core.values.identity import GROUP, VERSION, Kind
from konductor_core.values.names import LABEL_MAX, LABEL_PATTERN, NAME_MAX, NAME_PATTERN
from konductor_core.values.slots import SLOT_MAX, SLOT_PATTERN, SLOTS_MAX

if TYPE_CHECKING:
    from dataclasses import Field

    from konductor_core.models.base import Checked, Model, Shape, Spec
    from konductor_core.models.objects import Status

__all__ = ["LEFT_OUT", "crd", "crds"]

LEFT_OUT: Final = frozenset({"name", "namespace", "labels", "owner", "observedAt", "evaluatedAt", "askedAt"})
"""Fields of a status model that custom resources omit: their metadata has them, or they change by themselves."""

_DURATIONS: Final = "like 30s, 1h30m or 500ms, in lower case and without spaces: write 24h for 1d, 168h for 1w"
DURATION_LENGTH: Final = 32
"""The most characters of a duration. Without a bound, the API server would find the rules too costly."""
TEXT_LENGTH: Final = 1_024
"""The most characters of any other text in a spec."""
_BOUNDS: Final = frozenset({"minimum", "maximum", "pattern", "maxLength", "maxItems"})


def crds() -> dict[Kind, dict[str, Any]]:
    """Return the definition of every kind that exists."""
    return {kind: crd(kind) for kind in SPECS}


def crd(kind: Kind) -> dict[str, Any]:
    """Return the CustomResourceDefinition of `kind`."""
    spec, status = SPECS[kind], STATUSES[kind]
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{kind.plural}.{GROUP}", "labels": {"app.kubernetes.io/part-of": "konductor"}},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {
                "kind": kind.value,
                "listKind": f"{kind.value}List",
                "plural": kind.plural,
                "singular": kind.key,
                # The API server takes no short name that repeats the singular: `once` is its own.
                "shortNames": [kind.short] if kind.short != kind.key else [],
                "categories": ["konductor"],
            },
            "versions": [
                {
                    "name": VERSION,
                    "served": True,
                    "storage": True,
                    "subresources": {"status": {}},
                    "additionalPrinterColumns": [
                        *map(_column, status.columns),
                        _column(Column("Run" if kind.opens else "Key", ".status.key")) | {"priority": 1},
                        _column(_AGE),
                        *map(_column, _AFTER_AGE.get(kind, ())),
                        _column(_KEYS),
                    ],
                    "schema": {"openAPIV3Schema": _schema(spec, status)},
                }
            ],
        },
    }


_AGE: Final = Column("Age", ".metadata.creationTimestamp", "date")
_KEYS: Final = Column("Keys", ".status.keysSummary")
"""The other columns show one key of a keyed resource. Without this column, they would seem to show all keys."""
_BLOCKED: Final = Column("Blocked by", ".status.blockedBy")
_AFTER_AGE: Final = {
    Kind.BARRIER: (_BLOCKED,),
    Kind.WAITGROUP: (_BLOCKED,),
    Kind.GATE: (Column("Decided", ".status.decidedAt", "date"),),
}
"""Columns that may be empty come last, so that scripts find the others in their places."""


def _column(column: Column) -> dict[str, Any]:
    return {"name": column.title, "type": column.type, "jsonPath": column.path}


def _schema(spec: type[Spec], status: type[Status]) -> dict[str, Any]:
    """Return the schema of a whole custom resource."""
    # A semaphore needs `permits` or `slots`, although neither is required by itself.
    needs_spec = "required" in _spec(spec) or spec.kind is Kind.SEMAPHORE
    return {
        "type": "object",
        "description": spec.about,
        **({"required": ["spec"]} if needs_spec else {}),
        "properties": {
            "apiVersion": {"type": "string"},
            "kind": {"type": "string"},
            "metadata": {"type": "object"},
            "spec": _spec(spec),
            "status": _status(status),
        },
        "x-kubernetes-validations": [
            {
                # Not a rule of the spec: those are skipped where either version has no spec.
                "rule": "(has(self.spec) && self.spec.keyed) == (has(oldSelf.spec) && oldSelf.spec.keyed)",
                "message": "keyed cannot be changed: delete the object and create it again",
            }
        ],
    }


def _spec(spec: type[Spec]) -> dict[str, Any]:
    return {"type": "object", "description": "The desired state.", **_checked(spec)}


def _checked(spec: type[Checked]) -> dict[str, Any]:
    """Return the schema of a spec or of one of its parts, with the required fields and the CEL rules."""
    properties = {json_name(field): _with_default(field, _property(shape_of(field))) for field in fields_of(spec)}
    properties |= {name: _property(shape) for name, shape in spec.ignored.items()}
    alternatives = spec._alternatives  # noqa: SLF001 - hidden from users only
    for shapes in alternatives.values():
        properties |= {name: _property(shape) for name, shape in shapes.items()}
    schema: dict[str, Any] = {"type": "object", "properties": properties}
    required = [json_name(field) for field in fields_of(spec) if field.default is MISSING]
    required = [name for name in required if name not in alternatives]
    if required:
        schema["required"] = required
    rules = [{"rule": rule.expression, "message": rule.message} for rule in spec.rules]
    rules += [
        rule for field in fields_of(spec) if shape_of(field).form == "duration" for rule in _duration_rules(field)
    ]
    if rules:
        schema["x-kubernetes-validations"] = rules
    return schema


def _with_default(field: Field[Any], schema: dict[str, Any]) -> dict[str, Any]:
    """Return the schema of a field with its default, if the API server is to fill that in."""
    shape = shape_of(field)
    if (
        field.default is MISSING
        or field.default in (None, ())
        or (shape.sparse and shape.form in {"choice", "duration"})
    ):
        return schema
    return schema | {"default": to_text(field.default) if shape.form == "duration" else field.default}


def _duration_rules(field: Field[Any]) -> list[dict[str, str]]:
    """Return the CEL rules for a duration: one for its form, and one for its bounds."""
    name, shape = json_name(field), shape_of(field)
    valid = f"self.{name}.matches(r'{shape.pattern}')"
    minimum = to_text(shape.minimum or 0)
    bounds = f"duration(self.{name}) >= duration('{minimum}') && duration(self.{name}) <= duration('{to_text(MAX_MS)}')"
    if shape.endless:
        bounds = f"self.{name} == '{FOREVER}' || {bounds}"
    expected = f"{FOREVER} or a duration" if shape.endless else "a duration"
    too_long = f"{name} must be at most ten years (87600h)"
    hint_at_none = ", or left out for none" if shape.minimum == 1 else ""
    return [
        {"rule": f"!has(self.{name}) || {valid}", "message": f"{name} must be {expected} {_DURATIONS}"},
        {
            "rule": f"!has(self.{name}) || !{valid} || ({bounds})",
            "message": too_long if minimum == "0s" else f"{name} must be at least {minimum}{hint_at_none}; {too_long}",
        },
    ]


def _status(status: type[Status]) -> dict[str, Any]:
    """Return the schema of a status: the model's fields, those that the controller derives, and the list of keys."""
    properties = {name: schema for name, schema in _properties(status).items() if name not in LEFT_OUT}
    properties |= _DERIVED.get(status.kind, {})
    properties |= {
        "keys": {
            "type": "array",
            "description": "Keys of a keyed object, the newest first: the busiest and those used last.",
            "items": {"type": "object", "properties": dict(properties)},
        },
        "keysTotal": _simple_field("integer", "The number of keys that are not forgotten yet."),
        "keysBusy": _simple_field("integer", "The number of keys that are held, waited for or paused."),
        "keysSummary": _simple_field(
            "string", "For people: the key that the other fields show, and how many keys are busy."
        ),
        "longestTTL": _simple_field("string", "The longest TTL that a lease of any key has had."),
        "observedGeneration": {
            "type": "integer",
            "format": "int64",
            "description": "The generation of the spec that this status is about.",
        },
        "observedEvent": {
            "type": "string",
            "description": "The last entry of the object's history that was reported as an Event, where needed.",
        },
        "conditions": _CONDITIONS,
    }
    return {
        "type": "object",
        "description": "The state that the controller observed last.",
        "properties": properties,
        "default": {"conditions": [_UNSEEN]},
    }


def _properties(model: type[Model]) -> dict[str, Any]:
    """Return the schema of every field that the model's JSON shows. The fields of a nested spec count as its own.

    The schemas have no bounds, because the API server must not refuse a status that is true.
    """
    properties: dict[str, Any] = {}
    for field in fields_of(model):
        shape = shape_of(field)
        if shape.form == "spec":
            spec = SPECS[model.kind]  # type: ignore[attr-defined]  # only a status has one
            properties |= {
                json_name(spec_field): _unbounded(_property(shape_of(spec_field))) for spec_field in fields_of(spec)
            }
        elif shape.form != "internal":
            properties[json_name(field)] = _unbounded(_property(shape))
    return properties


def _unbounded(schema: dict[str, Any]) -> dict[str, Any]:
    """Return a schema without its bounds, and without the CEL rules of its items."""
    # Rules in a list without bounds would use up the API server's budget for the whole CRD.
    if "x-kubernetes-validations" in schema.get("items", ()):
        item = {name: value for name, value in schema["items"].items() if name != "x-kubernetes-validations"}
        schema = {**schema, "items": item}
    return {name: value for name, value in schema.items() if name not in _BOUNDS}


def _property(shape: Shape) -> dict[str, Any]:
    """Return the schema of one field."""
    schema: dict[str, Any] = {"description": shape.description}
    match shape.form:
        case "integer":
            schema |= _PLAIN["integer"]
            if shape.minimum is not None:
                schema["minimum"] = shape.minimum
            if shape.maximum is not None:
                schema["maximum"] = shape.maximum
        case "duration":
            schema |= {"type": "string", "pattern": shape.pattern, "maxLength": DURATION_LENGTH}
        case "choice":
            schema |= {"type": "string", "enum": list(shape.choices)}
        case "list":
            assert shape.of is not None  # noqa: S101 - every list names its model
            schema |= {"type": "array", "items": {"type": "object", "properties": _properties(shape.of)}}
        case "parts":
            part = _checked(cast("type[Checked]", shape.of))
            schema |= {"type": "array", "maxItems": shape.maximum, "x-kubernetes-list-type": "atomic", "items": part}
            if shape.unique:
                schema |= {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": [shape.unique]}
        case _:
            schema |= _PLAIN.get(shape.form, {"type": "string", "maxLength": TEXT_LENGTH})
    return schema


_PLAIN: Final[dict[str, dict[str, Any]]] = {
    "integer": {"type": "integer", "format": "int64"},
    "boolean": {"type": "boolean"},
    "time": {"type": "string", "format": "date-time"},
    "name": {"type": "string", "pattern": f"^{NAME_PATTERN}$", "maxLength": NAME_MAX},
    "namespace": {"type": "string", "pattern": f"^{LABEL_PATTERN}$", "maxLength": LABEL_MAX},
    "slots": {
        "type": "array",
        "maxItems": SLOTS_MAX,
        "x-kubernetes-list-type": "set",
        "items": {"type": "string", "pattern": f"^{SLOT_PATTERN}$", "maxLength": SLOT_MAX},
    },
    "map": {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}},
}
"""The schemas of the forms that are the same for every field."""

_CONDITIONS: Final[dict[str, Any]] = {
    "type": "array",
    "description": "The conditions of the object, for kubectl wait --for=condition=...",
    "x-kubernetes-list-type": "map",
    "x-kubernetes-list-map-keys": ["type"],
    "items": {
        "type": "object",
        "required": ["type", "status", "reason", "lastTransitionTime"],
        "properties": {
            "type": {"type": "string", "description": "The type of the condition."},
            "status": {
                "type": "string",
                "enum": ["True", "False", "Unknown"],
                "description": "True if the condition holds.",
            },
            "reason": {"type": "string", "description": "The reason, in one CamelCase word."},
            "message": {"type": "string", "description": "The reason, for people."},
            "lastTransitionTime": {
                "type": "string",
                "format": "date-time",
                "description": "Its last change.",
            },
            "observedGeneration": {
                "type": "integer",
                "format": "int64",
                "description": "Its generation.",
            },
        },
    },
}


_UNSEEN: Final = {
    "type": "Ready",
    "status": "Unknown",
    "reason": "Pending",
    "message": "The controller has not read it yet.",
    "lastTransitionTime": "1970-01-01T00:00:00Z",
}
"""The condition of a new object. Without it, tools that wait for health take an object without a status for ready."""


def _phase(phases: object, description: str) -> dict[str, Any]:
    """Return the schema of a phase. `phases` is a `Literal` of its values."""
    return {"type": "string", "enum": list(get_args(phases)), "description": description}


def _simple_field(form: str, description: str) -> dict[str, Any]:
    return {"type": form, **({"format": "int64"} if form == "integer" else {}), "description": description}


_HELD: Final[dict[str, Any]] = {
    "holder": _simple_field("string", "The holder; absent if there is none."),
    "token": _simple_field("integer", "The fencing token of its grant."),
}

_FAILED: Final = {
    "blockedBy": _simple_field("string", "The failed Job or pod without which it, or a key, cannot open.")
}
_DERIVED: Final[dict[Kind, dict[str, Any]]] = {
    Kind.BARRIER: {"progress": _simple_field("string", "Arrivals and expected arrivals, such as 3/5."), **_FAILED},
    Kind.WAITGROUP: _FAILED,
    Kind.SEMAPHORE: {
        "phase": _phase(SemaphorePhase, "Paused in a pause or without permits, Full when all are in use, else Ready."),
        "available": _simple_field("integer", "The number of free permits."),
    },
    Kind.LEASE: {
        "phase": _phase(LeasePhase, "Paused in a pause, Held while it has a holder, else Available."),
        **_HELD,
        "expires": {
            "type": "string",
            "format": "date-time",
            "description": "The earliest expiry of the lease; absent if it never expires.",
        },
    },
    Kind.MUTEX: {
        "phase": _phase(MutexPhase, "Paused in a pause, Locked while it has a holder, else Unlocked."),
        **_HELD,
    },
    Kind.RWMUTEX: {
        "phase": _phase(RWMutexPhase, "Paused in a pause, WriteLocked with a writer, ReadLocked with readers."),
        "writer": _simple_field("string", "The writer; absent if there is none."),
        "readers": _simple_field("integer", "The number of readers."),
    },
    Kind.GATE: {
        "progress": _simple_field("string", "Conditions met of all conditions, such as 2/3."),
        "decidedAt": _simple_field("string", "The time of the verdict, and of its checks.") | {"format": "date-time"},
        "conditionsHash": _simple_field(
            "string", "A hash of the conditions in force. No verdict is restored for others."
        ),
        "installation": _simple_field("string", "The ID of the cluster. No verdict is restored in another."),
    },
    Kind.ONCE: {
        "phase": _phase(OncePhase, "Done once completed, Running while a runner has the lease, else Pending."),
        "executor": _simple_field("string", "The present runner, or the one that completed it; absent without one."),
    },
}
"""The fields that the controller adds to the status of each kind, beside those of the model."""
