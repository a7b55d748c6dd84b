"""Recognises the pods of Airflow, Argo Workflows, Dagster and Tekton by their labels, and finds their pitfalls.

A pod *arrives* when a barrier or wait group counts it. `requested` is the pod's parsed annotations.
"""

import re
from typing import TYPE_CHECKING, Final

from konductor_core.values.kube_objects import command_of

if TYPE_CHECKING:
    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.pods.plan import Plan
    from konductor_core.values.kube_objects import KubePod
    from konductor_core.values.shapes import Json

__all__ = ["exit_code_warning", "has_tool_init", "is_tool_container", "results_warning"]

POD_MESSAGE_BYTES: Final = 12 * 1024
CONTAINER_MESSAGE_BYTES: Final = 4 * 1024
"""The kubelet's limits for termination messages. It divides that of the pod evenly between all containers."""

_DAGSTER_FAILS_POD: Final = re.compile(r'"set_exit_code_on_failure":\s*true')
"""What `fail_pod_on_run_failure` puts into the arguments of a run's pod."""


def exit_code_warning(pod: KubePod, requested: ParsedAnnotations) -> str:
    """Return a warning if a pod arrives on success, although its tool exits with 0 after failed work too. Else "".

    The webhook refuses a new pod or workload with this text. Pods of a workload that exists already get an Event.
    """
    # With `arrive-on: completion`, only the last try arrives after a failure.
    is_earlier_try = requested.arrive_on == "completion" and not requested.is_last_try
    needs_success = requested.arrive_on == "success" or is_earlier_try
    if not requested.arrives or not needs_success:
        return ""
    if pod.labels.get("kubernetes_executor") == "True":
        return (
            "a pod of Airflow's KubernetesExecutor exits with 0 when its task fails, and so arrives: remove the "
            "annotation that arrives, and arrive with konductor_core.airflow, or use a KubernetesPodOperator"
        )
    if "dagster/run-id" in pod.labels and pod.labels.get("app.kubernetes.io/component") == "run_worker":
        commands = [" ".join(command_of(container)) for container in pod.app_containers]
        if not any(_DAGSTER_FAILS_POD.search(command) for command in commands):
            return (
                "a pod of Dagster's run launcher exits with 0 when its run fails, and so arrives: "
                "set fail_pod_on_run_failure in the launcher's configuration"
            )
    return ""


def has_tool_init(pod: KubePod) -> bool:
    """Return whether a pod's init containers are those with which Tekton or Argo Workflows prepares every pod."""
    return "tekton.dev/taskRun" in pod.labels or "workflows.argoproj.io/workflow" in pod.labels


def is_tool_container(pod: KubePod, init_container: Json) -> bool:
    """Return whether Tekton or Argo Workflows has added an init container. A Tekton task cannot have others."""
    if "workflows.argoproj.io/workflow" in pod.labels:
        return init_container.get("name") == "init"
    return "tekton.dev/taskRun" in pod.labels


def results_warning(injected: KubePod, plan: Plan) -> str:
    """Return a warning if the added containers leave a pod of Tekton less room for its results. Else ""."""
    if "tekton.dev/taskRun" not in injected.labels or not plan.adds_containers:
        return ""
    limit = POD_MESSAGE_BYTES // (len(injected.init_containers) + len(injected.app_containers))
    if limit >= CONTAINER_MESSAGE_BYTES:
        return ""
    return (
        f"the added containers cut each termination message, which carries a Tekton step's results, to {limit} bytes: "
        "pass larger results in a workspace, or call koncli in the step instead"
    )
