"""Finds the few objects that a label selector may select, so that a selector is not compared with all of them."""

from collections import defaultdict
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = ["LabelIndex"]


class LabelIndex[T]:
    """Objects by their namespace and labels."""

    def __init__(self) -> None:
        self._by_namespace: dict[str, list[T]] = defaultdict(list)
        self._by_label: dict[tuple[str, str, str], list[T]] = defaultdict(list)

    def add(self, item: T, namespace: str, labels: Mapping[str, object]) -> None:
        """Add an object with its labels."""
        self._by_namespace[namespace].append(item)
        for key, value in labels.items():
            if isinstance(value, str):
                self._by_label[namespace, key, value].append(item)

    def candidates(self, namespace: str, selector: Mapping[str, object]) -> Sequence[T]:
        """Return the objects with the selector's rarest label, in their order. The caller tests the other labels."""
        by_label = (
            self._by_label.get((namespace, key, value), []) for key, value in selector.items() if isinstance(value, str)
        )
        return min(by_label, key=len, default=self._by_namespace.get(namespace, []))
