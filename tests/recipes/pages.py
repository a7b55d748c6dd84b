"""The blocks of a recipe's page, and the changes that a trial makes to them."""

from typing import Any

import yaml

from tests.docs.blocks import blocks

__all__ = ["block", "manifests", "replaced"]


def block(recipe: str, containing: str) -> str:
    """Return the only block of docs/recipes/RECIPE.md that contains a text."""
    texts = [fenced.text for fenced in blocks(f"docs/recipes/{recipe}.md") if containing in fenced.text]
    assert len(texts) == 1, f"{len(texts)} blocks of the recipe {recipe} contain {containing!r}"
    return texts[0]


def manifests(recipe: str, containing: str) -> list[dict[str, Any]]:
    """Return the documents of the only YAML block that contains a text."""
    return list(yaml.safe_load_all(block(recipe, containing)))


def replaced(text: str, changes: dict[str, str]) -> str:
    """Replace parts of a block, such as its image. Fail if the page no longer has one of them."""
    for old, new in changes.items():
        assert old in text, f"the block lacks {old!r}:\n{text}"
        text = text.replace(old, new)
    return text
