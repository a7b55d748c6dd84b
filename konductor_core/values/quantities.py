"""Quantities of Kubernetes resources: `500m` of a processor, `64Mi` of memory.

The kubernetes package has a parser, but is not installed with koncli or in users' pods.
"""

import math
import re
from dataclasses import dataclass
from decimal import Decimal
from typing import Final

from konductor_core.errors import InvalidInput, quoted

__all__ = ["RESOURCE_NAMES", "Amount", "milli"]

RESOURCE_NAMES: Final = ("cpu", "memory", "ephemeral-storage")

_QUANTITY: Final = re.compile(
    r"(\+?(?:[0-9]{1,19}(?:\.[0-9]{0,9})?|\.[0-9]{1,9}))([eE][-+]?[0-9]{1,2}|[KMGTPE]i|[numkMGTPE]|)"
)
"""Matches the number, and its suffix or exponent."""
_FACTORS: Final = {
    **{unit: Decimal(1_000) ** power for power, unit in enumerate([*"num", "", *"kMGTPE"], start=-3)},
    **{f"{unit}i": Decimal(1_024) ** power for power, unit in enumerate("KMGTPE", start=1)},
}
"""Suffix → its factor: the decimal ones from `n` to `E`, and the binary ones from `Ki` to `Ei`."""


@dataclass(frozen=True, slots=True)
class Amount:
    """The request and the limit of one resource, as Kubernetes writes them."""

    resource: str
    request: str
    limit: str

    @classmethod
    def parse(cls, text: str, what: str) -> Amount:
        """Parse `cpu=10m:200m`. Without a limit, the request is the limit too. Raises `InvalidInput`."""
        resource, equals, amounts = (part.strip() for part in text.partition("="))
        if not equals or resource not in RESOURCE_NAMES:
            raise InvalidInput(f"{what} {quoted(text)} is not valid: write {'=, '.join(RESOURCE_NAMES)}= and an amount")
        request, _, limit = (part.strip() for part in amounts.partition(":"))
        limit = limit or request
        if milli(request, f"{what}: {resource}") > milli(limit, f"{what}: {resource}"):
            raise InvalidInput(f"{what}: {resource} {quoted(amounts)} asks for more than its limit: raise the limit")
        return cls(resource, request, limit)


def milli(text: str, what: str, *, may_be_zero: bool = False) -> int:
    """Return a quantity in thousandths, rounded up. Raises `InvalidInput` unless it is a quantity above zero."""
    match = _QUANTITY.fullmatch(text)
    if match is None:
        raise InvalidInput(f"{what} {quoted(text)} is not a quantity: write it like 500m, 0.5, 64Mi or 1Gi")
    number, suffix = match.groups()
    quantity = Decimal(number) * _FACTORS[suffix] if suffix in _FACTORS else Decimal(text)  # else it has an exponent
    value = math.ceil(quantity * 1_000)
    if value == 0 and not may_be_zero:
        raise InvalidInput(f"{what} {quoted(text)} is zero: write it like 500m, 0.5, 64Mi or 1Gi")
    return value
