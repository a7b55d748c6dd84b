"""Run luacheck over the library of Redis Functions: `make lint`.

A file of `lua/` alone has names that others define, so luacheck gets the whole library. Line numbers are those of the
text that it prints the path of.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tools.lua_library import build

OPTIONS = ["--std", "lua51", "--read-globals", "redis", "--no-max-line-length", "--quiet", "--no-color"]
MAX_COMPLEXITY = 15
"""The highest cyclomatic complexity of a function. luacheck counts each `and` and `or` as a branch too."""


def main() -> int:
    """Return luacheck's exit code, or 0 with a note where it is not installed; with CI=true that is a failure."""
    luacheck = shutil.which("luacheck")
    if luacheck is None:
        print("luacheck is not installed: the Lua functions were not linted")
        return int(os.environ.get("CI", "").lower() == "true")
    path = Path(tempfile.gettempdir()) / "konductor.lua"
    _, source = build()
    path.write_text("--" + source, encoding="utf-8")  # luacheck does not know the first line
    command = [luacheck, str(path), *OPTIONS, "--max-cyclomatic-complexity", str(MAX_COMPLEXITY)]
    return subprocess.run(command, check=False).returncode  # noqa: S603 - its own arguments


if __name__ == "__main__":
    sys.exit(main())
