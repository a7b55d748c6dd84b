"""The manual's health check for Argo CD."""

from typing import Any

import lupa.lua51
import yaml

from tests.docs.blocks import blocks

PAGE = "docs/recipes/argo-cd.md"
CONFIG_MAP, *MANIFESTS = (
    document for block in blocks(PAGE) if block.language == "yaml" for document in yaml.safe_load_all(block.text)
)
CHECK = yaml.safe_load(CONFIG_MAP["data"]["resource.customizations"])["konductor.io/*"]["health.lua"]


def health(resource: dict[str, Any] | None) -> str:
    """Return the health that Argo CD would show. By default it gives checks no library but the basic functions."""
    assert resource
    lua = lupa.lua51.LuaRuntime(unpack_returned_tuples=True)
    lua.execute("string, table, math, io, os, debug, package, require = nil")
    lua.globals().obj = lua.table_from(resource, recursive=True)
    return str(lua.execute(CHECK)["status"])
