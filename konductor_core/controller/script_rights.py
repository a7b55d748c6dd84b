"""The option `--script-rights`: which namespaces may send Lua scripts to Redis.

koncli and the library of the first release send scripts. Later releases call Redis Functions, and need no such right.
"""

from __future__ import annotations

from typing import NamedTuple

from konductor_core.values.names import check_namespace

__all__ = ["ScriptRights"]


class ScriptRights(NamedTuple):
    """The administrator's choice of the namespaces whose Redis user may send scripts."""

    keep: bool = True
    """True if the users that have the right now keep it, and no other user gets it."""
    everywhere: bool = False
    """True if every namespace gets the right."""
    namespaces: frozenset[str] = frozenset()
    """The namespaces that get the right, if the option lists them by name."""

    @classmethod
    def parse(cls, text: str) -> ScriptRights:
        """Parse `keep`, `none`, `all`, or namespaces separated by commas. Raises `InvalidInput`.

        To name a namespace that is called like one of those words, add a comma: `all,`.
        """
        if text in {"keep", "none", "all"}:
            return cls(keep=text == "keep", everywhere=text == "all")
        names = [part.strip() for part in text.split(",") if part.strip()]
        return cls(keep=False, namespaces=frozenset(check_namespace(name, "--script-rights") for name in names))

    def grants(self, namespace: str) -> bool:
        """Return whether a namespace gets the right, regardless of whether its user has it now."""
        return self.everywhere or namespace in self.namespaces
