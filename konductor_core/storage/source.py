"""Reads the built Lua library, which lies beside this module. A client reads it only to load it, which saves memory."""
# ruff: noqa: PTH118, PTH120 - pathlib is slow to import

import os

__all__ = ["read_source"]


def read_source() -> str:
    """Return the text of the library. It is read through the module's loader, so the package may be in a zip file."""
    folder = os.path.dirname(__file__)
    read = __spec__.loader.get_data  # type: ignore[union-attr]  # all loaders of files have it
    data: bytes = read(os.path.join(folder, "functions.lua"))
    return data.decode().replace("\r\n", "\n")  # a checkout on Windows may have changed the line ends
