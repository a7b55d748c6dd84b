"""The comments that begin with "The fields of" list exactly the fields that the Lua uses.

A table is recognised by the name of its variable. Permits and latches share code, so their objects count as one table.
"""

import re

import pytest

from tools.lua_library import FILES

TEXT = "\n".join(FILES.values())
CODE = re.sub(r"""--.*|'[^'\n]*'|"[^"\n]*["]""", "", TEXT)
"""The Lua without its comments and strings."""

CONSTRUCTORS = {"object": "object", "request": "request|NUMBER_OPTIONS|TEXT_OPTIONS", "item": "item", "hold": "hold"}
"""The variables whose constructors name fields of each table. Options are copied into a request by their names."""


def described_fields(table: str) -> set[str]:
    comments = re.findall(rf"^-- The fields of `{table}`.*\n((?:--(?! The fields of).*\n)+)", TEXT, re.MULTILINE)
    return set(re.findall(r"^--   (\w+) +\S", "".join(comments), re.MULTILINE))


def used_fields(table: str) -> set[str]:
    fields = set(re.findall(rf"\b{table}\.(\w+)", CODE))
    for body in re.findall(rf"local (?:{CONSTRUCTORS[table]}) = \{{(.*?)\}}\n", CODE, re.DOTALL):
        without_inner_tables = re.sub(r"\{.*?\}", "", body)
        fields.update(re.findall(r"(\w+) = ", without_inner_tables))
    return fields


@pytest.mark.parametrize("table", CONSTRUCTORS)
def test_the_described_fields_are_the_used_fields(table: str) -> None:
    described, used = described_fields(table), used_fields(table)
    assert used
    assert not used - described, f"describe these fields where `{table}` is made: {sorted(used - described)}"
    assert not described - used, f"`{table}` no longer has these fields: {sorted(described - used)}"
