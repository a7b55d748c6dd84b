"""Quantities of resources."""

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st
from kubernetes.utils.quantity import parse_quantity

from konductor_core.errors import InvalidInput
from konductor_core.values import quantities
from konductor_core.values.quantities import milli


@pytest.mark.parametrize(
    "text,thousandths",
    [("129e6", 129 * 10**9), ("1E3", 10**6), ("1E", 10**21), ("5e-1", 500), (".5", 500), ("+1.", 1000), ("100u", 1)],
)
def test_every_form_of_kubernetes_is_read(text, thousandths):
    assert milli(text, "memory") == thousandths


@pytest.mark.parametrize("text", ["", "nan", "1_000", "1e999999", "-1", "1K", "1mi", "1e3Mi", "0"])
def test_anything_else_is_refused(text):
    with pytest.raises(InvalidInput, match="write it like"):
        milli(text, "memory")


@given(st.from_regex(quantities._QUANTITY, fullmatch=True))
@pytest.mark.extended
def test_the_parser_agrees_with_the_kubernetes_package(text):
    assert milli(text, "memory", may_be_zero=True) == math.ceil(parse_quantity(text) * 1000)
