"""Spares `koncli` and `konductor-sidecar` the imports that they never use. Most of their run time is imports.

Only the entry points of those programs call this module. It changes the whole process, so the library must not.
"""

import sys

_LIBRARIES = ("click", "redis")
_UNUSED_MODULES = ("click.termui", "redis.auth", "redis.cache", "redis.commands", "redis.himport", "redis.typing")
"""Modules that those libraries import for features which no renewal or release uses, such as prompts and caching."""


def defer_imports() -> None:
    """From now on, defer the imports that a holder of a lock never needs. Does nothing before Python 3.15.

    Deferred are the imports of the standard library's modules, and those by which click and redis-py load the standard
    library, `_UNUSED_MODULES`, or the names that their packages re-export.

    A process that holds a lock must not depend on a later import: it may then lack descriptors or memory, or `uvx` may
    have deleted its files. So all other imports happen at once.
    """
    if sys.version_info >= (3, 15):
        sys.set_lazy_imports_filter(_is_lazy)
        sys.set_lazy_imports("all")


def _is_lazy(importer: str | None, imported: str, _names: tuple[str, ...] | None) -> bool:
    """Return whether the module `importer` may defer its import of the module `imported`."""
    if importer is None:  # code that `exec` runs, such as a Jinja template
        return False
    if _is_standard(importer):
        return True
    module = sys.modules.get(importer)
    if importer.partition(".")[0] in _LIBRARIES:
        # A package only offers the names of its modules, and `import redis` would load nearly all of them.
        is_package = hasattr(module, "__path__")
        return is_package or _is_standard(imported) or imported.startswith(_UNUSED_MODULES)
    # Python also asks about the imports that a module lists as lazy, and False would make those eager.
    return imported in getattr(module, "__lazy_modules__", ())


def _is_standard(module: str) -> bool:
    return module.partition(".")[0] in sys.stdlib_module_names
