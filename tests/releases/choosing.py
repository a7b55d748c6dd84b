"""Chooses the releases of a test."""

import pytest

from tools.releases import previous


def stored_by(releases):
    """Run a test on the data of each of these releases. Their programs only store it: they need not work afterwards."""
    return pytest.mark.parametrize("release", releases, indirect=True)


def controller_marks(release):
    """Return the marks of a test that starts the controller of a release, which takes seconds."""
    return () if release == previous() else pytest.mark.weekly


def stored_by_controller_of(releases):
    """Run a test on what the controller of each of these releases has stored."""
    return stored_by([pytest.param(release, marks=controller_marks(release)) for release in releases])
