"""Reviews hide the generated files, and no others."""

import subprocess

import pytest

from tests.support import needs
from tools.generate import ROOT, generated
from tools.stamps import stamped

pytestmark = pytest.mark.extended

PARTLY_GENERATED = {"deploy/chart/Chart.yaml"}


def test_gitattributes_marks_exactly_the_generated_files():
    needs.program("helm")
    if not (ROOT / ".git").exists():
        needs.skip("a clone", "git clone")
    command = [needs.program("git"), "ls-files", ":(attr:linguist-generated)"]
    marked = set(subprocess.check_output(command, cwd=ROOT, text=True).splitlines())
    locks_and_pictures = [*ROOT.glob("deploy/images/*.txt"), *ROOT.glob("docs/pictures/*.png")]
    expected = {*generated(stamped()), *(path.relative_to(ROOT).as_posix() for path in locks_and_pictures)}
    assert marked == expected - PARTLY_GENERATED
