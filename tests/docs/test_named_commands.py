"""Each command of koncli that a page names exists, also in prose and in blocks that no test runs."""

import re

import click
import pytest

from koncli.root import root
from tests.docs.blocks import PAGES, ROOT

EXAMPLES = sorted(path.relative_to(ROOT).as_posix() for path in ROOT.glob("examples/**/README.md"))
_CALL = re.compile(r"(?:`|^    |^\$ )koncli ([a-z][a-z-]*)(?:[ \n]([a-z][a-z-]*))?", re.MULTILINE)


@pytest.mark.parametrize("page", [*PAGES, *EXAMPLES])
def test_a_page_names_only_commands_that_exist(page):
    context = click.Context(root)
    for first, second in _CALL.findall((ROOT / page).read_text(encoding="utf-8")):
        command = root.get_command(context, first)
        assert command, f"koncli {first}"
        if second and isinstance(command, click.Group):
            assert command.get_command(context, second), f"koncli {first} {second}"
