"""The page about injection shows what injection does."""

import re

import yaml

from konductor_core import __version__
from konductor_webhook.injection.containers import SLIM_IMAGE, Defaults
from tests.deploy.rendering import ROOT
from tests.webhook.pods import admitted

PAGE = (ROOT / "docs/how-injection-works.md").read_text(encoding="utf-8")

BLOCKS = re.findall(r"^```yaml\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
BEFORE, AFTER = (yaml.safe_load(block) for block in BLOCKS[:2])
DEFAULTS = Defaults(image=f"{SLIM_IMAGE}:{__version__}")


def test_the_example_gets_the_init_containers_that_the_page_shows() -> None:
    injection = admitted(BEFORE, DEFAULTS)
    abridged = [
        {field: container[field] for field in ("name", "args", "restartPolicy") if field in container}
        for container in injection.pod["spec"]["initContainers"]
    ]
    assert abridged == AFTER
    assert not injection.warnings


def test_the_page_names_the_variables_labels_and_resources_that_the_example_gets() -> None:
    pod = admitted(BEFORE, DEFAULTS).pod
    (app,) = pod["spec"]["containers"]
    names = {variable["name"] for variable in app["env"]} | set(pod["metadata"]["labels"])
    assert names <= set(re.findall(r"`([^`\n]+)`", PAGE))
    resources = pod["spec"]["initContainers"][-1]["resources"]
    sentence = "request {requests[cpu]} CPU and {requests[memory]}, with limits of {limits[cpu]} and {limits[memory]}"
    assert sentence.format(**resources) in " ".join(PAGE.split())
