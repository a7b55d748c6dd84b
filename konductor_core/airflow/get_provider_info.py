"""The description that Airflow finds through the entry point `apache_airflow_provider`."""

from __future__ import annotations

__all__ = ["get_provider_info"]


def get_provider_info() -> dict[str, object]:
    """Return the provider's name, and its connection type with the labels of its form."""
    connection_type = {
        "connection-type": "konductor",
        "hook-class-name": "konductor_core.airflow.hooks.KonductorHook",
        "hook-name": "Konductor",
        "ui-field-behaviour": {
            "hidden-fields": [],
            "relabeling": {"host": "Redis URL", "schema": "Namespace"},
            "placeholders": {"host": "rediss://konductor-redis.konductor-system.svc:6380/0"},
        },
    }
    return {
        "package-name": "koncli",
        "name": "Konductor",
        "description": "Barriers, gates and semaphores that DAGs share with Kubernetes Jobs",
        "connection-types": [connection_type],
    }
