"""Write the files that are made from the code: `make generate`. With --check, say which are out of date instead.

    docs/cli.md    every command of koncli, its arguments and options
    docs/annotations.md    every annotation, from where it is declared
    docs/reference/, deploy/schemas/    the Python API, resources, values, variables and metrics; see tools/reference/
    examples/      the files that the task pages show; only etl-pipeline is written by hand
    konductor_core/storage/functions.lua    the library of Redis Functions
    deploy/chart/files/functions.lua.gz.b64    its compressed copy, for the chart and kustomize
    konductor_core/storage/library.py    its name and operations
    konductor_core/check/koncli_options.py    what `koncli check` must know to read a call of koncli
    …/_sync/       the drivers, the handles and the keeper's leases for threads; see tools/unasync.py
    deploy/        custom resource definitions, and all manifests for kubectl apply -k; see tools/deploy.py
    tests/releases/surface.txt    the entries of the public surface; see tools/surface/

A generated file is never edited by hand. In the folders of `OWNED` there are no others. Of a few more files, only the
project's version and address are written; see tools/stamps.py.
"""

import argparse
import sys
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parent.parent
OWNED: Final = (
    "deploy/base",
    "deploy/crds",
    "deploy/schemas/konductor.io",
    "docs/reference",
    "deploy/chart/files/crds",
    "konductor_core/drivers/_sync",
    "konductor_core/handles/_sync",
    "sidecar/konductor_sidecar/_sync",
)


def code() -> dict[str, str]:
    """Return path (from the repository's root) -> text of the generated code."""
    from tools.lua_library import library_files
    from tools.unasync import sync_modules

    return {**library_files(), **sync_modules()}


def rendered() -> dict[str, str]:
    """Return the same for every generated or stamped file. This runs the generated code, which must be up to date."""
    from tools.stamps import stamped

    pages = stamped()
    return {**pages, **generated(pages)}


def generated(pages: dict[str, str]) -> dict[str, str]:
    """Return the same without the `pages` and other files that only get a stamp."""
    from koncli.root import root
    from tools import koncli_options
    from tools.annotation_reference import annotation_reference
    from tools.cli_reference import reference
    from tools.deploy import manifests
    from tools.examples import example_files
    from tools.reference.installation import values_page, variables_page
    from tools.reference.library import library_page
    from tools.reference.metrics import metrics_page
    from tools.reference.resources import json_schemas, resources_page
    from tools.surface import cluster, entries, library, outputs, programs

    surface = {entry for part in (cluster, library, outputs, programs) for entry in part.entries()}
    return {
        **example_files(pages),
        entries.FILE: entries.as_text(surface),
        koncli_options.FILE: koncli_options.options_module(root),
        "docs/cli.md": reference(root, "koncli"),
        "docs/annotations.md": annotation_reference(),
        "docs/reference/chart-values.md": values_page(),
        "docs/reference/metrics.md": metrics_page(),
        "docs/reference/python.md": library_page(),
        "docs/reference/resources.md": resources_page(),
        "docs/reference/variables.md": variables_page(),
        **json_schemas(),
        **manifests(),
        **code(),
    }


def main() -> int:
    """Write, or compare; returns the exit code."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--check", action="store_true", help="write nothing; fail if a file differs")
    check = parser.parse_args().check
    texts = code()
    if check and (stale := [name for name, text in texts.items() if _read(name) != text]):
        return _out_of_date(stale)
    _write(texts)
    texts = rendered()
    stale = [name for name, text in texts.items() if _read(name) != text]
    left_over = [name for name in _owned() if name not in texts]
    if check and (wrong := stale + left_over):
        return _out_of_date(wrong)
    _write(texts)
    for name in left_over:
        (ROOT / name).unlink()
        print(f"removed {name}")
    return 0


def _out_of_date(names: list[str]) -> int:
    print(f"out of date: {', '.join(names)}; run make generate and commit the result", file=sys.stderr)
    return 1


def _write(texts: dict[str, str]) -> None:
    for name, text in texts.items():
        if _read(name) != text:
            (ROOT / name).parent.mkdir(parents=True, exist_ok=True)
            (ROOT / name).write_text(text, encoding="utf-8")
            print(f"wrote {name}")


def _read(name: str) -> str | None:
    path = ROOT / name
    return path.read_text(encoding="utf-8") if path.is_file() else None


def _owned() -> list[str]:
    return [path.relative_to(ROOT).as_posix() for folder in OWNED for path in (ROOT / folder).glob("*.*")]


if __name__ == "__main__":
    sys.exit(main())
