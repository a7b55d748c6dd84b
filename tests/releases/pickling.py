"""A program that runs on the code of a release, and prints a pickle of each class that its client can return.

The search begins at `Konductor`, and follows the annotations of public methods and of fields. Each field of a pickled
result has its own name as its value, so a value that is loaded into another field shows.
"""

import ast
import dataclasses
import enum
import importlib
import inspect
import pickle
import re
import sys
from functools import cache

from konductor_core import Konductor


@cache
def names_in(module_name):
    """Return the names of a module, with those that it imports only for type checkers."""
    module = sys.modules[module_name]
    names = dict(vars(module))
    for node in ast.walk(ast.parse(inspect.getsource(module))):
        if isinstance(node, ast.ImportFrom) and node.module.startswith("konductor_core"):
            for alias in node.names:
                imported = getattr(importlib.import_module(node.module), alias.name, None)
                names.setdefault(alias.asname or alias.name, imported)
    return names


def field_names(cls):
    if dataclasses.is_dataclass(cls):
        return [field.name for field in dataclasses.fields(cls)]
    return list(getattr(cls, "_fields", ()))


def annotations_of(cls, base):
    """Return the annotations in `base` that name what a user can get from an instance of `cls`."""
    if fields := field_names(cls):
        return [annotation for name, annotation in inspect.get_annotations(base).items() if name in fields]
    members = [getattr(member, "fget", member) for name, member in vars(base).items() if not name.startswith("_")]
    return [inspect.get_annotations(member).get("return") for member in members if inspect.isfunction(member)]


def collect(cls, classes):
    """Add a class of Konductor to `classes`, and all that it leads to."""
    if not isinstance(cls, type) or not cls.__module__.startswith("konductor_core") or cls in classes:
        return
    classes.append(cls)
    for base in cls.__mro__:
        if base.__module__.startswith("konductor_core"):
            names = names_in(base.__module__)
            for word in re.findall(r"\w+", str(annotations_of(cls, base))):
                collect(names.get(word), classes)


def example_of(cls):
    if issubclass(cls, enum.Enum):
        return list(cls)
    if issubclass(cls, tuple):
        return tuple.__new__(cls, cls._fields)
    example = object.__new__(cls)
    for name in field_names(cls):
        object.__setattr__(example, name, name)
    if cls.__name__ == "Explanation" and "remedies" in field_names(cls):  # 0.1.0 has them in place of `causes`
        object.__setattr__(example, "remedies", (example_of(names_in(cls.__module__)["Remedy"]),))
    return example


if __name__ == "__main__":
    classes = []
    collect(Konductor, classes)
    results = [cls for cls in classes if field_names(cls) or issubclass(cls, enum.Enum)]
    pickles = [(cls.__name__, field_names(cls), pickle.dumps(example_of(cls))) for cls in results]
    sys.stdout.buffer.write(pickle.dumps(pickles))
