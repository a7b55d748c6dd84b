"""Each task page has a trial, and its files are free of findings. tests/recipes/tasks runs the pages on a cluster."""

import subprocess
from pathlib import Path

from koncli.commands.check import examine
from konductor_core.check.documents import split_documents
from konductor_core.values.identity import Kind
from tests.docs.blocks import PAGES, ROOT, blocks
from tests.support import needs

TASKS = [page for page in PAGES if page.startswith("docs/tasks/")]
KINDS = [f"docs/{kind.lower()}.md" for kind in Kind]
WITHOUT_CLUSTER = {"docs/tasks/test-in-ci.md"}
"""test_pages.py runs this page."""
NOT_CHECKED = {
    "docs/tasks/wait-for-a-database.md",
    "docs/tasks/use-a-third-party-chart.md",
    "docs/tasks/require-approval.md",
    "docs/tasks/wait-for-dynamic-tasks.md",
    "docs/tasks/cancel-outdated-deployments.md",
}
"""A template and values of Helm, a gate that a person opens, and a wait group and a barrier that scripts fill."""


def test_every_task_page_has_a_trial():
    trials = "".join(path.read_text() for path in ROOT.glob("tests/recipes/tasks/test_*.py"))
    assert [page for page in sorted({*TASKS} - WITHOUT_CLUSTER) if f'{Path(page).stem}"' not in trials] == []


def complaints_about(page):
    manifests = [block for block in blocks(page) if block.language == "yaml"]
    if page in KINDS:
        del manifests[1:]  # the later blocks are fragments
    parts = [part for block in manifests for part in split_documents(block.text, page)]
    report = examine(parts, is_whole=True)
    return [*report.findings, *report.warnings] if parts else [f"{page} has no manifest"]


def test_koncli_check_has_nothing_to_say_about_the_manifests_of_the_pages():
    pages = sorted({*TASKS, *KINDS, "README.md", "docs/tutorial.md"} - NOT_CHECKED)
    assert [complaint for page in pages for complaint in complaints_about(page)] == []


def test_the_migration_of_the_database_chart_is_pruned_last_and_not_kept():
    command = [needs.program("helm"), "template", ROOT / "examples/wait-for-a-database/shop", "--set=version=1"]
    parts = split_documents(subprocess.run(command, capture_output=True, text=True, check=True).stdout, "shop")
    (job,) = (part for part in parts if part.body["kind"] == "Job")
    assert job.annotations == {"argocd.argoproj.io/sync-options": "PruneLast=true"}
    report = examine(parts, is_whole=True)
    assert (report.findings, report.warnings) == ((), ())
