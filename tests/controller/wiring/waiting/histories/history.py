"""Plays the users and Kubernetes, and keeps the model's books. Each public method is one step of a history."""

import asyncio
from itertools import count

from konductor_core.pods.annotations import COORDINATED_LABEL, STOPPED, SUPERSEDED
from konductor_core.rules.arrivals import tombstones
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.values.identity import ObjectRef
from tests.controller.emulation.workloads import rolled_out
from tests.controller.wiring.waiting.histories.model import Job, Revision, can_start
from tests.controller.wiring.waiting.histories.servers import Etcd, run_replica
from tests.controller.wiring.waiting.revisions import now
from tests.controller.wiring.waiting.shop import GATED
from tests.controller.wiring.world import merged

CALM = 40
"""Seconds in which the leader catches up with its watches, and the pause after a deleted Job passes."""
DECISION = 1.5
"""Seconds from a read of the API to the removal of the scheduling gate. A standby takes the longest."""


class History:
    """The app `web` is of one `kind`, and waits for the Jobs in `wait_for` and for the Deployment `db`."""

    def __init__(self, world, kind, wait_for, *, has_run):
        self._world, self._kind, self._wait_for, self._has_run = world, kind, wait_for, has_run
        self.etcd, self.faults, self._ids = Etcd(self._written), [], count(1)
        self._replicas, self._lags = {}, {"leader": {}, "standby": {}}
        self._jobs, self._keys, self._revisions = [], {}, []
        self._template = self._current = None
        self._gated, self._allowed_at = {}, {}
        self._is_db_ready, self._number = False, 0
        self._known, self._known_jobs = (set(), set()), []
        self._job_pods, self._leaving, self._longest_lag = {}, [], 0

    # ---- Jobs

    def start_job(self, name, run):
        self.delete_job(name)
        job = Job(name, self._template.run if run == "the app's" else run)
        self._jobs.append(job)
        annotations = {"konductor.io/acquire-mutex": "m", "konductor.io/run": job.run or None}
        spec = {"template": {"metadata": {"annotations": annotations}}}
        self._keys[job] = self._create("Job", name, {"metadata": {"labels": {"stage": "x"}}, "spec": spec})
        self._job_pods[job] = self._create_pod(self._keys[job], spec["template"])
        self._note()

    def end_job(self, name, state):
        job = self._job(name)
        if job is None or job.state != "Running":
            return
        job.state, job.ended_second = state, int(self._world.now)
        marks = {"annotations": {STOPPED: SUPERSEDED} if state == "Stopped" else {}}
        phase, end = ("Failed", "Failed") if state == "Failed" else ("Succeeded", "Complete")
        self._patch(self._job_pods[job], {"metadata": marks, "status": {"phase": phase}})
        condition = {"type": end, "status": "True", "lastTransitionTime": now(self._world)}
        self._patch(self._keys[job], {"status": {"conditions": [condition], "succeeded": int(end == "Complete")}})
        self._note()

    def delete_job(self, name):
        if job := self._job(name):
            job.exists = False
            self.etcd.put(self._keys[job], None)
            if job.state == "Stopped":
                self._bury(self._job_pods[job])

    def run_job(self, name, run, state):
        self.start_job(name, run)
        self.end_job(name, state)

    def run_hook(self, name, run, state):
        self.run_job(name, run, state)
        self.delete_job(name)

    # ---- the app

    def reinstall(self):
        self.uninstall()
        self._keys["web"] = self._create(self._kind, "web", {})
        self._apply(Revision(next(self._ids), self._wait_for, "v1" if self._has_run else "", 1, 0))

    def uninstall(self):
        if "web" in self._keys:
            self.etcd.put(self._keys.pop("web"), None)
        self._gated, self._revisions, self._current = {}, [], None

    def release(self, version, image):
        """Going back to an earlier release keeps the mark of a restart, as under Helm."""
        old = self._template
        self._apply(Revision(old.installation, old.wait_for, version if self._has_run else "", image, old.restart))

    def restart_app(self):
        old = self._template
        self._apply(Revision(old.installation, old.wait_for, old.run, old.image, next(self._ids)))

    def make_revision(self):
        """Kubernetes may do this late, as with the strategy Recreate."""
        wanted = self._template
        same = (old for old in self._revisions if (old.template, old.restart) == (wanted.template, wanted.restart))
        revision = next(same, wanted)
        if revision is self._current:
            return
        revision.previous, self._current, self._number = self._current, revision, self._number + 1
        for other in self._revisions:
            if other.previous is revision:  # Kubernetes takes the revision out of its former place
                other.previous = None
        spec = {"spec": {"template": _pod_template(revision)}}
        kind, body = "ControllerRevision", {"data": spec, "revision": self._number}
        if self._kind == "Deployment":
            number = {"deployment.kubernetes.io/revision": str(self._number)}
            kind, body = "ReplicaSet", {**spec, "metadata": {"annotations": number}}
        if revision in self._revisions:
            self._patch(self._keys[revision], body)
        else:
            self._revisions.append(revision)
            self._keys[revision] = self._create(kind, f"web-{next(self._ids)}", body, self._keys["web"])
        self._patch(self._keys["web"], {"status": {"observedGeneration": self._number}})

    def add_pod(self):
        self.make_revision()
        key = self._keys[self._current]
        body = merged(_pod_template(self._current), {**GATED, "status": {"phase": "Pending"}})
        body["metadata"]["labels"] = {"controller-revision-hash": key.name.removeprefix("web-")}
        self._gated[self._create_pod(key if self._kind == "Deployment" else self._keys["web"], body)] = self._current

    def delete_pods(self):
        self._cut_short()
        for key, revision in self._gated.items():
            self._leaving.append((revision, self._world.now))
            self.etcd.put(key, None)
        self._gated = {}

    def set_database(self, is_ready):
        self._is_db_ready = is_ready
        self._create("Deployment", "db", {"status": rolled_out(int(is_ready), 1)})

    # ---- the controllers

    def stop(self, *roles):
        self._cut_short()
        for role in roles:
            if role in self._replicas:
                self._replicas.pop(role).cancel()
        if "leader" in roles:
            self._known = set(), set()

    def restart(self, *roles):
        self.stop(*roles)
        for role in roles:
            replica = run_replica(self._world, self.etcd, self._lags[role], leads=role == "leader")
            self._replicas[role] = asyncio.create_task(replica)

    def lag(self, role, kind, seconds):
        self._lags[role][self._kind if kind == "workload" else kind] = seconds
        self._longest_lag = max(self._longest_lag, seconds)

    # ---- time, and the books

    async def wait(self, seconds):
        for _ in range(2):  # the collector also deletes what a replica writes for a deleted owner
            self.etcd.collect_garbage()
            self._note()
            if seconds:
                await self._world.wait(seconds / 2)
        self._note()
        assert not [task for task in self._replicas.values() if task.done()]
        if seconds >= CALM and "leader" in self._replicas:
            self._note_what_was_seen()
            self.faults += [f"{key.name} is stuck" for key in self._gated if self._can_start(key, must=True)]

    def _note(self):
        moment = self._world.now
        # A replica whose watches lag still takes a former template, or a deleted pod, for present.
        lately = [revision for revision, left in self._leaving if moment <= left + self._longest_lag + DECISION]
        for job in filter(lambda job: job.exists, self._jobs):
            job.may_count |= _of_run(job, [self._template, *self._revisions, *lately])
            if job.ended_second == int(moment):
                job.may_count |= {revision.lineage for revision in (*self._gated.values(), *lately)}
        self._allowed_at |= {key: moment for key in self._gated if self._can_start(key, must=False)}

    def _note_what_was_seen(self):
        """The leader has followed the templates and pods that it knew after the last calm, and has seen all Jobs."""
        templates, pods = {self._template, *self._revisions}, set(self._gated)
        followed, waiting = self._known[0] & templates, self._known[1] & pods
        for job in self._jobs:
            is_news = job not in self._known_jobs
            waiters = _of_run(job, templates if job.exists else followed if is_news else ())
            if is_news:
                waiters |= {self._gated[key].lineage for key in waiting if not self._gated[key].has_started}
            if waiters:
                job.is_seen = True
            if waiters and job.state != "Running":
                job.must_count |= waiters
                job.is_end_seen = True
        self._known_jobs = [job for job in self._jobs if job.state != "Running" or not job.exists]
        # Without a pod that has a run, nothing tells a controller to watch the namespace.
        is_watched = self._known[0] or pods or any(job.exists and job.run for job in self._jobs)
        self._known = templates if is_watched else set(), pods

    def _can_start(self, key, *, must):
        return self._is_db_ready and can_start(self._gated[key], self._revisions, self._jobs, must=must)

    def _was_allowed(self, key):
        return self._world.now <= self._allowed_at.get(key, -CALM) + DECISION

    def _cut_short(self):
        # Guarantee "A revision passes a Job once": "The controller records the success in a WaitRecord resource before
        # the first pod starts."
        for key, revision in self._gated.items():
            revision.was_cut_short |= self._was_allowed(key)

    def _written(self, key, body):
        if key in self._gated and not body["spec"]["schedulingGates"]:
            self._note()
            if not self._was_allowed(key):
                self.faults.append(f"{key.name} starts early")
            self._gated.pop(key).has_started = True

    # ---- objects

    def _job(self, name):
        return next((job for job in self._jobs if job.name == name and job.exists), None)

    def _apply(self, template):
        if self._template:
            self._leaving.append((self._template, self._world.now))
        self._template = template
        self._patch(self._keys["web"], {"spec": {"template": _pod_template(template)}})

    def _bury(self, pod):
        """Write the tombstone of a stopped pod, as the webhook does before the pod's deletion."""
        data = tombstones.data_of(Attempt.of(self.etcd.objects[pod]))
        self._create("ConfigMap", pod.name, {"data": data}, namespace=self._world.store.system)

    def _create_pod(self, owner, body):
        labels = {"metadata": {"labels": {COORDINATED_LABEL: "true"}}}
        return self._create("Pod", f"pod-{next(self._ids)}", merged(body, labels), owner)

    def _create(self, kind, name, body, owner=None, namespace="etl"):
        key = ObjectRef(kind, namespace, name)
        metadata = {"name": name, "namespace": namespace, "uid": f"uid-{next(self._ids)}-"}
        metadata["creationTimestamp"] = now(self._world)
        if owner:
            version, uid = "batch/v1" if owner.kind == "Job" else "apps/v1", self.etcd.objects[owner]["metadata"]["uid"]
            reference = {"apiVersion": version, "kind": owner.kind, "name": owner.name, "uid": uid, "controller": True}
            metadata["ownerReferences"] = [reference]
        self.etcd.put(key, merged({"metadata": metadata}, body))
        return key

    def _patch(self, key, patch):
        self.etcd.put(key, merged(self.etcd.objects[key], patch))


def _of_run(job, revisions):
    return {revision.lineage for revision in revisions if job.run and revision.run == job.run}


def _pod_template(revision):
    annotations = {"konductor.io/wait-for": f"{revision.wait_for}, deployment/db"}
    annotations["kubectl.kubernetes.io/restartedAt"] = str(revision.restart)
    if revision.run:
        annotations["konductor.io/run"] = revision.run
    return {"metadata": {"annotations": annotations}, "spec": {"containers": [{"image": f"shop:{revision.image}"}]}}
