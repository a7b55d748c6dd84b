"""Workloads and Services of the namespace shop, for `koncli check`."""

from koncli.commands.check import examine
from konductor_core.check.documents import Document


def workload(kind, name, spec, own=None, **annotations):
    named = {f"konductor.io/{key.replace('_', '-')}": value for key, value in annotations.items()}
    pod = {"containers": [{"name": "main", "command": ["true"]}]}
    pod["restartPolicy"] = "Never" if kind == "Job" else "Always"
    template = {"metadata": {"annotations": named, "labels": {"app": name, "release": "2"}}, "spec": pod}
    return {
        "apiVersion": "batch/v1" if kind == "Job" else "apps/v1",
        "kind": kind,
        "metadata": {"name": name, "namespace": "shop", "annotations": own or {}},
        "spec": {"template": template, **spec},
    }


def job(name, spec=None, **more):
    return workload("Job", name, spec or {}, **more)


def server(name, replicas=2, **more):
    return workload("Deployment", name, {"replicas": replicas}, **more)


def cron_job(name, **more):
    spec = {"schedule": "0 1 * * *", "jobTemplate": {"spec": job(name, **more)["spec"]}}
    return job(name) | {"kind": "CronJob", "spec": spec}


def service(name):
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"selector": {"app": name}}}


def report_of(documents, **options):
    return examine([Document(body, "f", line) for line, body in enumerate(documents, 1)], **options)


def namespace(name, annotations):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "annotations": annotations}}


def said(documents):
    report = report_of(documents)
    return [*map(str, report.findings), *report.warnings]
