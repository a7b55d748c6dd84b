"""The style, the script and the icon of all pages. They are inlined, so that a browser can show a page at once."""

from base64 import b64encode
from hashlib import sha256
from pathlib import Path
from typing import Final
from urllib.parse import quote

from markupsafe import Markup

__all__ = ["ICON", "SCRIPT", "STYLE", "source_of"]

_STATIC: Final = Path(__file__).parent / "static"

STYLE: Final = Markup((_STATIC / "ui.css").read_text(encoding="utf-8"))  # noqa: S704 - our own file
SCRIPT: Final = Markup((_STATIC / "ui.js").read_text(encoding="utf-8"))  # noqa: S704
ICON: Final = f"data:image/svg+xml,{quote((_STATIC / 'icon.svg').read_text(encoding='utf-8').strip())}"


def source_of(text: str) -> str:
    """Return the hash by which a Content-Security-Policy allows exactly this inline script or style."""
    return f"'sha256-{b64encode(sha256(text.encode()).digest()).decode()}'"
