"""Copy the files that README and task pages show to examples/, so that a page is the only source of its manifests."""

import re
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["example_files"]

_FOLDERS: Final = {
    "chain-cronjobs": "nightly-pipeline",
    "elect-a-leader": "leader-election",
    "hand-out-test-databases": "test-databases",
    "limit-concurrent-jobs": "batch-processing",
    "lock-an-environment": "staging-releases",
    "migrate-once": "database-migrations",
    "queue-gpu-jobs": "gpu-jobs",
    "rate-limit": "vendor-quota",
    "require-approval": "gated-deployment",
    "separate-readers-and-writers": "shared-index",
    "share-across-namespaces": "shared-warehouse",
    "wait-for-dynamic-tasks": "map-reduce",
}
"""The folders whose names were released, by page. Any other folder has the name of its page."""

_FILE: Final = re.compile(r'^```\w+ title="([^"]+)"\n(.*?)^```$', re.MULTILINE | re.DOTALL)
_INDEX: Final = """\
<!-- Made by `make generate` from docs/tasks. Do not edit. -->

# Examples

[`etl-pipeline`](etl-pipeline) has ten Jobs in three stages, with their programs. `make demo` runs it
on your machine. `quickstart` has the [example of the README](../README.md#example).

Each other folder of `examples/` has the files of one task page. To follow a page without copying
its files, run the page's commands in that folder.

Most folders also run without a cluster, as in `koncli local run examples/fan-in`. The exceptions are
`gated-deployment` and `map-reduce`, which need the commands of their pages, and the two folders that
are for Helm.

| Folder | Page |
|---|---|
"""


def example_files(pages: Mapping[str, str]) -> dict[str, str]:
    """Return path -> text of the examples and their index, given path -> text of the manual's pages."""
    files: dict[str, str] = {}
    rows = []
    for path, page in pages.items():
        if path == "README.md":
            files |= _files_of(path, page, "quickstart")
        if not path.startswith("docs/tasks/"):
            continue
        name = PurePosixPath(path).stem
        folder = _FOLDERS.get(name, name)
        title = re.findall(r"^# (.*)", page, re.MULTILINE)[0]
        rows.append(f"| `{folder}` | [{title}](../{path}) |\n")
        files |= _files_of(path, page, folder)
    return {**files, "examples/README.md": _INDEX + "".join(sorted(rows))}


def _files_of(path: str, page: str, folder: str) -> dict[str, str]:
    head = f"# Made by `make generate` from {path}.\n"
    return {f"examples/{folder}/{file}": head + text for file, text in _FILE.findall(page)}
