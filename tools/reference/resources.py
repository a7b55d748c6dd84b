"""The fields of the custom resources: as a page, and as JSON schemas for editors and kubeconform."""

import json
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from konductor_core.models.crd_schema import crds
from konductor_core.values.identity import API_VERSION, GROUP, VERSION, Kind
from tools.reference.markdown import code, page, table

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["SCHEMAS", "json_schemas", "resources_page"]

SCHEMAS: Final = f"deploy/schemas/{GROUP}"
_HEAD: Final = f"""All kinds have `apiVersion: {API_VERSION}`. `kubectl explain semaphore.spec` shows the same texts.

`deploy/schemas` has a JSON schema of each kind. Editors with the YAML language server take it from
a first line in the manifest, and kubeconform from an option:

```
# yaml-language-server: $schema={SCHEMAS}/semaphore_{VERSION}.json
```

```sh
kubeconform -schema-location default \\
  -schema-location 'deploy/schemas/{{{{.Group}}}}/{{{{.ResourceKind}}}}_{{{{.ResourceAPIVersion}}}}.json' manifests/
```

The schemas check names, types and syntax. The cluster and [`koncli check`](../check.md) also check
the ranges of durations, and combinations of fields.

A duration is a string such as `30s`, `1h30m` or `"0"`. Its largest unit is `h`.
A status repeats the spec that is in force, and adds the fields below."""
_DESCRIBED_ELSEWHERE: Final = ("conditions", "keys")
"""Lists of a status whose items have the fields of Kubernetes' conditions, or of the status itself."""

Schema = dict[str, Any]


def _schemas() -> dict[Kind, Schema]:
    return {kind: crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"] for kind, crd in crds().items()}


class Field(NamedTuple):
    """A field of a spec or status, as the rows of a table: its own, and those of its items."""

    part: str
    name: str
    rows: tuple[tuple[str, str, str, str], ...]


def resources_page() -> str:
    """Return the page. A field that several kinds have in the same form is described once, after the kinds."""
    schemas = _schemas()
    kinds_of: dict[Field, list[Kind]] = {}
    for kind, schema in schemas.items():
        for field in _top_fields(schema):
            kinds_of.setdefault(field, []).append(kind)
    groups: dict[tuple[Kind, ...], list[Field]] = {}
    for field, owners in kinds_of.items():
        groups.setdefault(tuple(owners), []).append(field)
    shared = sorted((kinds for kinds in groups if len(kinds) > 1), key=len, reverse=True)

    blocks = [_HEAD]
    for kind, schema in schemas.items():
        blocks += [f"## {kind}", f"{schema['description']} See [{kind}](../{kind.key}.md)."]
        blocks += _tables(groups.get((kind,), []))
        links = [_link(kinds, groups[kinds]) for kinds in shared if kind in kinds]
        blocks += [f"{kind} also has these shared fields:", "\n".join(links)]
    blocks.append("## Shared fields")
    for kinds in shared:
        blocks += [f"### {_title(kinds)}", *_tables(groups[kinds])]
    return page("Custom resources", "the models in konductor_core/models", blocks)


def _top_fields(schema: Schema) -> Iterator[Field]:
    spec, status = schema["properties"]["spec"], schema["properties"]["status"]
    for name in spec["properties"]:
        yield Field("spec", name, tuple(_rows(spec, name, "spec")))
    for name in status["properties"]:
        if name not in spec["properties"]:
            yield Field("status", name, tuple(_rows(status, name, "status")))


def _rows(parent: Schema, name: str, path: str) -> Iterator[tuple[str, str, str, str]]:
    field = parent["properties"][name]
    default = code(json.dumps(field["default"]).strip('"')) if "default" in field else ""
    default = "required" if name in parent.get("required", ()) else default
    yield code(f"{path}.{name}"), _type(field), default, field["description"]
    if not (path == "status" and name in _DESCRIBED_ELSEWHERE):
        items = field.get("items", {})
        for inner in items.get("properties", {}):
            yield from _rows(items, inner, f"{path}.{name}[]")


def _tables(fields: list[Field]) -> list[str]:
    spec = [row for field in fields if field.part == "spec" for row in field.rows]
    status = [row[:2] + row[3:] for field in fields if field.part == "status" for row in field.rows]
    return [table(("Field", "Type", "Default", "Description"), spec), table(("Field", "Type", "Description"), status)]


def _title(kinds: tuple[Kind, ...]) -> str:
    if len(kinds) == len(Kind):
        return "All kinds"
    return f"{', '.join(kinds[:-1])} and {kinds[-1]}"


def _link(kinds: tuple[Kind, ...], fields: list[Field]) -> str:
    """Return a list item that names shared fields, and leads to their section."""
    anchor = _title(kinds).lower().replace(",", "").replace(" ", "-")
    names = ", ".join(code(f"{field.part}.{field.name}") for field in fields)
    return f"- [{_title(kinds)}](#{anchor}): {names}"


def _type(field: Schema) -> str:
    if "enum" in field:
        return ", ".join(map(code, field["enum"]))
    if "|ms|" in field.get("pattern", ""):
        return "duration"
    if "maximum" in field:
        return f"{field['minimum']} to {field['maximum']}"
    if "maxItems" in field:
        return f"list of up to {field['maxItems']}"
    return {"array": "list", "date-time": "time"}.get(str(field.get("format", field["type"])), str(field["type"]))


def json_schemas() -> dict[str, str]:
    """Return path in the repository -> text of the schema of each kind, named as kubeconform looks for it."""
    files = {}
    for kind, schema in _schemas().items():
        properties = {
            "apiVersion": {"enum": [API_VERSION]},
            "kind": {"enum": [str(kind)]},
            "metadata": {"type": "object"},
            "spec": _field(schema, "spec"),
            "status": {"type": "object"},
        }
        document = {
            "$schema": "http://json-schema.org/draft-07/schema#",
            "description": schema["description"],
            "type": "object",
            "required": ["apiVersion", "kind", "metadata", *schema.get("required", ())],
            "properties": properties,
            "additionalProperties": False,
        }
        files[f"{SCHEMAS}/{kind.key}_{VERSION}.json"] = json.dumps(document, indent=2) + "\n"
    return files


def _field(parent: Schema, name: str) -> Schema:
    """Return the schema of a field. An optional one may be null, which the API server drops."""
    field = _strict(parent["properties"][name])
    if name not in parent.get("required", ()):
        field |= {"type": [field["type"], "null"]} | ({"enum": [*field["enum"], None]} if "enum" in field else {})
    return field


def _strict(schema: Schema) -> Schema:
    """Return a part of a CRD without Kubernetes' extensions. It refuses unknown fields, as kubectl does."""
    plain = {name: value for name, value in schema.items() if not name.startswith("x-") and name != "format"}
    if "properties" in plain:
        fields = {name: _field(schema, name) for name in plain["properties"]}
        plain |= {"properties": fields, "additionalProperties": False}
    if "items" in plain:
        plain["items"] = _strict(plain["items"])
    return plain | ({"uniqueItems": True} if schema.get("x-kubernetes-list-type") == "set" else {})
