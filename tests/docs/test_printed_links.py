"""Pages that the present code and the previous release name have what was promised, or a pointer to it."""

import re
import subprocess

import pytest

from tests.docs.blocks import ROOT
from tests.docs.headings import anchors
from tests.support import needs
from tools.releases import previous

SHIPPED = ("konductor_core", "koncli", "sidecar", "webhook", "deploy")
LINK = r"docs/[a-z0-9./-]+\.md(#[a-z0-9-]+)?"

# A link, and words that its page or section must have. A row goes once neither version prints its link.
PROMISED = [
    ("bypass.md", "Start the waiting pods"),
    ("clusters.md", "konductor-controller take-over"),
    ("deployments.md", "Functions"),
    ("every-night.md", "keyed"),
    ("external-redis.md", "ACL SETUSER"),
    ("high-availability.md", "delete statefulset konductor-redis"),
    ("high-availability.md", "redis.replicas=1"),
    ("how-injection-works.md", "wait-mode"),
    ("incidents.md", "KonductorDown"),
    ("install.md", "make deploy"),
    ("library.md", "Settings"),
    ("operations.md#enlarge-the-redis-volume", "redis.persistence.size"),
    ("redis.md", "+fcall"),
    ("security.md", "controller.quotas.memory"),
    ("security.md", "webhook.clientCA"),
]


def links_in(*commit):
    """Return the links to the manual in the code and the chart of a commit, or else of the working tree."""
    command = [needs.program("git"), "grep", "-IohE", LINK, *commit, "--", *SHIPPED]
    found = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if found.returncode > 1:  # 1 means that nothing matches
        needs.skip("the code of earlier releases", "git fetch --unshallow --tags")
    return {link.removeprefix("docs/") for link in found.stdout.split()}


def text_at(link):
    """Return the page or the section to which a link leads; nothing if that is gone."""
    name, _, anchor = link.partition("#")
    page = ROOT / "docs" / name
    if not page.is_file() or (anchor and anchor not in anchors(page)):
        return ""
    text = page.read_text(encoding="utf-8")
    if anchor:
        (text,) = (part for part in re.split(r"\n#+ ", text) if part.lower().replace(" ", "-").startswith(anchor))
    return " ".join(text.split())


@pytest.mark.parametrize("commit", [(), (previous(),)], ids=["present", "previous"])
def test_every_printed_link_leads_to_a_page_or_section(commit):
    links = links_in(*commit)
    assert links
    assert sorted(link for link in links if not text_at(link)) == []


def test_every_printed_link_leads_to_what_it_promises():
    assert [(link, promised) for link, promised in PROMISED if promised not in text_at(link)] == []
