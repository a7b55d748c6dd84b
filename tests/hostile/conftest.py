"""These tests share the environment of tests/controller."""

from tests.controller.conftest import _no_pod

__all__ = ["_no_pod"]
