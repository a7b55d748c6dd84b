"""The manifests of a scenario, as a user would write them."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from tests.e2e import cluster
from tests.e2e.scenarios import own_locks
from tests.e2e.scenarios.recorder import LABEL, READ_GRANT_FILES, READINESS_PROBE, WORK
from tests.e2e.scenarios.steps import RUN

if TYPE_CHECKING:
    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.scenario import Scenario
    from tests.e2e.scenarios.steps import Step

MISSING_IMAGE: Final = "localhost/missing:1"
JOB_UID: Final = "batch.kubernetes.io/controller-uid"
INIT_APP: Final = "work"
"""The name of the recorded app where it is an init container."""
LOCKS_ITSELF: Final = "locks-itself"
"""The label of a pod whose app locks through the local API or with koncli."""
_FIELDS: Final = {
    "SCENARIO": "metadata.namespace",
    "POD": "metadata.name",
    "JOB": f"metadata.labels['{JOB_UID}']",
    "TASK": "metadata.labels['task']",
}


@dataclass(frozen=True)
class Manifests:
    """The locks are in the namespace `host`. `recorder` is an address, and `node` the node that may be full."""

    scenario: Scenario
    namespace: str
    host: str
    recorder: str
    node: str
    batch: str
    """The value of `LABEL` on all namespaces of one `make scenarios`."""

    def namespaces(self) -> list[Document]:
        listed = [{"name": self.namespace, "labels": {"konductor.io/enabled": "true"}}]
        if self.host != self.namespace:
            listed.append({"name": self.host, "annotations": {"konductor.io/shared-with": self.namespace}})
        for metadata in listed:
            metadata.setdefault("labels", {})[LABEL] = self.batch
        return [{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata} for metadata in listed]

    def lock(self) -> Document:
        traits = self.scenario.traits
        return _object(traits.lock_kind, self.host, "staging", {"ttl": "1m"} | traits.lock_spec)

    def objects(self) -> list[Document]:
        scenario, objects = self.scenario, [self.lock()]
        if scenario["several"] == "yes":
            objects.append(_object("Mutex", self.host, "schema", {"ttl": "1m"}))
        expected = {"patched": 1, "tested": 1, "deployed": scenario.deploy.width}
        if not scenario.test.waits_for:
            expected["tested"] += expected.pop("deployed")
        for name, count in expected.items():
            spec = {"expected": count, "keyed": True, "timeout": "2h"} | scenario.traits.barrier_spec
            objects.append(_object("Barrier", self.namespace, name, spec))
        if scenario["behind"] == "gate":
            condition = {"type": "Job", "name": scenario.deploy.name}
            if scenario.has_gate_on_barrier:
                condition = {"type": "Barrier", "name": "deployed", "key": RUN}
            objects.append(_object("Gate", self.namespace, "deployed", {"conditions": [condition]}))
        if scenario["room"] == "quota":
            # Unlike a quota of CPU or memory, this one admits pods that request nothing.
            quota = _object("ResourceQuota", self.namespace, "room", {"hard": {"requests.ephemeral-storage": "1Mi"}})
            objects.append(quota | {"apiVersion": "v1"})
        return objects

    def job(self, step: Step) -> Document:
        traits = self.scenario.traits
        spec = {"backoffLimit": self.scenario.retries(step), **traits.job_spec}
        if step == self.scenario.deploy:
            spec |= traits.deploy_spec
        spec["template"] = self._template(step)
        return _object("Job", self.namespace, step.name, spec) | {"apiVersion": "batch/v1"}

    def task(self, step: Step, task: str, number: int) -> Document:
        """Return one try of a task, as a tool without Jobs makes it."""
        pod = {"apiVersion": "v1", "kind": "Pod", **self._template(step)}
        pod["metadata"] |= {"name": f"{task}-try{number}", "namespace": self.namespace}
        pod["metadata"]["labels"]["task"] = task
        pod["metadata"]["annotations"]["konductor.io/arrival-id"] = step.name
        if self.scenario["last-try"] == "said":
            pod["metadata"]["annotations"]["konductor.io/last-try"] = str(number > self.scenario.retries(step))
        return pod

    def _template(self, step: Step) -> Document:
        scenario, labels, annotations = self.scenario, {"step": step.name}, self._annotations(step)
        env = [{"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}} for name, path in _FIELDS.items()]
        spec = cluster.pod(step.name, "", env=[*env, {"name": "RECORDER", "value": self.recorder}])["spec"]
        spec |= {"terminationGracePeriodSeconds": 900, "automountServiceAccountToken": False}
        spec["securityContext"]["runAsUser"] = 65532
        (app,) = spec["containers"]
        if scenario.traits.works_in_init:
            spec |= {"initContainers": [app], "containers": [app | {"command": ["true"], "env": []}]}
            app["name"] = INIT_APP
        before, after = READ_GRANT_FILES, ""
        if scenario.locks_itself(step):
            before, after = own_locks.commands(scenario, step, self.host)
            labels[LOCKS_ITSELF] = "true"
        if scenario["early-release"] == "koncli":
            schema = " mutex/schema" if step.locks_schema else ""
            before += f"release='koncli release {scenario.lock}{schema} -n {self.host}'\n"
        app["command"] = ["bash", "--posix", "-c", f"{before}{WORK}{after}exit $code\n"]
        if scenario.releases_when_ready(step):
            app["readinessProbe"] = READINESS_PROBE
        if scenario.releases_when_ready(step) and scenario["early-release"] == "ready":
            annotations["early-release"] = "ready"
            del annotations["sidecar"]  # `ready` implies it
        if step == scenario.chosen and scenario["app"] == "no-image":
            app |= {"image": MISSING_IMAGE, "imagePullPolicy": "Never"}
            annotations["start-timeout"] = "10s"
        if scenario.is_large(step) and scenario["room"] == "quota":
            app["resources"] = {"requests": {"ephemeral-storage": "1Mi"}}
        elif scenario.is_large(step):
            # The node is full for this namespace alone.
            labels["size"] = "large"
            apart = {"labelSelector": {"matchLabels": {"size": "large"}}, "topologyKey": "kubernetes.io/hostname"}
            spec["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}}
            spec["nodeSelector"] = {"kubernetes.io/hostname": self.node}
        annotations = {f"konductor.io/{name}": value for name, value in annotations.items()}
        return {"metadata": {"labels": labels, "annotations": annotations}, "spec": spec | scenario.traits.pod_spec}

    def _annotations(self, step: Step) -> dict[str, str]:
        scenario = self.scenario
        annotations = {"run": step.run, "arrive-barrier": step.arrives_at.split("/")[1], "arrive-on": step.arrives_on}
        request = f"{scenario.lock_name}={step.amount}" if step.amount else scenario.lock_name
        annotations[f"acquire-{scenario.traits.lock_kind.lower()}"] = request
        if step.locks_schema:
            annotations["acquire-mutex"] = f"{request}, schema" if "acquire-mutex" in annotations else "schema"
        if self.host != self.namespace:
            annotations["acquire-namespace"] = self.host
        if step.awaits_job:
            by_label = f"job[step={scenario.deploy.name}]:1"  # a Job has the labels of its template
            annotations["wait-for"] = by_label if scenario["behind"] == "selector" else step.waits_for
        elif step.waits_for:
            annotations[f"wait-{scenario['behind']}"] = "deployed"
        if scenario.hold_of(step) == "job":
            annotations["hold-until"] = "job"
        elif scenario.hold_of(step) == "barrier":
            annotations["hold-until"] = step.ends_with.removesuffix(f"/{step.run}")
        annotations |= scenario.traits.annotations
        if scenario.locks_itself(step):
            return _without_acquires(annotations, has_api=scenario.locked_by(step) == "api")
        return annotations if scenario.has_sidecar(step) else _without_sidecar(annotations)


def _without_acquires(annotations: dict[str, str], *, has_api: bool) -> dict[str, str]:
    names = {"run", "arrive-barrier", "arrive-on", "wait-barrier", "wait-gate", "wait-for"}
    if annotations.keys() & {"wait-barrier", "wait-gate", "wait-for"}:
        names.add("wait-mode")
    if has_api:
        names |= {"api", "acquire-namespace"}
    return {name: value for name, value in (annotations | {"api": "true"}).items() if name in names}


def _without_sidecar(annotations: dict[str, str]) -> dict[str, str]:
    left_out = {"acquire-for", "early-release"}
    if annotations.get("on-lost") == "signal":
        left_out.add("on-lost")
    kept = {name: value for name, value in annotations.items() if name not in left_out}
    return kept | {"sidecar": "false", "schedule-timeout": "10s"}


def _object(kind: str, namespace: str, name: str, spec: Document) -> Document:
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": metadata, "spec": spec}
