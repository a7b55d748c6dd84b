"""Short manifests of CronJobs and their resources."""

from koncli.commands.check import examine
from konductor_core.check.documents import Document

DAY = "$(scheduled:%Y-%m-%d)"


def thing(kind, name, **spec):
    return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def job(name, *command, shards=1, **annotations):
    named = {f"konductor.io/{each.replace('_', '-')}": value for each, value in annotations.items() if value}
    pod = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "x", "command": [*command] or ["true"]}]}
    spec = {"template": {"metadata": {"annotations": named}, "spec": pod}, "completions": shards}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}


def cron(schedule, made, **spec):
    return {**made, "kind": "CronJob", "spec": {"schedule": schedule, "jobTemplate": {"spec": made["spec"]}, **spec}}


def checked(*documents):
    return examine([Document(each, "f", 1) for each in documents])
