"""Apps with annotations, and the commands of the pages that bypass, move or remove their Konductor."""

import json
import re
import subprocess

from tests.docs.blocks import ROOT
from tests.e2e.pods import annotated, job
from tests.e2e.programs import STAY, eventually


def commands(page, heading):
    """Return the shell blocks directly below a heading."""
    sections = re.split(r"\n#+ ", (ROOT / "docs" / page).read_text(encoding="utf-8"))
    (section,) = (text for text in sections if text.startswith(f"{heading}\n"))
    found = re.findall(r"(?s)```sh\n(.*?)```", section)
    assert found
    return found


def run(namespace, *blocks, folder=ROOT):
    """Run blocks for the test's namespace, and return their output. Other namespaces have other tests' leftovers."""
    script = "".join(blocks).replace("NS=shop\n", "").replace(" -A ", ' -n "$NS" ')
    command = ["bash", "-eo", "pipefail", "-c", f"NS={namespace.name}\n{script}"]
    return subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, text=True, check=True).stdout


def app(name, kind="Deployment", **annotations):
    pod = annotated(name, STAY, **annotations)
    metadata = {"labels": {"app": name, "version": "1"}, "annotations": pod["metadata"]["annotations"]}
    template = {"metadata": metadata, "spec": {**pod["spec"], "restartPolicy": "Always"}}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def running_pods(namespace, *apps):
    """Wait until each app has its one running pod, and return the uids of those pods."""

    def uids():
        selectors = f"--selector=app in ({','.join(apps)})", "--field-selector=status.phase=Running"
        pods = json.loads(namespace("get", "pods", *selectors, "-o", "json"))["items"]
        return {pod["metadata"]["uid"] for pod in pods if "deletionTimestamp" not in pod["metadata"]}

    eventually(f"{apps} run", lambda: len(uids()) == len(apps))
    return uids()


def replace_pods(namespace, *apps):
    """Fail unless each app gets a new running pod."""
    namespace("delete", "pods", f"--selector=app in ({','.join(apps)})")
    running_pods(namespace, *apps)


def release(namespace):
    """Start the app `web` after a Job, and delete that Job. The app `idle` awaits the same Job without a pod."""
    idle = app("idle", wait_for="job/migrate", run="1")
    idle["spec"]["replicas"] = 0
    namespace.apply(app("web", wait_for="job/migrate"), idle, job("migrate", annotated("migrate", "true", run="1")))
    running_pods(namespace, "web")
    columns = "jsonpath={..outcome.state} {..proof.kind}"
    eventually(
        "the outcome and its proof are stored",
        lambda: {"Complete", "Deployment"} <= set(namespace("get", "waitrecords", "-o", columns).split()),
    )
    namespace("delete", "job/migrate")
