"""Decides whether an upgrade lies ahead, and collects and prints what its new defaults affect."""

from typing import TYPE_CHECKING, Any, NamedTuple

from koncli.doctor.findings import Finding, doubtful, good, hidden
from koncli.doctor.upgrade.changes import DEFAULTS_ANNOTATION, DEFAULTS_REVISION, UNSEEN, Affected, Change
from koncli.doctor.upgrade.workloads import affected_workloads
from konductor_core.pods.annotations import CONTROLLER

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.cluster.connection import Deployment
    from koncli.doctor.upgrade.inventory import Inventory

__all__ = ["UpgradeReport", "has_former_defaults"]


def has_former_defaults(deployments: Sequence[Deployment]) -> bool:
    """Return whether the chart of an earlier release has installed the controller."""
    for deployment in deployments:
        # Every chart writes this label. Without it, the user has written the Deployment, which then records nothing.
        if deployment.name == CONTROLLER and "app.kubernetes.io/version" in deployment.metadata.get("labels", {}):
            revision = deployment.metadata.get("annotations", {}).get(DEFAULTS_ANNOTATION, "1")
            return revision.isdecimal() and int(revision) < DEFAULTS_REVISION
    return False


class UpgradeReport(NamedTuple):
    """What the new defaults affect in a cluster."""

    affected: dict[Change, list[Affected]]
    """Only the changes that affect something."""
    gaps: Sequence[str]
    """What kubectl could not list, and why."""

    @classmethod
    def of(cls, inventory: Inventory) -> UpgradeReport:
        """Return the report about the objects of a cluster."""
        entries = list(affected_workloads(inventory))
        by_change = {change: sorted(entry for entry in entries if entry.change is change) for change in Change}
        return cls({change: objects for change, objects in by_change.items() if objects}, inventory.gaps)

    @property
    def finding(self) -> Finding:
        """The result of the check `upgrade`."""
        count = len({(entry.namespace, entry.id) for entries in self.affected.values() for entry in entries})
        objects = "1 object" if count == 1 else f"{count} objects"
        message = f"the new defaults of this release affect {objects} that doctor can see"
        if self.gaps:
            remedy = "run koncli doctor as a user who may list namespaces, and workloads and pods in all of them"
            make_finding = doubtful if count else hidden
            return make_finding(f"{message}, but its list is incomplete", remedy)
        if count:
            return doubtful(message, "go through the list below, and the upgrade steps in CHANGELOG.md")
        return good(message)

    def document(self) -> dict[str, Any]:
        """Return the report as it appears in JSON and YAML."""
        changes = [
            {
                "name": change.id,
                "message": change.message,
                "remedy": change.remedy,
                "affected": [{"namespace": item.namespace, "object": item.id, "detail": item.detail} for item in items],
            }
            for change, items in self.affected.items()
        ]
        return {"changes": changes, "notListed": list(self.gaps), "unseen": list(UNSEEN)}

    def text(self) -> str:
        """Return a paragraph for each change, and those about what doctor has not seen."""
        paragraphs = []
        for change, entries in self.affected.items():
            lines = [f"{change.id}: {change.message}", f"→ {change.remedy}"]
            for entry in entries:
                name = f"{entry.namespace} {entry.id}"
                lines.append(f"{name}: {entry.detail}" if entry.detail else name)
            paragraphs.append(lines)
        if self.gaps:
            paragraphs.append(["doctor could not list:", *self.gaps])
        paragraphs.append(["doctor cannot see the code of your programs. Check these yourself:", *UNSEEN])
        return "\n\n".join("\n  ".join(lines) for lines in paragraphs)
