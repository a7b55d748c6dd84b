"""Imports the parts of Airflow that have moved to `airflow.sdk` since 3.0. Later versions warn of the former paths."""

try:
    from airflow.sdk import BaseHook, BaseNotifier, timezone
except ImportError:
    from airflow.hooks.base import BaseHook
    from airflow.sdk.bases.notifier import BaseNotifier
    from airflow.utils import timezone

try:
    from airflow.sdk import conf
except ImportError:
    from airflow.configuration import conf

try:
    from airflow.sdk.exceptions import AirflowFailException, AirflowSensorTimeout, AirflowSkipException
except ImportError:
    from airflow.exceptions import AirflowFailException, AirflowSensorTimeout, AirflowSkipException

__all__ = [
    "AirflowFailException",
    "AirflowSensorTimeout",
    "AirflowSkipException",
    "BaseHook",
    "BaseNotifier",
    "conf",
    "timezone",
]
