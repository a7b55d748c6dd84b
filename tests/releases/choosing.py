"""Chooses the releases of a test."""

import pytest


def stored_by(releases):
    """Run a test on the data of each of these releases. Their programs only store it: they need not work afterwards."""
    return pytest.mark.parametrize("release", releases, indirect=True)
