"""Every command and every Python example on a page works as the page shows it."""

from typing import TYPE_CHECKING

import pytest

from tests.docs.blocks import PAGES, blocks, matches
from tests.support import needs

if TYPE_CHECKING:
    from tests.docs.conftest import Runner

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("page", PAGES)
def test_what_a_page_shows_is_what_happens(page: str, pages: Runner) -> None:
    needs.programs_of("\n".join(block.text for block in blocks(page) if block.language == "console"))
    pages.run(page)


def test_the_demo_of_the_readme_runs_the_pipeline(pages: Runner) -> None:
    shown = ["…", "-- complete: 10 jobs, 10 pods in …s; exit code 0", "To watch it in the browser: … --ui"]
    pages.shell.check("make demo", shown, "README.md")


def test_the_first_commands_of_the_readme_give_koncli_without_the_pip_of_the_system(pages: Runner) -> None:
    demo, test, activate, koncli = (line.partition("#")[0].strip() for line in blocks("README.md")[0].text.splitlines())
    assert (demo, test) == ("make demo", "make test")
    pages.shell.check(f"(PATH=/usr/bin:/bin; {activate}; {koncli})", ["Usage: koncli …", "…"], "README.md")


def test_the_readme_shows_the_explanation_that_the_tutorial_gets_on_a_cluster() -> None:
    (shown,) = (block.text for block in blocks("README.md") if block.text.startswith("Cause"))
    (tried,) = (block for block in blocks("docs/tutorial.md") if "koncli explain" in block.text)
    # The README's Jobs have no run, and names of their own.
    expected = "\n".join(tried.commands()[0].expected).replace("run tuesday: ", "")
    renamed = expected.replace("upload", "import").replace("notify", "report")
    assert matches(renamed.splitlines(), shown.splitlines())
