"""Pages that programs and charts name still have what was promised, or a pointer to it. Releases cannot be edited."""

from __future__ import annotations

import re

from tests.docs.blocks import ROOT
from tests.docs.headings import anchors

# The link, and words that its page or section must have. Never remove the row of a release.
PRINTED = [
    # 0.1.0
    ("annotations.md", "konductor.io/"),
    ("deployments.md", "Functions"),
    ("every-night.md", "keyed"),
    ("high-availability.md", "delete statefulset konductor-redis"),
    ("high-availability.md", "redis.replicas=1"),
    ("how-injection-works.md", "wait-mode"),
    ("incidents.md", "KonductorDown"),
    ("install.md", "(upgrades.md#upgrade)"),
    ("install.md", "kubectl delete -k"),
    ("library.md", "Settings"),
    ("operations.md", "(incidents.md)"),
    ("operations.md#backup-and-restore", "(#enlarge-the-redis-volume)"),
    ("redis.md", "+fcall"),
    ("security.md", "controller.quotas.memory"),
    ("security.md", "webhook.clientCA"),
    ("security.md#scripts", "(upgrades-from-older-releases.md#script-rights)"),
    # 0.3.0
    ("clusters.md", "konductor-controller take-over"),
    ("holds.md", "States"),
    ("upgrades.md", "(upgrades-from-older-releases.md#script-rights)"),
    # 0.4.0
    ("external-redis.md", "ACL SETUSER"),
    ("operations.md#enlarge-the-redis-volume", "redis.persistence.size"),
    ("upgrades-from-0.1.md", "endless script"),
]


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


def test_every_printed_link_leads_to_what_it_promises():
    assert [(link, promised) for link, promised in PRINTED if promised not in text_at(link)] == []
