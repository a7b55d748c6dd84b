"""The library of Redis Functions fits into its ConfigMap, with kubectl and with Helm, and has room to grow."""

import base64
import gzip
import json
import shutil

import pytest

from konductor_core.storage.source import read_source
from tests.deploy.rendering import BASE, base, documents, named, render, run
from tools.deploy import template
from tools.lua_library import PACKED, pack, unpack

pytestmark = pytest.mark.extended

ANNOTATIONS_LIMIT = 256 * 1024
SECRET_LIMIT = 1024 * 1024
ROOM = 600_000
"""How many characters of Lua must fit: twice the library of 0.3.0, with its indentation."""


@pytest.fixture(scope="module")
def grown(tmp_path_factory):
    """Return a copy of deploy/ with a larger library. gzip looks back only 32 KiB, so repeating saves nothing."""
    folder = shutil.copytree(BASE, tmp_path_factory.mktemp("grown") / "deploy")
    (folder / "chart" / PACKED).write_text(pack((read_source() * 3)[: max(ROOM, len(read_source()))]))
    return folder


@pytest.mark.parametrize("manifests", [render, base], ids=["helm", "kustomize"])
def test_the_config_map_has_the_library_of_the_clients(manifests):
    files = named(manifests(), "ConfigMap", "konductor-functions")["data"]
    assert {name: unpack(text) for name, text in files.items()} == {"functions.lua.gz.b64": read_source()}


def test_a_larger_library_fits_into_the_annotation_of_kubectl_apply(grown):
    manifests = documents(run("kubectl", "kustomize", str(grown)).stdout)
    assert len(json.dumps(named(manifests, "ConfigMap", "konductor-functions"))) < ANNOTATIONS_LIMIT


def test_a_larger_library_fits_into_the_secret_of_a_helm_release(grown):
    """Helm stores the chart's files and the rendered manifests as JSON, compressed and encoded in base64."""
    files = [path.read_bytes() for path in sorted((grown / "chart").rglob("*")) if path.is_file()]
    release = {"files": [base64.b64encode(data).decode() for data in files], "manifest": template(grown / "chart")}
    assert len(base64.b64encode(gzip.compress(json.dumps(release).encode()))) < SECRET_LIMIT
