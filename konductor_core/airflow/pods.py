"""Annotations for the pods of Airflow's Kubernetes operators."""

from __future__ import annotations

from konductor_core.airflow import templates
from konductor_core.pods.annotations import PREFIX

__all__ = ["pod_annotations"]

_DEFAULTS = {
    "run": templates.RUN,
    "arrival_id": templates.TASK,
    "last_try": templates.LAST_TRY,
    "main_container": "base",
}


def pod_annotations(**values: str | int | list[str] | tuple[str, ...] | None) -> dict[str, str]:
    """Return the `annotations` of a `KubernetesPodOperator`, which renders their templates.

    Each argument is an annotation: `wait_barrier="extracted"` gives `konductor.io/wait-barrier`. `run`, `arrival_id`,
    `last_try` and `main_container` have defaults, and None leaves one out. The webhook checks names and values.
    """
    annotations = {}
    for argument, value in (_DEFAULTS | values).items():
        name = PREFIX + argument.replace("_", "-")
        if isinstance(value, bool):
            annotations[name] = str(value).lower()
        elif isinstance(value, list | tuple):
            annotations[name] = ", ".join(value)
        elif value is not None:
            annotations[name] = str(value)
    return annotations
