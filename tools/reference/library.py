"""The Python API: the signatures and docstrings of all public names."""

import re
from importlib import import_module
from typing import TYPE_CHECKING, Final

import griffe

from konductor_core.models.base import Model, fields_of, shape_of
from konductor_core.values.durations import EXIST_TIMEOUT
from tools.reference.markdown import code, page, table
from tools.surface.library import public_objects

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

__all__ = ["library_page"]

_HEAD: Final = """\
[The library](../library.md) explains how to use these. Import clients and errors from `konductor_core`,
specs and statuses from `konductor_core.models`, and functions from `konductor_core.storage.acl`.
Clients return the other objects. `explain()` and `stuck()` return an object whose `to_dict()` gives
[the JSON of `koncli explain`](../explain.md#json-output).

A `Duration` is text such as `"1h30m"`, a number of seconds or a `timedelta`. `Notify` is a function
that takes a [Progress](#progress).

Each class with I/O has a twin for asyncio, such as `AsyncKonductor` and `AsyncSemaphore`, with the
same arguments. Its methods are awaited, and its blocks are `async with`."""
_EXPLAIN_PACKAGE: Final = "konductor_core.explain."
"""Has the results of `explain()` and `stuck()`. docs/explain.md describes their JSON in place of these classes."""
_WIDTH: Final = 100
_OF_SCHEMAS: Final = ("Column", "Rule", "Shape")
"""Classes with which models describe their CRDs."""
_INTERNAL: Final = {
    "Acquiring": "send throw close",
    "BarrierSpec": "flaw_for_holds",
    "Checked": "warnings",
    "Failure": "short_reason needs_manifest manual_repair logs_command rerun_command sentence",
    "GateSpec": "conditions_hash",
    "GateStatus": "superseded_checks",
    "Hold": "admits",
    "Konductor": "as_pod",
    "LeaseBase": "may_be_replaced may_be_stopped is_ours",
    "LeasesBase": "check_process",
    "MutexStatus": "would_supersede",
    "ObjectRef": "in_run relative_to",
    "Pause": "stored parse in_force",
    "SemaphoreSpec": "warnings of_key",
    "Settings": "holder_is_shared holder_is_default url_from route redis",
    "SlotPause": "line parse_lines",
    "Spec": "of_key",
    "WouldBlock": "retry_hint",
}
"""Members that only Konductor's own programs use. The page leaves them out, because what it shows is public."""
_INTERNAL_CLASSES: Final = ("RedisUrl", "Route")
"""Classes to which only such members lead."""
_DEFAULTS: Final = {"EXIST_TIMEOUT / 1000": str(EXIST_TIMEOUT // 1000)}


def library_page() -> str:
    """Return the page."""
    shown: dict[str, griffe.Object] = {}
    publics = list(public_objects(without=(_EXPLAIN_PACKAGE,)))
    options = publics[0].modules_collection["konductor_core.handles._sync.permits.GuardOptions"]
    for public in (*publics, options):
        bases = public.mro() if isinstance(public, griffe.Class) else []
        for item in (public, *(base for base in bases if base.name != public.name)):
            is_hidden = item.name.startswith(("Async", "_", *_OF_SCHEMAS)) or item.name in _INTERNAL_CLASSES
            if (item.is_class or item.is_function) and not is_hidden:
                shown.setdefault(item.path, item)
    blocks = [_HEAD]
    for title, module in (
        ("Clients", ".client"),
        ("Handles", ".handles"),
        ("Models", ".models"),
        ("Errors", ".errors"),
    ):
        blocks.append(f"## {title}")
        for path in sorted((path for path in shown if module in path), key=lambda path: shown[path].name):
            blocks += _section(shown.pop(path))
    blocks.append("## Results, settings and rights")
    blocks += (block for item in sorted(shown.values(), key=lambda item: item.name) for block in _section(item))
    return page("Python API", "the docstrings in konductor_core", blocks)


def _section(item: griffe.Object) -> Iterator[str]:
    yield f"### {item.name}"
    if isinstance(item, griffe.Function):
        yield from (_signature(item.name, item), _docstring(item))
    if not isinstance(item, griffe.Class):
        return
    yield _docstring(item)
    own = dict(item.members)
    for namesake in (base for base in item.mro() if base.name == item.name):
        own = {**namesake.members, **own}
    for name in _INTERNAL.get(item.name, "").split():
        del own[name]  # fails if the member was renamed, and would thus be shown again
    if bases := [base.name for base in item.mro() if base.name != item.name and not base.name.startswith("_")]:
        yield f"It also has the members of {', '.join(f'[{name}](#{name.lower()})' for name in bases)}."
    if item.name.endswith(("Konductor", "Spec")) and isinstance(init := own.get("__init__"), griffe.Function):
        yield _signature(item.name, init)
    members = [member for name, member in own.items() if name[0] != "_" and isinstance(member, griffe.Object)]
    members = [member for member in members if not _describes_schema(member)]
    # A subclass may declare an attribute again. Its base's section describes it, unless the subclass says more.
    inherited = {row for base in item.mro() if base.name in bases for row in _attributes(base, base.members.values())}
    rows = [row for row in _attributes(item, members) if row not in inherited]
    yield table(("Attribute", "Type", "Description"), rows)
    for method in (member for member in members if isinstance(member, griffe.Function)):
        yield from (_signature(f"{item.name}.{method.name}", method), _docstring(method))


def _attributes(item: griffe.Class, members: Iterable[griffe.Object | griffe.Alias]) -> list[tuple[str, str, str]]:
    """Return the name, the type and the description of each member that is an attribute."""
    fields = _inherited_descriptions(item) | _field_descriptions(item)
    return [
        (code(member.name), code(_type(member)), _docstring(member) or fields.get(member.name, ""))
        for member in members
        if isinstance(member, griffe.Attribute) and (_type(member) or member.docstring)
    ]


def _type(attribute: griffe.Attribute) -> str:
    """Return the annotation, or the value of a class's constant such as an error's `exit_code`."""
    is_constant = "class-attribute" in attribute.labels and isinstance(attribute.value, str)
    return str(attribute.annotation or (f"= {attribute.value}" if is_constant else ""))


def _describes_schema(member: griffe.Object) -> bool:
    """Return whether the member is a constant with which a model describes its CRD."""
    return ".models." in member.path and member.name in {"about", "columns", "ignored", "rules"}


def _inherited_descriptions(item: griffe.Class) -> dict[str, str]:
    """Return the docstrings of the attributes of the base classes. The nearest base wins."""
    descriptions = {}
    for base in reversed(item.mro()):
        for name, member in base.members.items():
            if isinstance(member, griffe.Attribute) and member.docstring:
                descriptions[name] = _docstring(member)
    return descriptions


def _field_descriptions(item: griffe.Class) -> dict[str, str]:
    """Return what the fields of a model say of themselves."""
    model = getattr(import_module(item.module.path), item.name, None)
    is_model = isinstance(model, type) and issubclass(model, Model) and hasattr(model, "__dataclass_fields__")
    return {field.name: shape_of(field).description for field in fields_of(model)} if is_model and model else {}


def _docstring(item: griffe.Object) -> str:
    return item.docstring.value if item.docstring else ""


def _signature(name: str, function: griffe.Function) -> str:
    words: list[str] = []
    for parameter in function.parameters:
        stars = {griffe.ParameterKind.var_positional: "*", griffe.ParameterKind.var_keyword: "**"}
        if parameter.kind is griffe.ParameterKind.keyword_only and not any(word[0] == "*" for word in words):
            words.append("*")
        if parameter.name not in {"self", "cls"}:
            star = stars.get(parameter.kind or griffe.ParameterKind.keyword_only, "")
            default = (
                ""
                if star or parameter.default is None
                else f" = {_DEFAULTS.get(str(parameter.default), parameter.default)}"
            )
            words.append(f"{star}{parameter.name}: {parameter.annotation}{default}")
    result = "" if function.name == "__init__" else f" -> {function.returns}"
    line = f"{name}({', '.join(words)}){result}"
    if len(line) > _WIDTH:
        line = f"{name}(\n" + "".join(f"    {word},\n" for word in words) + f"){result}"
    return "```python\n" + re.sub(r"cast\('\w+', None\)", "None", line) + "\n```"
