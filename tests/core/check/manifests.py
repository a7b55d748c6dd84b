"""Manifests for `koncli check`, and its findings."""

from pathlib import Path
from typing import TYPE_CHECKING

from koncli.commands.check import examine
from konductor_core.check.documents import Document, split_documents

if TYPE_CHECKING:
    from konductor_core.check.check import CheckReport
    from tests.local.running import Manifest

PIPELINES = Path(__file__).parents[2] / "pipelines"
FOLDERS = sorted({str(each.parent.relative_to(PIPELINES)) for each in PIPELINES.glob("*/**/*.yaml")})


def example(folder: str, file: str = "", old: str = "", new: str = "") -> CheckReport:
    """Check an example after the first `old` in one of its files was replaced."""
    documents = []
    for path in sorted((PIPELINES / folder).glob("*.yaml")):
        text = path.read_text(encoding="utf-8")
        if path.name == file:
            assert old in text
            text = text.replace(old, new, 1)
        documents += split_documents(text, path.name)
    return examine(documents)


def job(name, annotations, command="work"):
    metadata = {"annotations": {f"konductor.io/{key}": value for key, value in {"run": "v1", **annotations}.items()}}
    spec = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "app", "command": command.split()}]}
    template = {"metadata": metadata, "spec": spec}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": {"template": template}}


def checked(*documents: Manifest, namespace: str | None = None) -> CheckReport:
    return examine([Document(each, "all.yaml", line) for line, each in enumerate(documents, 1)], namespace)
