"""The production checklist and the chart's notes say how Prometheus gets the alerts, and how to check that."""

import os
import re
import signal
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.deploy.rendering import CHART, ROOT, named, render, run
from tests.support import needs
from tests.support.servers import free_port, until

pytestmark = pytest.mark.extended

CHECKLIST = (ROOT / "docs/production.md").read_text(encoding="utf-8")
TURN_ON = ("metrics.serviceMonitor.enabled=true", "metrics.prometheusRule.enabled=true")
LABELS = ("metrics.serviceMonitor.labels.release", "metrics.prometheusRule.labels.release")
LABELLED = tuple(f"{value}=stack" for value in LABELS)
PROXY = "/api/v1/namespaces/monitoring/services/prometheus-operated:9090/proxy"
"""The path below which the API server passes requests on to the Service that the Prometheus operator makes."""


def notes(*values: str) -> str:
    done = run("helm", "install", "konductor", str(CHART), "--dry-run=client", *(f"--set={value}" for value in values))
    assert done.returncode == 0, done.stderr
    return done.stdout.partition("NOTES:")[2]


def command_in(text: str) -> str:
    """Return the command that lists the loaded alerts, on one line, or nothing."""
    match = re.search(r"kubectl get --output= --raw .*\\\n.*", text)
    return re.sub(r"\\\n +", "", match[0]) if match else ""


def test_the_values_of_the_checklist_give_the_label_that_kube_prometheus_stack_selects() -> None:
    assert all(f"`{value}`" in CHECKLIST for value in (*TURN_ON, *LABELS))
    documents = render("", *TURN_ON, *LABELLED)
    for kind in ("ServiceMonitor", "PrometheusRule"):
        assert named(documents, kind, "konductor")["metadata"]["labels"]["release"] == "stack"


@pytest.mark.parametrize(
    "values, names_labels, has_command",
    [
        ((), False, False),
        (TURN_ON[:1], True, False),
        (TURN_ON, True, True),
        ((*TURN_ON, LABELLED[0]), True, True),
        ((*TURN_ON, LABELLED[1]), True, True),
        ((*TURN_ON, *LABELLED), False, True),
    ],
)
def test_the_notes_name_the_labels_while_one_is_missing(values, names_labels, has_command) -> None:
    text = notes(*values)
    assert [value in text for value in LABELS] == [names_labels, names_labels]
    assert command_in(text) == (command_in(CHECKLIST) if has_command else "")


def test_the_command_lists_the_alerts_only_when_prometheus_has_loaded_them(tmp_path: Path) -> None:
    """Prometheus serves below the path of the API server's proxy, so that kubectl can take it for the API server."""
    rules = named(render("", *TURN_ON), "PrometheusRule", "konductor")["spec"]
    address = f"127.0.0.1:{free_port()}"
    (tmp_path / "prometheus.yaml").write_text("rule_files: [rules-*.yaml]")
    kubeconfig = {
        "current-context": "local",
        "contexts": [{"name": "local", "context": {"cluster": "local"}}],
        "clusters": [{"name": "local", "cluster": {"server": f"http://{address}"}}],
    }
    (tmp_path / "kubeconfig").write_text(yaml.safe_dump(kubeconfig))
    path = f"{Path(needs.program('kubectl')).parent}{os.pathsep}{os.environ['PATH']}"
    env = {"PATH": path, "HOME": str(tmp_path), "KUBECONFIG": str(tmp_path / "kubeconfig")}

    def output_of(command: str) -> str:
        return subprocess.run(command, shell=True, env=env, capture_output=True, text=True, check=False).stdout

    flags = ["--config.file=prometheus.yaml", "--storage.tsdb.path=data", f"--web.listen-address={address}"]
    prometheus = [needs.program("prometheus"), *flags, f"--web.route-prefix={PROXY}"]
    with subprocess.Popen(prometheus, cwd=tmp_path, stderr=subprocess.DEVNULL) as server:
        try:
            until(lambda: "success" in output_of(f"kubectl get --raw {PROXY}/api/v1/rules"), "Prometheus is ready")
            assert output_of(command_in(CHECKLIST)) == ""
            (tmp_path / "rules-konductor.yaml").write_text(yaml.safe_dump(rules))
            server.send_signal(signal.SIGHUP)
            until(lambda: output_of(command_in(CHECKLIST)), "Prometheus has loaded the rules")
            listed = output_of(command_in(CHECKLIST))
        finally:
            server.kill()
    (group,) = rules["groups"]
    assert listed.split() == [f'"name":"{rule["alert"]}"' for rule in group["rules"] if "alert" in rule]
