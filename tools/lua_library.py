"""Build the library of Redis Functions from `lua/`.

`lua/library.lua` lists its files. A line `--@include name` there is replaced by that file, in a block of its own;
`--@prelude name` is replaced without one. In a file, `--@export a, b` offers names to the files below it, and
`--@import names: a, b` takes them from `lib/names.lua`. Both run when the library is loaded, and cost a call nothing.

The durations that functions need are put in front, and the names of reply codes, such as GRANTED, are replaced by the
codes. So `values.durations` and `storage.reply_codes` stay their only sources. A line `--@fields` is replaced by the
names of the models' fields in Redis, which `lua/lib/records.lua` describes.

The library's name has a hash of its code, and its functions' names begin with it. Versions stand side by side in Redis,
and each client calls the functions it was built with.
"""

import base64
import gzip
import hashlib
import re
import textwrap
import zlib
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from konductor_core import models
from konductor_core.models.base import Model, shape_of
from konductor_core.models.storing import DEFAULT_KEY_TTL, stored_fields
from konductor_core.storage.reply_codes import Code
from konductor_core.values import durations

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["FILES", "OPERATIONS", "PACKED", "build", "library_files", "pack", "unpack"]

LUA: Final = Path(__file__).resolve().parent.parent / "lua"
FILES: Final = {
    path.relative_to(LUA).with_suffix("").as_posix(): path.read_text(encoding="utf-8")
    for path in sorted(LUA.rglob("*.lua"))
}
"""The text of each file by its name, like `lib/names`."""
CONTENTS: Final = "library"
OPERATIONS: Final = tuple(name for name in FILES if "/" not in name and name != CONTENTS)
"""The names of the operations, each of which has a file."""
PACKED: Final = "files/functions.lua.gz.b64"
"""The path of the compressed library in the chart."""

_DURATIONS: Final = (
    "BLOCKED_AFTER",
    "CLAIM_WINDOW",
    "DIRTY_TTL",
    "HEARTBEAT",
    "MAX_BYPASS",
    "MEMORY_TTL",
    "PARKED_TTL",
    "PROBE_WINDOW",
    "UNATTENDED_AFTER",
    "WAITER_TTL",
)
_INCLUDE: Final = re.compile(r"^--@(include|prelude) (\S+)\n", re.MULTILINE)
_IMPORT: Final = re.compile(r"^--@import (\w+): (.+)$", re.MULTILINE)
_EXPORT: Final = re.compile(r"^--@export (.+)$", re.MULTILINE)
_CODE: Final = re.compile(rf"\b(?:{'|'.join(Code.__members__)})\b")
_COMMENT: Final = re.compile(r"^ *(?:--.*)?\n", re.MULTILINE)
"""Matches empty lines and comment lines. They are left out, so that a reworded comment does not rename the library."""
_MODULE: Final = '''"""The names in the library of Redis Functions. Written by `make generate`: edit lua/ instead."""

from typing import Final

NAME: Final = "{name}"
OPERATIONS: Final = (
{operations})
'''


def library_files() -> dict[str, str]:
    """Return path (from the repository's root) -> text of the library, its compressed copy and its Python module."""
    name, source = build()
    operations = "".join(f'    "{each}",\n' for each in OPERATIONS)
    return {
        f"deploy/chart/{PACKED}": _repack(source, LUA.parent / "deploy/chart" / PACKED),
        "konductor_core/storage/functions.lua": source,
        "konductor_core/storage/library.py": _MODULE.format(name=name, operations=operations),
    }


def pack(source: str) -> str:
    """Compress the library for its ConfigMap, which `kubectl apply` copies into an annotation of at most 256 KiB."""
    return base64.encodebytes(gzip.compress(source.encode(), mtime=0)).decode()


def unpack(packed: str) -> str:
    """Return the library that `pack` has compressed."""
    return gzip.decompress(base64.b64decode(packed)).decode()


def _repack(source: str, path: Path) -> str:
    """Return the file's text if it has this library, or else compress the library anew.

    Builds of zlib compress the same text to different bytes, so `make verify` would otherwise fail on some machines.
    """
    with suppress(OSError, EOFError, ValueError, zlib.error):  # the file is missing or damaged
        packed = path.read_text(encoding="utf-8")
        if unpack(packed) == source:
            return packed
    return pack(source)


def build(files: Mapping[str, str] = FILES) -> tuple[str, str]:
    """Return the library's name and its text. Raises `ValueError` for a missing file or export."""
    constants = "".join(f"local {name} = {getattr(durations, name)}\n" for name in _DURATIONS)
    exported: dict[tuple[str, str], str] = {}
    code = _INCLUDE.sub(lambda line: _text(files, line[2], exported, is_prelude=line[1] == "prelude"), files[CONTENTS])
    code = code.replace("--@fields\n", _fields())
    code = f"{constants}local lib = {{}}\n{_COMMENT.sub('', code)}"
    code = _CODE.sub(lambda name: f"'{Code[name[0]]}'", code)
    name = f"konductor_{hashlib.sha256(code.encode()).hexdigest()[:10]}"
    return name, f"#!lua name={name}\nlocal LIBRARY = '{name}'\n{code}"


def _fields() -> str:
    """Return the Lua tables `FIELDS` and `IS_NUMBER`."""
    groups: dict[str, list[type[Model]]] = {"holder": [models.Holder], "arrival": [models.Arrival, models.Member]}
    groups |= {"hold": [models.Hold], "competitor": [models.Competitor]}
    for kind, status in models.STATUSES.items():
        mechanism = "permit" if issubclass(status, models.PermitStatus) else kind.key
        groups.setdefault(f"{mechanism}_spec", []).append(models.SPECS[kind])
        groups.setdefault(f"{mechanism}_state", []).append(status)
    lists, numbers = [], set()
    for group, members in groups.items():
        names = {DEFAULT_KEY_TTL} if group.endswith("_spec") else set()
        for model in members:
            names.update(getattr(model, "_derived", ()))
            for name, stored in stored_fields(model).items():
                if not stored.is_written:
                    continue
                names.add(name)
                if shape_of(stored.field).form in {"integer", "duration", "time"}:
                    numbers.add(name)
        lists.append(f"{group} = {{{', '.join(map(repr, sorted(names)))}}},\n")
    flags = ", ".join(f"[{name!r}] = true" for name in sorted(numbers))
    return f"local FIELDS = {{\n{''.join(lists)}}}\n{_filled(f'local IS_NUMBER = {{{flags}}}')}\n"


def _text(files: Mapping[str, str], name: str, exported: dict[tuple[str, str], str], *, is_prelude: bool) -> str:
    """Return the code of one file, and add its exports to `exported`: module and name -> place in `lib`."""
    if name not in files:
        raise ValueError(f"lua/{name}.lua is missing")
    if is_prelude:
        return files[name]

    def imported(line: re.Match[str]) -> str:
        module, names = line[1], line[2].split(", ")
        if missing := [each for each in names if (module, each) not in exported]:
            raise ValueError(f"lua/{name}.lua imports {missing[0]}, which no lib/{module} above it exports")
        return _filled(f"local {line[2]} = {', '.join(exported[module, each] for each in names)}")

    code, module = _IMPORT.sub(imported, files[name]), name.removeprefix("lib/")
    for export in [each for line in _EXPORT.findall(code) for each in line.split(", ")]:
        exported[module, export] = f"lib[{len(exported) + 1}]"
        code += f"{exported[module, export]} = {export}\n"
    return f"do\n{code}end\n"


def _filled(line: str) -> str:
    return textwrap.fill(line, 110, subsequent_indent="  ")
