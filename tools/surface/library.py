"""Entries of the Python library: names, attributes and parameters, also of the classes that its methods return.

A parameter is `name`, `0:name` if it may be given by position, and ends with `!` if it has no default.
"""

from functools import cache
from typing import TYPE_CHECKING, Final, cast

import griffe

import konductor_core
from tools.surface.entries import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tools.surface.entries import Entry

__all__ = ["entries", "public_objects"]

MODULES: Final = ("konductor_core", "konductor_core.models", "konductor_core.storage.acl")
"""Modules whose `__all__` is public."""
_PROTOCOLS: Final = {f"__{name}__" for name in ("aenter", "await", "call", "enter", "getitem", "iter", "len")}
_BY_POSITION: Final = {griffe.ParameterKind.positional_only, griffe.ParameterKind.positional_or_keyword}


@cache
def _package() -> griffe.Module:
    package = griffe.load("konductor_core", search_paths=[ROOT], resolve_aliases=True, resolve_external=False)
    return cast("griffe.Module", package)


def public_objects(*, without: tuple[str, ...] = ()) -> Iterator[griffe.Object]:
    """Yield what the public modules export, and the classes that their methods return, read from the source.

    `without` has prefixes of paths. Objects with such a path are left out, and so are those that only they lead to.
    """
    package = _package()
    roots = [package["handles.async_lease.Acquiring"]]  # a decorator returns it
    for module in (package.modules_collection[path] for path in MODULES):
        roots += [module[name] for name in module.exports]
    seen = set()
    while roots:
        found = roots.pop()
        found = found.final_target if found.is_alias else found
        if found.path not in seen and not found.path.startswith(without):
            seen.add(found.path)
            roots += [package.modules_collection[path] for path in _returned(found)] if found.is_class else []
            yield found


def entries() -> Iterator[Entry]:
    """Yield the entries. The source also shows attributes that `__init__` sets."""
    for path in MODULES:
        yield from ((f"python {path}", str(name)) for name in _package().modules_collection[path].exports)
    for found in public_objects():
        if found.is_function:
            yield from _parameters(found.name, found)
        elif isinstance(found, griffe.Class):
            yield from _members(found)
    for name in konductor_core.__all__:
        error = getattr(konductor_core, name)
        if isinstance(error, type) and issubclass(error, konductor_core.KonductorError):
            bases = [base.__name__ for base in error.__mro__ if base.__module__ == error.__module__][1:]
            yield from ((f"error {name}", item) for item in (f"exit={error.exit_code}", f"code={error.code}", *bases))


def _public(found: griffe.Class) -> dict[str, griffe.Object | griffe.Alias]:
    return {name: each for name, each in found.all_members.items() if name in _PROTOCOLS or name[0] != "_"}


def _members(found: griffe.Class) -> Iterator[Entry]:
    for name, member in _public(found).items():
        yield f"python {found.name}", name
        if member.is_function:
            yield from _parameters(f"{found.name}.{name}", member)
    # Users create clients, specs and errors. Konductor creates the rest.
    if found.name.endswith(("Konductor", "Spec", "Condition", "Error")) and "__init__" in found.all_members:
        yield from _parameters(found.name, found.all_members["__init__"])


def _parameters(name: str, member: griffe.Object | griffe.Alias) -> Iterator[Entry]:
    function = member.final_target if isinstance(member, griffe.Alias) else member
    if not isinstance(function, griffe.Function):
        return
    for place, each in enumerate(each for each in function.parameters if each.name not in {"self", "cls"}):
        if each.kind is griffe.ParameterKind.var_keyword:
            for path in _names(each.annotation):  # of `Unpack[Options]`
                yield from ((f"python {name}()", option) for option in function.modules_collection[path].attributes)
            continue
        yield f"python {name}()", each.name + "!" * each.required
        if each.kind in _BY_POSITION:
            yield f"python {name}()", f"{place}:{each.name}"


def _returned(owner: griffe.Class) -> Iterator[str]:
    """Yield the paths of Konductor's own names in the types of a class's attributes and results."""
    for member in _public(owner).values():
        found = member.final_target if isinstance(member, griffe.Alias) else member
        yield from _names(getattr(found, "annotation", None))


def _names(annotation: object) -> Iterator[str]:
    for part in annotation.iterate(flat=True) if isinstance(annotation, griffe.Expr) else ():
        if not isinstance(part, griffe.ExprName) or part.is_type_parameter:
            continue
        if part.canonical_path.startswith("konductor_core."):
            yield part.canonical_path
