"""Frameworks and decorators read the signatures of the functions that they are given."""

import inspect

import pytest

import konductor_core
from konductor_core import aio


def public_functions(package):
    for exported in (getattr(package, name) for name in package.__all__):
        if inspect.isclass(exported):
            methods = inspect.getmembers(exported, inspect.isfunction)
            yield from (method for name, method in methods if name == "__init__" or not name.startswith("_"))
        elif inspect.isfunction(exported):
            yield exported


def has_signature(function):
    try:
        inspect.signature(function)
    except NameError:
        return False
    return True


@pytest.mark.parametrize("package", [konductor_core, aio], ids=["threads", "asyncio"])
def test_each_public_function_has_a_signature(package):
    functions = list(public_functions(package))
    assert functions
    assert [function.__qualname__ for function in functions if not has_signature(function)] == []
