"""The workflows of the forge: valid, with least rights, and the shell of a release does what it should."""

import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import pytest
import yaml

from tests.support import needs
from tools import dist
from tools.podman import DOCKERFILE, Base
from tools.stamps import REGISTRY, VERSION

if TYPE_CHECKING:
    from collections.abc import Mapping

ROOT = Path(__file__).resolve().parents[2]
WORKFLOWS: Final = {path.name: path for path in sorted((ROOT / ".github/workflows").glob("*.yml"))}
DIGEST: Final = "sha256:" + "0123456789abcdef" * 4
STAND_IN: Final = f"""#!/bin/sh
echo "$(basename "$0")" "$@" >> "$CALLS"
case "$*" in *"imagetools inspect"*) echo {DIGEST} ;; push*) echo "Digest: {DIGEST}" ;; esac
"""
"""Stands in for programs that reach a registry or the forge."""


def jobs(name: str) -> dict[str, Any]:
    workflow = yaml.safe_load(WORKFLOWS[name].read_text(encoding="utf-8"))
    found: dict[str, Any] = workflow["jobs"]
    return found


@pytest.mark.extended
def test_actionlint_finds_no_mistake() -> None:
    program = needs.program("actionlint")
    done = subprocess.run([program, *WORKFLOWS.values()], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("name", WORKFLOWS)
def test_every_action_has_a_version_and_every_job_its_rights(name: str) -> None:
    uses = re.findall(r"uses: (\S+)", WORKFLOWS[name].read_text(encoding="utf-8"))
    assert [each for each in uses if not re.search(r"^\./|@(v\d+\.\d+\.\d+|release/v\d+)$", each)] == []
    if name != "ci.yml":  # its jobs have those of the workflow
        assert [job for job, fields in jobs(name).items() if "permissions" not in fields] == []


def test_the_parallel_jobs_of_ci_are_all_parts_of_its_script() -> None:
    script = (ROOT / ".ci/run").read_text(encoding="utf-8")
    parts = jobs("ci.yml")["test"]["strategy"]["matrix"]["part"]
    assert parts == re.findall(r"^part_(\w+)\(\)", script, re.MULTILINE)
    assert f"PARTS=({' '.join(parts)})" in script


def test_every_job_pins_its_image_and_installs_the_conda_that_it_needs() -> None:
    all_jobs = [job for name in WORKFLOWS for job in jobs(name).values() if "steps" in job]
    assert {job["runs-on"] for job in all_jobs} == {"ubuntu-24.04", "macos-15"}
    installing = [str(job["steps"]) for job in all_jobs if "bash .ci/" in str(job["steps"])]
    assert ["setup-micromamba" in steps.partition("bash .ci/")[0] for steps in installing] == [True, True]


def resolved(text: str, known: Mapping[str, str]) -> str:
    """Return text with its expressions replaced, as the forge does it."""
    return re.sub(r"\$\{\{ (\S+) \}\}", lambda expression: known[expression[1]], text)


@pytest.mark.server
def test_a_release_signs_what_it_pushed_and_its_chart_names_the_images_by_digest(tmp_path: Path) -> None:
    tools, calls, output = tmp_path / "tools", tmp_path / "calls", tmp_path / "output"
    tools.mkdir()
    for program in ("cosign", "docker", "gh", "helm", "make"):
        (tools / program).write_text(STAND_IN, encoding="utf-8")
        (tools / program).chmod(0o755)
    clone = tmp_path / "clone"
    shutil.copytree(ROOT / "deploy", clone / "deploy")
    shutil.copytree(ROOT / "tools", clone / "tools")
    shutil.copy(ROOT / "pyproject.toml", clone)
    (clone / "CHANGELOG.md").write_text(f"## [{VERSION}] - 2026-12-24\n\n- A bell.\n", encoding="utf-8")
    (clone / "assets").mkdir()
    (clone / "dist").mkdir()
    (clone / "dist/konductor-1.tgz").touch()
    environment = {
        "PATH": f"{tools}:{os.environ['PATH']}",
        "CALLS": str(calls),
        "GITHUB_OUTPUT": str(output),
        "GITHUB_REF_NAME": f"v{VERSION}",
        "GITHUB_REPOSITORY": "team/konductor",
        "GITHUB_SERVER_URL": "https://github.com",
        "HOME": str(tmp_path),
    }
    known = {"github.repository": "team/konductor", "github.token": "secret", "matrix.image": "koncli"}
    for job, fields in jobs("release.yml").items():
        for step in (step for step in fields.get("steps", ()) if "run" in step):
            output.write_text("", encoding="utf-8")
            given = {name: resolved(value, known) for name, value in step.get("env", {}).items()}
            command = ["bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", step["run"]]
            subprocess.run(command, cwd=clone, env={**environment, **given}, check=True)
            for name, _, value in (line.partition("=") for line in output.read_text(encoding="utf-8").splitlines()):
                known |= {f"needs.{job}.outputs.{name}": value, f"steps.{step['id']}.outputs.{name}": value}
        if job == "packages":
            shutil.move(clone / "notes.md", clone / "assets/notes.md")

    said = calls.read_text(encoding="utf-8")
    assert re.search(f"make images DOCKER=docker buildx .*BASE={Base.of(DOCKERFILE).official}@sha256:", said)
    assert f"cosign sign --yes {REGISTRY}/koncli@{DIGEST}\n" in said
    assert f"cosign sign --yes {REGISTRY}/charts/konductor@{DIGEST}\n" in said
    pinned = re.findall(r"^make chart PINNED=(.*)$", said, re.MULTILINE)[0].split()
    assert pinned[:2] == [f"{REGISTRY}/{name}:{VERSION}@{DIGEST}" for name in ("konductor", "konductor-slim")]
    values = (ROOT / "deploy/chart/values.yaml").read_text(encoding="utf-8")
    for image in pinned:
        values = dist.pin(values, image)
    assert values.count(DIGEST) == len(pinned) == 3
    assert f"gh release create v{VERSION} " in said
    assert (
        (clone / "notes.md")
        .read_text(encoding="utf-8")
        .startswith("- A bell.\n\nThe images are built from `docker.io/")
    )
