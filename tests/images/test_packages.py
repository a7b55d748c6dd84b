"""The wheel, the source distribution and the chart repeat byte for byte, and contain what is committed."""

import hashlib
import re
import subprocess
import tarfile
import tomllib
import zipfile
from typing import TYPE_CHECKING, Final

import pytest
from packaging.requirements import Requirement

from tests.deploy.rendering import CHART, ROOT
from tools import dist
from tools.deploy import template
from tools.stamps import REGISTRY, VERSION

if TYPE_CHECKING:
    from pathlib import Path

LOCKS: Final = {"slim": (), "konductor": ("controller", "webhook")}
DIGEST: Final = f"sha256:{'0123456789abcdef' * 4}"


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(dist, "DIST", tmp_path)
    return tmp_path


def digests(folder: Path) -> dict[str, str]:
    return {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in folder.iterdir()}


def test_another_build_of_the_packages_is_the_same_and_has_no_stray_file(packages: Path, folder: Path) -> None:
    stray = ROOT / "koncli/.env"
    stray.write_text("PASSWORD=secret\n", encoding="utf-8")
    try:
        dist.packages()
    finally:
        stray.unlink()
    second = digests(folder)
    assert len(second) == 2
    assert second.items() <= digests(packages).items()
    with zipfile.ZipFile(next(folder.glob("*.whl"))) as wheel:
        others = [name for name in wheel.namelist() if ".dist-info/" not in name and not name.endswith(".py")]
    tracked = subprocess.run(
        ["git", "ls-files", "koncli", "konductor_core"], cwd=ROOT, stdout=subprocess.PIPE, check=True
    )
    data = {name for name in tracked.stdout.decode().split() if not name.endswith(".py")}
    assert set(others) == {*data, "konductor_core/storage/functions.lua"}
    with tarfile.open(next(folder.glob("*.tar.gz"))) as source:
        assert not [name for name in source.getnames() if name.endswith((".env", ".png"))]


def test_two_archives_of_the_chart_are_the_same_and_helm_renders_them_as_the_chart(folder: Path) -> None:
    archive = dist.chart([])
    first = digests(folder)
    assert template(archive) == template(CHART)
    dist.chart([])
    assert digests(folder) == first


def test_a_released_chart_names_every_image_by_its_digest(folder: Path) -> None:
    redis = re.findall(r"^  image: (.*)$", (CHART / "values.yaml").read_text(encoding="utf-8"), re.MULTILINE)[0]
    images = [f"{REGISTRY}/konductor:{VERSION}", f"{REGISTRY}/konductor-slim:{VERSION}", redis]
    rendered = template(dist.chart([f"{image}@{DIGEST}" for image in images]))
    found = set(re.findall(r"(?:image|value): (\S+/\S+:\S+)$", rendered, re.MULTILINE))
    assert {each for each in found if "://" not in each} == {f"{image}@{DIGEST}" for image in images}


@pytest.mark.parametrize("name", LOCKS)
def test_the_images_have_the_packages_that_the_project_asks_for(name: str) -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    wanted = [
        *project["dependencies"],
        *(each for extra in LOCKS[name] for each in project["optional-dependencies"][extra]),
    ]
    lock = (ROOT / f"deploy/images/{name}.txt").read_text(encoding="utf-8")
    locked = dict(re.findall(r"^([\w.-]+)==(\S+)", lock, re.MULTILINE))
    for each in map(Requirement, wanted):
        assert locked.get(each.name.lower(), "0") in each.specifier, f"{each}: run make lock"
