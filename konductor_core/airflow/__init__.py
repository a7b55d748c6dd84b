"""Konductor's provider for Apache Airflow.

This module must not import Airflow, because Airflow imports this module during its own start.
"""

from konductor_core.airflow.pods import pod_annotations
from konductor_core.airflow.templates import DAY

__all__ = ["DAY", "pod_annotations"]
