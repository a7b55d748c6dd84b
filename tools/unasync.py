"""Make the drivers, the handles and the ledger for threads from those for asyncio, by replacing words."""

import re
import subprocess
import sys
from pathlib import Path
from typing import Final

__all__ = ["FOLDERS", "sync_modules"]

ROOT: Final = Path(__file__).resolve().parent.parent
FOLDERS: Final = {
    "konductor_core/drivers/_async": "konductor_core/drivers/_sync",
    "konductor_core/handles/_async": "konductor_core/handles/_sync",
    "sidecar/konductor_sidecar/_async": "sidecar/konductor_sidecar/_sync",
}
"""The folder of the sources -> that of the modules made from them."""

WORDS: Final = (
    (r"\b_async\b", "_sync"),
    (r"\.async_(?=lease|limits)", "."),
    (r"drivers\.asyncio_runtime", "drivers.thread_runtime"),
    (r"\bASYNCIO\b", "THREADS"),
    (r"konductor_core\.aio", "konductor_core.client"),
    (r"\bAsync(?=[A-Z])", ""),
    (r"\ban `async (?=with)", "a `"),
    (r"\basync (?=def|with|for)", ""),
    (r"\bawait ", ""),
    (r"\bAwaitable\[T\]", "T"),
    (r"\b__a(?=enter|exit)", "__"),
    (r"\bpush_async_exit\b", "push"),
    (r"\bimport asyncio\b", "import threading"),
    (r"\basyncio\.Event\b", "threading.Event"),
    (r" *@(acquiring|for_calling_task)\n", ""),
)


def sync_modules() -> dict[str, str]:
    """Return path (from the repository's root) -> text of every module for threads."""
    return {
        f"{target}/{path.name}": _formatted(f"{target}/{path.name}", _sync(path.read_text("utf-8"), source, path.name))
        for source, target in FOLDERS.items()
        for path in sorted((ROOT / source).glob("*.py"))
    }


def _sync(text: str, source: str, name: str) -> str:
    for word, replacement in WORDS:
        text = re.sub(word, replacement, text)
    return f"# Made from {source}/{name} by `make generate`: edit that file.\n{text}"


def _formatted(path: str, text: str) -> str:
    """Remove the imports that only asyncio needs, then sort and format as `make lint` wants it."""
    for command in (("check", "--quiet", "--fix-only", "--select", "F401,I001"), ("format", "--quiet")):
        ruff = [sys.executable, "-m", "ruff", *command, "--stdin-filename", path, "-"]
        text = subprocess.run(ruff, cwd=ROOT, input=text, capture_output=True, check=True, text=True).stdout  # noqa: S603
    return text
