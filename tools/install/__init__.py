"""`make deploy`: the images of this checkout, in a registry and in a cluster."""

from typing import Final

IMAGES: Final = ("konductor", "konductor-slim", "koncli")
