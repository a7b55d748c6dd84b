"""Finds a context of kubeconfig and its namespace, as kubectl does."""

import os
from typing import TYPE_CHECKING, Any, NamedTuple

from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["Context", "find_context"]


class Context(NamedTuple):
    """A context of kubeconfig, and the namespace that it sets, if any."""

    name: str
    namespace: str | None


def find_context(env: Mapping[str, str], name: str | None = None) -> Context | None:
    """Return kubeconfig's context of this name, by default the current one; None if there is none.

    Reads the files of `$KUBECONFIG`, else `~/.kube/config`. As in kubectl, the first file that sets a value counts.
    Raises `InvalidInput` for a file that is no kubeconfig: to ignore it would choose another namespace.
    """
    current: str | None = None
    namespaces: dict[str, str | None] = {}
    for path in _paths(env):
        try:
            with open(path, "rb") as file:  # noqa: PTH123 - pathlib is slow to import
                data = file.read()
        except OSError:
            continue
        file_current, file_namespaces = _read(data, path)
        current = current or file_current
        namespaces = file_namespaces | namespaces
    chosen = name or current
    return Context(chosen, namespaces[chosen]) if chosen in namespaces else None


def _paths(env: Mapping[str, str]) -> list[str]:
    if path_list := env.get("KUBECONFIG"):
        return [path for path in path_list.split(os.pathsep) if path]
    home = env.get("HOME")
    return [os.path.join(home, ".kube", "config")] if home else []  # noqa: PTH118 - pathlib is slow to import


def _read(data: bytes, path: str) -> tuple[str | None, dict[str, str | None]]:
    """Return the name of the current context, and the namespace of each context by its name."""
    import yaml

    try:
        document = next(yaml.load_all(data, getattr(yaml, "CSafeLoader", yaml.SafeLoader)), None) or {}
        contexts = document.get("contexts") or ()
        namespaces = {
            _text(context, "name") or "": _text(context.get("context") or {}, "namespace") for context in contexts
        }
        return _text(document, "current-context"), namespaces
    except (yaml.YAMLError, AttributeError, TypeError, ValueError) as error:
        mark = getattr(error, "problem_mark", None)  # only the position: the error's text could show a token
        place = f"{path}:{mark.line + 1}" if mark else path
        raise InvalidInput(f"{place} is no valid kubeconfig", hint="kubectl config view says what is wrong") from None


def _text(mapping: Mapping[str, Any], name: str) -> str | None:
    value = mapping.get(name)
    return None if value in (None, "") else str(value)
