"""Answers whether the cluster would accept each step of a rerun's plan, before anything is changed.

A rerun deletes a failed Job before it creates the successor. If an admission policy then refused the new Job or its
pods, the run would be left without either. So each step is first tried as a server-side dry run. The preflight also
finds the *dependents*, the objects that a failed Job owns and that must pass to its successor.

A *kept index* is a complete index of an Indexed Job that is not repeated. Its new pod gets a *stand-in* container that
does no work.
"""

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from koncli.rerun import kueue
from koncli.rerun.api import Forbidden, Rejected
from koncli.rerun.jobs import trial_pod
from koncli.rerun.ownership import dependents_of, with_job, without_owners
from konductor_core.errors import Denied, InvalidInput
from konductor_core.pods.annotations import COORDINATED_LABEL, PREFIX
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.values.quantities import milli

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.rerun.api import KubernetesApi
    from koncli.rerun.jobs import Json, PipelineJob
    from koncli.rerun.ownership import Dependent, Owned
    from koncli.rerun.plan import Start
    from koncli.rerun.state import ClusterState
    from konductor_core.values.kube_objects import KubePod

_STAND_IN_CONTAINER: Final = "konductor-done-before"
"""The container that the webhook puts in place of the work of a kept index."""
_UNCHANGED: Final = "nothing was changed"


@dataclass(slots=True)
class Replacement:
    """What it takes to replace one Job with its successor."""

    job: PipelineJob
    manifest: Json | None = None
    """The successor. None if an interrupted rerun has created it already."""
    pods: Sequence[KubePod] = ()
    """The old pods to delete."""
    dependents: list[Dependent] = field(default_factory=list)
    """The objects that pass to the successor."""


class Preflight:
    """Checks the Jobs of one plan. With `dry_run`, the caller needs only the rights to read."""

    def __init__(self, api: KubernetesApi, state: ClusterState, *, dry_run: bool, try_pods: bool) -> None:
        self._api = api
        self._state = state
        self._is_dry_run = dry_run
        self._tries_pods = try_pods
        self._owned: list[Owned] | None = None
        """All objects of the namespace that have owners. None until they are first needed."""
        self._sees_all_kinds = False
        self.warnings: list[str] = []
        """What could not be checked, and what the rerun leaves behind."""

    def check(self, starts: Sequence[Start], left: Sequence[str]) -> list[Replacement]:
        """Return the replacements, which are known to work. A `Start` loses the indexes that cannot be kept.

        `left` names the Jobs that are not started. Those that an interrupted rerun has created still get their
        dependents. Raises `Denied` for a step that the cluster would refuse, and `Unavailable`.
        """
        state = self._state
        replaced_uids = {start.job.uid for start in starts}
        replaced_uids |= {job.body["metadata"]["uid"] for job in state.saved.values()}
        replacements = []
        for start in starts:
            job = start.job
            self._undo_admission(start)
            self._check_pods(start)
            manifest = job.manifest(start.kept_indexes)
            metadata = manifest["metadata"]
            # One of these Jobs may own another. A successor must not refer to an owner that is deleted.
            metadata["ownerReferences"] = without_owners(metadata["ownerReferences"], replaced_uids)
            replacement = Replacement(job, manifest, dependents=self._saved_dependents(job.name))
            may_replace = self._check_job(job, manifest)
            if job.exists:
                # A dry run without the rights to replace the Job shows the plan, and tries no further changes.
                # The garbage collector deletes the pods of an abandoned Job.
                if job.pods and (not may_replace or job.is_abandoned or self._may_delete_pods(job)):
                    replacement.pods = job.pods
                self._find_dependents(replacement)
            if may_replace:
                for dependent in replacement.dependents:
                    self._check_dependent(job, dependent)
            replacements.append(replacement)
        successors = [state.jobs[name] for name in left if state.is_replaced(name)]
        return replacements + [Replacement(job, dependents=self._saved_dependents(job.name)) for job in successors]

    def _undo_admission(self, start: Start) -> None:
        """Take back what Kueue has changed in a Job when it admitted the Job, by setting its `submitted_spec`.

        If Kueue chooses the Job's number of completions, the `Start` also loses its kept indexes.
        """
        job = start.job
        if start.kept_indexes and kueue.chooses_completions(job):
            start.kept_indexes, start.note = set(), "repeats all indexes, as Kueue chooses their number"
        if job.uid and kueue.is_admitted(job) and not job.present_spec():
            job.submitted_spec, warning = kueue.as_submitted(job, self._api.workloads(job.uid))
            if warning:
                self._warn(warning)

    def _saved_dependents(self, name: str) -> list[Dependent]:
        return list(self._state.saved[name].dependents) if name in self._state.saved else []

    def _check_job(self, job: PipelineJob, manifest: Json) -> bool:
        """Try to delete a Job and to create its successor; return False if a dry run lacks the rights."""
        try:
            if job.exists:
                self._api.delete_job(job.name, job.uid, dry_run=True)
            self._api.try_job(manifest)
        except Forbidden:
            if not self._is_dry_run:
                raise
            self._warn("the new Jobs were not tried, and you cannot run this plan: you may not delete and create Jobs")
            return False
        except Rejected as error:
            fits_once_old_job_is_deleted = bool(job.uid) and _fits_quota(error.message, "used")
            if not fits_once_old_job_is_deleted:
                message = f"job/{job.name} cannot be started: {error.message}"
                raise Denied(message, hint=f"{_UNCHANGED}; remove the cause, then repeat this command") from None
        return True

    def _check_pods(self, start: Start) -> None:
        """Try one pod that works, and one that stands in for a kept index."""
        job = start.job
        if start.kept_indexes:
            stand_in = self._try_pod(start, min(start.kept_indexes))
            # Without the stand-in container, the pod of a kept index would do its work again. If the pod could not be
            # tried, `_is_injected` predicts whether the webhook will put that container in.
            gets_stand_in = (
                stand_in["spec"]["containers"][0]["name"] == _STAND_IN_CONTAINER if stand_in else _is_injected(job)
            )
            if not gets_stand_in:
                start.kept_indexes, start.note = set(), "repeats all indexes, as the webhook does not change its pods"
        working_index = next((index for index in job.indexes if index not in start.kept_indexes), 0)
        self._try_pod(start, working_index)

    def _try_pod(self, start: Start, index: int) -> Json | None:
        """Return a pod of the new Job as the cluster would store it; None if that cannot be tried now."""
        job = start.job
        if not self._tries_pods:
            return None
        try:
            return self._api.try_pod(trial_pod(job.manifest(start.kept_indexes), job.cron_job, index))
        except Forbidden:
            self._tries_pods = False
            self._warn("the pods of the new Jobs were not tried: you may not create pods")
        except Rejected as error:
            if _fits_quota(error.message, "requested"):  # the pod alone fits, so it can start once others have ended
                self._warn(f"the pods of job/{job.name} have to wait for their quota: {error.message}")
                return None
            is_kept = index in start.kept_indexes
            what = f"the pod that stands in for its complete index {index}" if is_kept else "its pods"
            remedy = "add --all-indexes to repeat that index" if is_kept else "remove the cause"
            raise Denied(
                f"job/{job.name} cannot be started, as the cluster refuses {what}: {error.message}",
                hint=f"{_UNCHANGED}; {remedy}, or add --skip-pod-check if only your own pods are refused",
            ) from None
        return None

    def _find_dependents(self, replacement: Replacement) -> None:
        """Add to a replacement the objects that its Job or the pods to delete own."""
        job = replacement.job
        if self._owned is None:
            self._owned, self._sees_all_kinds = self._api.owned_objects()
            if not self._sees_all_kinds:
                self._warn("you cannot list every kind: if a failed Job owns such an object, it stays without an owner")
        if job.is_abandoned and not self._sees_all_kinds:  # it is deleted with all that it still owns
            raise Denied(
                f"job/{job.name} has not started and must be replaced, but you cannot list every kind that it may own",
                hint=f"{_UNCHANGED}; run kubectl -n {job.namespace} delete job {job.name}, which deletes what it owns "
                "too. Then apply it again, or backfill the run with koncli rerun cronjob/LAST --run RUN --from-start",
            )
        known = {dependent.id for dependent in replacement.dependents}
        owned = dependents_of(job.uid, {pod.uid for pod in replacement.pods}, self._owned)
        replacement.dependents += [dependent for dependent in owned if dependent.id not in known]

    def _may_delete_pods(self, job: PipelineJob) -> bool:
        """Return whether the caller may delete a Job's pods. Raises `Denied` if the successor would adopt them."""
        try:
            self._api.delete_pod(job.pods[0].name, job.pods[0].uid, dry_run=True)
        except (Forbidden, Rejected) as error:
            if job.spec.get("manualSelector"):
                message = f"the new job/{job.name} would adopt the failed pods by its manualSelector: {error.message}"
                raise Denied(
                    message, hint=f"{_UNCHANGED}; get the right to delete pods, or have them deleted"
                ) from None
            command = f"kubectl -n {job.namespace} delete pods -l controller-uid={job.uid}"
            self._warn(f"the ended pods of job/{job.name} stay, as you may not delete them. To remove them: {command}")
            return False
        return True

    def _check_dependent(self, job: PipelineJob, dependent: Dependent) -> None:
        """Raise `Denied` unless the caller may make the new Job the owner of a dependent."""

        def handed_over(owners: list[Json]) -> list[Json]:
            return with_job(without_owners(owners, {job.uid}), dependent, job.name, "dry-run")

        try:
            self._api.change_owners(dependent, handed_over, dry_run=True)
        except (Forbidden, Rejected) as error:
            raise Denied(
                f"job/{job.name} owns {dependent.id}, which cannot pass to the new Job: {error.message}",
                hint=f"{_UNCHANGED}; get the right to get and patch it, or have its ownerReference removed",
            ) from None

    def _warn(self, text: str) -> None:
        if text not in self.warnings:
            self.warnings.append(text)


def _is_injected(job: PipelineJob) -> bool:
    """Return whether the webhook will change the pods of the new Job, without a dry run.

    The webhook has labelled the old pods if it changed them. If there are none, the annotations decide.
    """
    annotations = trial_pod(job.manifest(), job.cron_job, 0)["metadata"]["annotations"]
    if not ParsedAnnotations.from_annotations(annotations).inject:
        return False
    if job.pods:
        return all(COORDINATED_LABEL in pod.labels for pod in job.pods)
    return any(name.startswith(PREFIX) for name in annotations)


def _fits_quota(message: str, part: str) -> bool:
    """Return whether `message` is a refusal by a quota, and the amounts in its `part` are within the limits.

    The message ends like `exceeded quota: q, requested: pods=1, used: pods=4, limited: pods=4`. `part` is `requested`
    or `used`.
    """
    parts = dict(re.findall(r"(requested|used|limited): (\S+)", message.partition("exceeded quota")[2]))
    try:
        amounts, limits = (dict(re.findall(r"([^,=]+)=([^,]+)", parts[name])) for name in (part, "limited"))
        return all(
            milli(amount, name, may_be_zero=True) <= milli(limits[name], name, may_be_zero=True)
            for name, amount in amounts.items()
        )
    except KeyError, InvalidInput:
        return False
