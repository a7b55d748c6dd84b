"""Each task page has a trial, and its files are free of findings. tests/recipes/tasks runs the pages on a cluster."""

import re
import subprocess
from collections import defaultdict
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
FOLLOWED = ["README.md", "docs/tutorial.md", *sorted({*TASKS} - WITHOUT_CLUSTER)]
"""A reader may follow these pages one after the other, in one namespace."""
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


def applied_by(page):
    """Return the blocks of a page as one text, with each of its files also as the page's `sed` commands change it."""
    files = {block.file: block.text for block in blocks(page) if block.file}
    texts = [block.text for block in blocks(page)]
    for script, file in re.findall(r"\bsed ('[^']+'|\S+) (\S+\.yaml)", "".join(texts)):
        changed = files[file]
        for old, new in re.findall(r"s/([^/]+)/([^/]+)/", script):
            changed = changed.replace(old, new)
        texts.append(changed)
    return "---\n".join(texts)


def names_taken_by(page):
    """Return a page's resources, Helm releases and labels. Some manifests are templates, so no YAML is parsed."""
    text = applied_by(page)
    named = re.findall(r"^kind: (\w+).*\nmetadata:\s+\{?name: ([\w-]+)", text, re.MULTILINE)
    named += re.findall(r"kubectl create (\w+) ([\w-]+)", text)
    named += re.findall(r"(helm) upgrade --install (\w+)", text)
    labels = [label for listed in re.findall(r"[lL]abels: \{([^}]+)\}", text) for label in listed.split(", ")]
    return {f"{kind.lower()}/{name}" for kind, name in named} | {*labels}


def test_no_two_pages_take_the_same_name_or_label():
    pages_by_name = defaultdict(list)
    for page in FOLLOWED:
        for name in names_taken_by(page):
            pages_by_name[name].append(page)
    assert {"job/import", "job/deploy-ci-102", "configmap/input", "helm/shop", "app: web"} <= pages_by_name.keys()
    assert {name: pages for name, pages in pages_by_name.items() if len(pages) > 1} == {}


def test_no_page_repeats_a_run_that_another_page_has():
    """`koncli rerun --run` takes the failed Jobs of the whole namespace."""
    texts = {page: applied_by(page) for page in FOLLOWED}
    repeated = {(page, run) for page, text in texts.items() for run in re.findall(r"rerun .*--run ([\w-]+)", text)}
    assert repeated
    shared = [(page, run, other) for page, run in repeated for other in texts if other != page and run in texts[other]]
    assert sorted(shared) == []
