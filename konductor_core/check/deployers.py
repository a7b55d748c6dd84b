"""The order in which Helm and Argo CD create documents, as their annotations set it.

An *operation* is what the tool is asked to do, such as `install` or `sync`. In each, it creates some hooks, then the
ordinary resources, and then other hooks. For example, `HELM.phase(job, "install")` ranks a `pre-install` hook before
every ordinary resource, and is None for a `pre-upgrade` hook.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from konductor_core.check.documents import Document

__all__ = ["ARGO_CD", "HELM", "ApplyPhase", "Deployer", "deployers_of"]

_HELM_HOOK: Final = "helm.sh/hook"
_HELM_WEIGHT: Final = "helm.sh/hook-weight"
_ARGO_HOOK: Final = "argocd.argoproj.io/hook"
_ARGO_WAVE: Final = "argocd.argoproj.io/sync-wave"
_HELM_KEEPS: Final = "helm.sh/resource-policy", "keep"
_ARGO_KEEPS: Final = "argocd.argoproj.io/sync-options", "Delete=false"
_HELM_DELETES: Final = "helm.sh/hook-delete-policy", "hook-succeeded"
_ARGO_DELETES: Final = "argocd.argoproj.io/hook-delete-policy", "HookSucceeded"

_BEFORE, _ORDINARY, _AFTER = range(3)
_HELM_KINDS: Final = ("Service", "DaemonSet", "Pod", "ReplicaSet", "Deployment", "StatefulSet", "Job", "CronJob")
"""A part of Helm's order of kinds. Custom resources come last."""
_HELM_PHASES: Final = {
    "install": {"pre-install": _BEFORE, "": _ORDINARY, "post-install": _AFTER},
    "upgrade": {"pre-upgrade": _BEFORE, "": _ORDINARY, "post-upgrade": _AFTER},
    "rollback": {"pre-rollback": _BEFORE, "": _ORDINARY, "post-rollback": _AFTER},
    "test": {"test": _AFTER, "test-success": _AFTER},
    "delete": {"pre-delete": _BEFORE, "post-delete": _AFTER},
}
"""For each operation, the hooks that it runs, and when. "" stands for the ordinary resources."""
_ARGO_PHASES: Final = {
    "sync": {"PreSync": _BEFORE, "": _ORDINARY, "Sync": _ORDINARY, "PostSync": _AFTER},
    "delete": {"PostDelete": _AFTER},
}
_AS_ARGO_HOOK: Final = {
    "pre-install": "PreSync",
    "pre-upgrade": "PreSync",
    "post-install": "PostSync",
    "post-upgrade": "PostSync",
    "post-delete": "PostDelete",
}
"""The hooks of Helm that Argo CD runs as its own."""


class ApplyPhase(NamedTuple):
    """When a tool creates a document during one operation."""

    rank: tuple[int, int, str, int]
    """The tool creates lower ranks first. The parts are: before, among or after the ordinary resources; the weight or
    wave; and, for Helm's hooks, the name and the place of the kind."""
    hook: str
    """The hook, such as `pre-install`. Empty for an ordinary resource."""
    blocks: bool
    """True if the tool goes on only when the resource is ready or has ended."""
    repeats: bool = False
    """True for a hook that is created again in a later phase of the operation."""

    @property
    def stage(self) -> int:
        """Whether the document comes before (0), among (1) or after (2) the ordinary resources."""
        return self.rank[0]

    @property
    def follows_deletion(self) -> bool:
        """True for a hook that runs when the ordinary resources have been deleted."""
        return self.hook in {"post-delete", "PostDelete"}


class Deployer(NamedTuple):
    """A tool that applies manifests: Helm or Argo CD."""

    name: str
    operations: tuple[str, ...]
    """All its operations. The first one installs."""
    annotations: tuple[str, str]
    """The annotation of hooks, and that of the order within a phase."""
    level: str
    """The tool's word for the order within a phase: `weight` or `wave`."""
    keeping: tuple[str, str]
    """The annotation and the value that exempt a document from deletion."""
    phase: Callable[[Document, str], ApplyPhase | None]
    """Returns when an operation creates a document, or None if it does not create it."""
    deleting: tuple[tuple[str, str], ...]
    """The annotations and values that delete a hook after its success."""
    update: str
    """The operation that brings the next release."""

    @property
    def install_operation(self) -> str:
        """The operation that brings the first release."""
        return self.operations[0]

    def delete_policy(self, document: Document) -> str:
        """Return the policy by which the tool deletes a hook after its success, or nothing."""
        if document.annotations.keys().isdisjoint({_HELM_HOOK, _ARGO_HOOK}):
            return ""
        return next((policy for annotation, policy in self.deleting if policy in document.listed(annotation)), "")


def deployers_of(documents: Iterable[Document]) -> list[Deployer]:
    """Return the tools whose annotations are in these documents."""
    annotations = {name for document in documents for name in document.annotations}
    return [deployer for deployer in (HELM, ARGO_CD) if annotations.intersection(deployer.annotations)]


def _helm_phase(document: Document, operation: str) -> ApplyPhase | None:
    """Return a document's phase. Helm creates hooks one by one, by weight, name and kind, and awaits Jobs and pods."""
    phase_ranks, kind = _HELM_PHASES[operation], str(document.body.get("kind"))
    hooks = (document.listed(_HELM_HOOK) or {""}) & phase_ranks.keys()
    hook = min(hooks, key=phase_ranks.__getitem__, default=None)
    if hook is None:
        return None
    if not hook:
        return ApplyPhase((_ORDINARY, 0, "", 0), hook, blocks=kind != "CronJob")
    kind_rank = _HELM_KINDS.index(kind) if kind in _HELM_KINDS else len(_HELM_KINDS)
    name = document.id.partition("/")[2]
    rank = phase_ranks[hook], _number(document, _HELM_WEIGHT), name, kind_rank
    return ApplyPhase(rank, hook, blocks=kind in {"Job", "Pod"}, repeats=len(hooks) > 1)


def _argo_phase(document: Document, operation: str) -> ApplyPhase | None:
    """Return a document's phase. Argo CD applies a wave at once, and waits until all of it is healthy.

    It also runs the hooks of Helm.
    """
    hooks = document.listed(_ARGO_HOOK)
    if not hooks:
        hooks = {_AS_ARGO_HOOK.get(hook, hook) for hook in document.listed(_HELM_HOOK)}
    if not hooks:
        hooks = {""}  # an ordinary resource
    phase_ranks = _ARGO_PHASES[operation]
    hooks &= phase_ranks.keys()
    hook = min(hooks, key=phase_ranks.__getitem__, default=None)
    if hook is None:
        return None
    wave = _number(document, _ARGO_WAVE if _ARGO_WAVE in document.annotations else _HELM_WEIGHT)
    return ApplyPhase(
        (phase_ranks[hook], wave, "", 0), hook, blocks=document.body.get("kind") != "CronJob", repeats=len(hooks) > 1
    )


def _number(document: Document, annotation: str) -> int:
    try:
        return int(str(document.annotations.get(annotation, "")))
    except ValueError:  # as both tools do
        return 0


HELM: Final = Deployer(
    "Helm",
    tuple(_HELM_PHASES),
    (_HELM_HOOK, _HELM_WEIGHT),
    "weight",
    _HELM_KEEPS,
    _helm_phase,
    deleting=(_HELM_DELETES,),
    update="upgrade",
)
ARGO_CD: Final = Deployer(
    "Argo CD",
    tuple(_ARGO_PHASES),
    (_ARGO_HOOK, _ARGO_WAVE),
    "wave",
    _ARGO_KEEPS,
    _argo_phase,
    deleting=(_ARGO_DELETES, _HELM_DELETES),
    update="sync",
)
