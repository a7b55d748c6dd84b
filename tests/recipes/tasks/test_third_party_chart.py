"""The task page on other people's charts, with a chart whose migration has a generated name."""

import json

import pytest

from tests.recipes.apps import CONTAINER, App
from tests.recipes.pages import block
from tests.recipes.tasks.shop import pods, waits
from tests.support import needs

LABELS = {"app.kubernetes.io/instance": "{{ .Release.Name }}", "app.kubernetes.io/version": "{{ .Values.image.tag }}"}
POST_HOOK = {"helm.sh/hook": "post-install,post-upgrade", "helm.sh/hook-delete-policy": "hook-succeeded"}


def save_chart(folder, annotations):
    containers = [{"name": "main", **CONTAINER}]
    labels = {**LABELS, "app.kubernetes.io/component": "migrate"}
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "migrate-{{ randAlpha 5 | lower }}", "labels": labels, "annotations": annotations},
        "spec": {
            "template": {
                "metadata": {"labels": labels, "annotations": "OF_JOB"},
                "spec": {"restartPolicy": "Never", "containers": containers},
            }
        },
    }
    template = {
        "metadata": {"labels": {**LABELS, "app": "web"}, "annotations": "VALUES"},
        "spec": {"containers": containers},
    }
    spec = {"selector": {"matchLabels": {"app": "web"}}, "template": template}
    web = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}
    (folder / "example/forum/templates").mkdir(parents=True)
    (folder / "example/forum/Chart.yaml").write_text("{apiVersion: v2, name: forum, version: 1.0.0}")
    (folder / "example/forum/values.yaml").write_text("{image: {tag: v1}, migration: {podAnnotations: {}}}")
    text = f"{json.dumps(job)}\n---\n{json.dumps(web)}".replace('"VALUES"', "{{ toJson .Values.podAnnotations }}")
    text = text.replace('"OF_JOB"', "{{ toJson .Values.migration.podAnnotations }}")
    (folder / "example/forum/templates/all.yaml").write_text(text)


def migrates_and_serves(namespace, version):
    selector = f"app.kubernetes.io/version={version}"
    waits(namespace, f"app=web,{selector}", "is Running")
    (migration,) = pods(namespace, f"app.kubernetes.io/component=migrate,{selector}")
    App(namespace, migration).starts()
    namespace("exec", migration, "--", "sh", "-c", "echo 0 >/dev/shm/code", check=False)
    (web,) = pods(namespace, f"app=web,{selector}")
    App(namespace, web).starts()


@pytest.mark.parametrize("hook", [{}, POST_HOOK], ids=["no hook", "post hook"])
@pytest.mark.parametrize("recipe", ["konductor.io/run", "$(label:"], ids=["run", "label"])
def test_the_app_waits_for_the_migration_of_its_version(follow, namespace, processes, hook, recipe):
    with follow("use-a-third-party-chart") as reader:
        save_chart(reader.folder, hook)
        values = block("../tasks/use-a-third-party-chart", recipe)
        (reader.folder / "values.yaml").write_text(values)
        *checks, install = reader.unread.pop().text.splitlines()
        printed = reader.types("\n".join(checks))
        assert ("post-install hook" in printed) if hook else (printed == "")
        for version in ("v1", "v2"):
            (reader.folder / "values.yaml").write_text(values.replace("v1", version))
            helm = processes.start(needs.program("helm"), *install.split()[1:], f"--set=image.tag={version}")
            migrates_and_serves(namespace, version)
            assert helm.wait() == 0
