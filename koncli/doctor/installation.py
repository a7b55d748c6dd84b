"""Checks the installation: that Redis belongs to it, that its Deployments are ready, and why Redis does not start.

A controller writes a *marker* with its cluster's ID to Redis, so that the controller of another cluster does not use
the same Redis. The ID is called the *installation* here. A check returns a `Finding` with one of four verdicts: `good`
makes ok, `doubtful` warn, `bad` fail, and `hidden` unknown.
"""

from typing import TYPE_CHECKING, Final

from koncli.doctor.findings import Finding, bad, doubtful, good, hidden
from koncli.doctor.probe import RefusedError
from koncli.doctor.redis_pods import QUERY, stuck_redis
from konductor_core.pods.annotations import CONNECTION_SECRET, CONTROLLER, ENABLED_LABEL
from konductor_core.storage import keys
from konductor_core.values.installation import GUIDE, ID_NAMESPACE, InstallationMarker

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.cluster.connection import Claim, Cluster, Deployment
    from koncli.doctor.probe import Probe

__all__ = ["installation", "namespace", "owner", "refused", "why_redis_is_down"]

_WEBHOOK: Final = "konductor-webhook"
"""The name of its Deployment, and of its configuration."""


def owner(probe: Probe, cluster: Cluster | None) -> Finding | None:
    """Check that Redis belongs to the cluster in which it was found. Without a cluster, name its installation.

    Return None if Redis has no marker, or this user may not see that.
    """
    try:
        text = probe.ask_owner("GET", keys.INSTALLATION)
    except RefusedError:
        return None
    if not text:
        return None
    marker = InstallationMarker.parse(text)
    cluster_id = cluster.installation() if cluster and cluster.has_redis else ""
    # Without the cluster's ID, pass the marker's own, so that a difference between the two cannot be the reason.
    if refusal := marker.refusal(cluster_id or marker.installation):
        return bad(refusal, GUIDE)
    if cluster_id:
        return good(f"this Redis belongs to this cluster, installation {cluster_id}")
    whose = f"the cluster whose namespace {ID_NAMESPACE} has this uid"
    return good(
        f"this Redis belongs to installation {marker.installation}, {whose}; another's controller stays unready"
    )


def refused(report: str) -> Finding:
    """Return the finding for `report`, the Event message of a controller that may not use its Redis."""
    return bad(f"the controller does not start: {report.removesuffix(f'; {GUIDE}')}", GUIDE)


def installation(cluster: Cluster | None, deployments: Sequence[Deployment] | None, vacancy: str) -> Finding:
    """Check the Deployments of the controller and the webhook.

    `cluster` is None if Redis was not found through a cluster. `deployments` is None if the user may not list them.
    `vacancy` is the controllers' namespace if Redis shows that none of them is the leader, else "".
    """
    if cluster is None:
        finding = hidden(
            "the controller, the webhook and your workloads were not checked: with a Redis URL, koncli asks no cluster",
            "run koncli doctor without a URL, on a machine with a kubeconfig",
        )
    elif deployments is None:
        finding = hidden(
            "the controller and the webhook were not checked: this user cannot list their Deployments",
            "ask an administrator of the cluster to run koncli doctor; before an upgrade, also run it with --upgrade",
        )
    else:
        finding = _missing(cluster, deployments) or _ready(deployments)
    if vacancy and finding.verdict != "fail":
        # Without a cluster, only warn: programs outside one may go on using a Redis whose controller was removed.
        make_finding = bad if cluster else doubtful
        return make_finding(f"no controller is the leader; {finding.message}", f"see kubectl -n {vacancy} get pods")
    return finding


def _missing(cluster: Cluster, deployments: Sequence[Deployment]) -> Finding | None:
    """Report a missing Deployment. The webhook may be absent, but only if no webhook configuration calls it."""
    names = {deployment.name for deployment in deployments}
    remedy = "install Konductor again: docs/install.md"
    if _WEBHOOK not in names and cluster.get("default", f"mutatingwebhookconfiguration/{_WEBHOOK}"):
        return bad(f"the cluster has no Deployment {_WEBHOOK}, so annotated pods are refused", remedy)
    if CONTROLLER not in names:  # only a warning, because the controller may run outside the cluster
        return doubtful(f"the cluster has no Deployment {CONTROLLER}", remedy)
    return None


def _ready(deployments: Sequence[Deployment]) -> Finding:
    """Fail if a Deployment has no ready pod, and warn if it has fewer than it should."""
    system_namespace = deployments[0].namespace
    counts = ", ".join(f"{deployment.name} {deployment.ready}/{deployment.wanted}" for deployment in deployments)
    text = f"{counts} ready in namespace {system_namespace}"
    remedy = f"see kubectl -n {system_namespace} get deployments,pods"
    if not all(deployment.ready for deployment in deployments):
        return bad(text, f"{remedy}; if your apps cannot wait for the repair, follow docs/bypass.md")
    if any(deployment.ready < deployment.wanted for deployment in deployments):
        return doubtful(text, remedy)
    return good(text)


def namespace(name: str) -> Finding:
    """Return the warning for a namespace without a connection Secret, with the ways to get one."""
    return doubtful(
        f"namespace {name} has no Secret {CONNECTION_SECRET} yet, so koncli and pods cannot use Konductor there",
        f"apply a Konductor object there, or run kubectl label namespace {name} {ENABLED_LABEL}=true",
    )


def why_redis_is_down(cluster: Cluster) -> dict[str, Finding]:
    """Return what keeps the chart's Redis from starting, by the name of the check, as far as the user may see it."""
    findings = {}
    if claims := cluster.unbound_claims():
        findings["volume"] = _unbound(claims[0])
    bodies = cluster.get("default", *QUERY, "--all-namespaces").get("items", ())
    if finding := stuck_redis(bodies, cluster.shown_kubectl):
        findings["pod"] = finding
    return findings


def _unbound(claim: Claim) -> Finding:
    """Return the finding for a PersistentVolumeClaim without a volume, which keeps the Redis pod Pending."""
    text = f"Redis cannot start: its claim {claim.name} in namespace {claim.namespace} has no volume"
    if claim.storage_class:
        look = f"kubectl -n {claim.namespace} describe pvc {claim.name}"
        return bad(text, f"see {look}; on EKS, the StorageClass {claim.storage_class} needs the EBS CSI driver")
    default = "kubectl annotate storageclass NAME storageclass.kubernetes.io/is-default-class=true"
    return bad(
        f"{text}, and no StorageClass",
        f"give the cluster a default with {default}, or uninstall, delete the claim, and install with "
        "redis.persistence.storageClass=NAME",
    )
