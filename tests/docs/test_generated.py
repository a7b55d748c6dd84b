"""The JSON schemas accept what a cluster does, and the references name every setting."""

import json
import re

import pytest
import yaml
from jsonschema import Draft7Validator

from konductor_core.models.crd_schema import crds
from tests.docs.blocks import ROOT


def errors(manifest):
    schema = ROOT / f"deploy/schemas/konductor.io/{manifest['kind'].lower()}_v1.json"
    return [error.message for error in Draft7Validator(json.loads(schema.read_text())).iter_errors(manifest)]


def test_the_schemas_accept_the_objects_of_all_examples():
    paths = [path for path in ROOT.glob("examples/**/*.yaml") if path.parent.name != "templates"]  # not those of Helm
    manifests = [manifest for path in paths for manifest in yaml.safe_load_all(path.read_text())]
    objects = [manifest for manifest in manifests if manifest and manifest.get("apiVersion") == "konductor.io/v1"]
    assert len(objects) > 20
    assert [error for manifest in objects for error in errors(manifest)] == []


@pytest.mark.parametrize(
    "kind,spec,error",
    [
        ("Barrier", {}, "'expected' is a required property"),
        ("Barrier", {"expected": 2, "timout": "1h"}, "'timout' was unexpected"),
        ("Mutex", {"ttl": "1 day"}, "does not match"),
        ("Semaphore", {"slots": ["a", "a"]}, "non-unique"),
        ("Semaphore", {"permits": 1, "overrides": [{"key": "a", "permit": 1}]}, "'permit' was unexpected"),
    ],
)
def test_the_schemas_refuse_typos(kind, spec, error):
    assert error in " ".join(errors({"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {}, "spec": spec}))


@pytest.mark.parametrize("spec", [None, {"ttl": None, "onConflict": None}])
def test_the_schemas_accept_empty_fields_as_the_api_server_does(spec):
    assert errors({"apiVersion": "konductor.io/v1", "kind": "Mutex", "metadata": {}, "spec": spec}) == []


@pytest.mark.parametrize("program", ["konductor_core/controller/main.py", "webhook/konductor_webhook/main.py"])
def test_the_reference_names_every_variable_of_a_program(program):
    page = (ROOT / "docs/reference/variables.md").read_text()
    assert [name for name in re.findall(r"KONDUCTOR_[A-Z_]+", (ROOT / program).read_text()) if name not in page] == []


def test_the_reference_describes_each_field_of_a_kind_once_and_a_shared_field_in_one_place():
    page = (ROOT / "docs/reference/resources.md").read_text()
    sections = dict(section.partition("\n")[::2] for section in re.split(r"\n#+ ", page))
    described = {title: re.findall(r"(?m)^\| `(\w+\.\w+)` ", text) for title, text in sections.items()}
    for kind, crd in crds().items():
        parts = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]
        spec, status = parts["spec"]["properties"], parts["status"]["properties"]
        wanted = [f"spec.{name}" for name in spec] + [f"status.{name}" for name in status if name not in spec]
        titles = [kind, *re.findall(r"(?m)^- \[(.+?)\]", sections[kind])]
        assert sorted(field for title in titles for field in described[title]) == sorted(wanted), kind
    assert page.count("| `spec.keyTTL` |") == page.count("| `status.holds[].steps` |") == 1
