"""An installation is Konductor in one cluster. Redis belongs to one of them, which alone may destroy anything there."""

from __future__ import annotations

from typing import Final

__all__ = ["ID_NAMESPACE"]

ID_NAMESPACE: Final = "kube-system"
"""The uid of this namespace is the ID of an installation. It cannot be deleted, so the ID outlasts a reinstall."""
