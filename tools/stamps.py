"""Copy the version, the project's address and the images' registry to where else they are named.

Version and address come from pyproject.toml, the registry from the chart's values. The version is also in the library,
in the chart, and in the images that pages name. The address is also in the chart, the registry in the webhook and in
pages. `make generate` writes them, so `make verify` finds a version that was forgotten.
"""

import re
import tomllib
from pathlib import Path
from typing import Final

__all__ = ["REGISTRY", "VERSION", "stamped"]

ROOT: Final = Path(__file__).resolve().parent.parent
_PROJECT: Final = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
VERSION: Final[str] = _PROJECT["version"]

_CHART: Final = "deploy/chart/Chart.yaml"
_WEBHOOK: Final = "webhook/konductor_webhook/injection/containers.py"
_FILES: Final = (
    _CHART,
    _WEBHOOK,
    "konductor_core/__init__.py",
    "README.md",
    "docs/**/*.md",
    "examples/**/*.md",
    "examples/**/*.yaml",
)
_VERSION: Final = re.compile(
    r"""(^__version__\ =\ "|^(?:appV|v)ersion:\ |\b(?:konductor|koncli)[a-z-]*:)  # the code, the chart, an image
        \d+\.\d+\.\d+\b""",
    re.MULTILINE | re.VERBOSE,
)
_ADDRESS: Final = re.compile(r"^(?:home|sources): .*\n", re.MULTILINE)
REGISTRY: Final[str] = re.findall(
    r"^  registry: (.*)$", (ROOT / "deploy/chart/values.yaml").read_text(encoding="utf-8"), re.MULTILINE
)[0]


def stamped() -> dict[str, str]:
    """Return path (from the repository's root) -> text of the files that name the version, brought up to date."""
    found = [path for pattern in _FILES for path in sorted(ROOT.glob(pattern))]
    texts = {path.relative_to(ROOT).as_posix(): path.read_text(encoding="utf-8") for path in found}
    before = re.findall(r'^REGISTRY: Final = "(.*)"$', texts[_WEBHOOK], re.MULTILINE)[0]
    texts = {name: _VERSION.sub(rf"\g<1>{VERSION}", text) for name, text in texts.items()}
    texts = {name: text.replace(before, REGISTRY) for name, text in texts.items()}
    if address := _PROJECT.get("urls", {}).get("Repository"):
        texts[_CHART] = _ADDRESS.sub("", texts[_CHART]) + f"home: {address}\nsources: [{address}]\n"
    return texts
