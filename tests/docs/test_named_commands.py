"""Each command of koncli that a page names exists, also in prose and in blocks that no test runs."""

import re

import click

from koncli.root import root
from tests.docs.blocks import PAGES, ROOT

EXAMPLES = sorted(path.relative_to(ROOT).as_posix() for path in ROOT.glob("examples/**/README.md"))
_CALL = re.compile(r"(?:`|^    |^\$ )koncli ([a-z][a-z-]*)(?:[ \n]([a-z][a-z-]*))?", re.MULTILINE)


def exists(first, second):
    context = click.Context(root)
    command = root.get_command(context, first)
    if second and isinstance(command, click.Group):
        command = command.get_command(context, second)
    return command is not None


def test_the_pages_name_only_commands_that_exist():
    calls = [(page, *call) for page in (*PAGES, *EXAMPLES) for call in _CALL.findall((ROOT / page).read_text("utf-8"))]
    assert calls
    assert [f"{page}: koncli {first} {second}" for page, first, second in calls if not exists(first, second)] == []
