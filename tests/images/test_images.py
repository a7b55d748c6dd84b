"""The images run confined as the webhook confines them, repeat bit by bit, and give their programs to any other."""

import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final

import pytest

from konductor_webhook.injection.limits import KONCLI_MEMORY
from tests.deploy.rendering import ROOT
from tests.images.engine import Engine
from tools.podman import DOCKERFILE, Base
from tools.stamps import REGISTRY, VERSION

if TYPE_CHECKING:
    from pathlib import Path

    from tests.conftest import FreshServer

pytestmark = pytest.mark.timeout(1800)

SMALLEST: Final = "konductor-slim"
IMAGES: Final = (SMALLEST, "koncli", "konductor")
IMPORT_ALL: Final = """\
import importlib, pkgutil
of_other_extras = ("koncli.local", "koncli.screen", "koncli.ui", "konductor_core.airflow")
for name in ("konductor_core", "konductor_webhook", "koncli", "konductor_sidecar"):
    for module in pkgutil.walk_packages(importlib.import_module(name).__path__, f"{name}."):
        if not module.name.startswith(of_other_extras):
            importlib.import_module(module.name)
"""


def tag(image: str) -> str:
    return f"localhost/konductor-test/{image}"


@pytest.fixture(scope="module")
def engine(packages: Path, tmp_path_factory: pytest.TempPathFactory) -> Engine:
    """Return the engine with all images built."""
    made = Engine(tmp_path_factory.mktemp("images"))

    def build(image: str) -> None:
        made.build(DOCKERFILE, tag(image), f"--target={image}")

    build(SMALLEST)  # the others use its layers
    with ThreadPoolExecutor() as threads:
        list(threads.map(build, set(IMAGES) - {SMALLEST}))
    return made


@pytest.fixture
def url(fresh_server: FreshServer) -> str:
    return fresh_server(tcp=True).tcp_url


@pytest.mark.parametrize("image", IMAGES)
def test_koncli_runs_confined_in_every_image(engine: Engine, url: str, image: str) -> None:
    connection = {"KONDUCTOR_REDIS_URL": url, "KONDUCTOR_NAMESPACE": "etl"}
    for verb in (["create", "b", "--expected", "1"], ["arrive", "b"], ["wait", "b"]):
        done = engine.run(tag(image), "koncli", "barrier", *verb, **connection)
        assert done.returncode == 0, done.stderr


def test_exec_fits_into_the_memory_limit_that_the_webhook_asks_for(engine, url):
    script = "koncli mutex create m && exec koncli exec --mutex m -- sleep 1"
    memory = KONCLI_MEMORY.removesuffix("i")
    done = engine.run(tag("koncli"), "sh", "-c", script, memory=memory, KONDUCTOR_REDIS_URL=url)
    assert done.returncode == 0, done.stderr


def test_koncli_holds_a_lock_without_asyncio_or_the_commands_of_redis_py(engine, url):
    assert engine.run(tag(SMALLEST), "koncli", "mutex", "create", "m", KONDUCTOR_REDIS_URL=url).returncode == 0
    koncli = ["/opt/konductor/python/bin/python3", "-ISX", "importtime", "/opt/konductor/bin/koncli"]
    done = engine.run(tag(SMALLEST), *koncli, "exec", "--mutex", "m", "--", "koncli", "-h", KONDUCTOR_REDIS_URL=url)
    assert done.returncode == 0, done.stderr
    assert {"redis.connection", "redis.client", "asyncio"} & {*done.stderr.split()} == {"redis.connection"}


def test_the_image_of_koncli_takes_arguments_or_a_script(engine: Engine) -> None:
    assert engine.run(tag("koncli"), args=["--version"]).stdout == f"koncli {VERSION}\n"
    assert engine.run(tag("koncli"), "sh", "-c", "koncli --version && id -u").stdout == f"koncli {VERSION}\n65532\n"


def test_an_image_gets_koncli_by_one_line_even_if_it_is_empty(engine: Engine, url: str, tmp_path: Path) -> None:
    page = (ROOT / "docs/install.md").read_text(encoding="utf-8")
    (line,) = re.findall(r"^```dockerfile\n(COPY .*\n)```", page, re.MULTILINE)
    line = line.replace(f"{REGISTRY}/konductor-slim:{VERSION}", tag("konductor-slim"))
    (tmp_path / "Dockerfile").write_text(f"FROM scratch\n{line}", encoding="utf-8")
    engine.build(tmp_path / "Dockerfile", tag("empty"))
    # Variables that images of Python programs set, for a Python of their own.
    others = {"PYTHONHOME": "/usr", "PYTHONPATH": "/app", "LD_LIBRARY_PATH": "/usr/lib", "KONDUCTOR_REDIS_URL": url}
    done = engine.run(tag("empty"), "/opt/konductor/bin/koncli", "barrier", "create", "b", "--expected", "1", **others)
    assert done.returncode == 0, done.stderr
    outside = {each.name.split("/")[0] for each in engine.files(tag("empty"))}
    assert outside <= {"opt", "dev", "proc", "sys", "etc", "run"}  # what the engine itself puts into a container


@pytest.mark.parametrize("source", ["clone", "wheel"])
def test_with_nothing_but_python_an_installation_rehearses_the_etl_example(engine: Engine, source, tmp_path) -> None:
    """Neither source needs the wheel of the graph's layout."""
    subprocess.run(["git", "-C", ROOT, "checkout-index", "--all", f"--prefix={tmp_path}/"], check=True)
    install = f"cd {tmp_path} && pip install '.[local]'"
    if source == "wheel":
        install = f"pip install '{ROOT}/dist/koncli-{VERSION}-py3-none-any.whl[local]'"
    example = tmp_path / "examples/etl-pipeline"
    script = f"{install}\ncd / && ! pip show fast-sugiyama && koncli check {example} && koncli local run {example}"
    done = engine.fresh(script, ROOT / "dist", tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "-- complete: 10 jobs" in done.stdout


def test_the_image_of_the_controller_has_all_that_its_programs_import(engine: Engine) -> None:
    done = engine.run(tag("konductor"), "/opt/konductor/python/bin/python3", "-c", IMPORT_ALL)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("image", IMAGES)
def test_no_image_has_pip_or_a_program_that_changes_the_user(engine: Engine, image: str) -> None:
    files = list(engine.files(tag(image)))
    assert [each.name for each in files if each.isfile() and each.mode & 0o6000] == []
    assert [each.name for each in files if re.search("(bin|packages)/(ensure)?pip", each.name)] == []
    # Scanners find the packages of libraries there.
    assert "var/lib/dpkg/status" in {each.name[:19] for each in files}
    sources = [each.name for each in files if each.name.startswith("opt/") and each.name.endswith(".py")]
    compiled = {each.name for each in files if each.name.endswith(".pyc")}
    assert len(compiled) >= len(sources) > 500


def test_scanners_find_the_debian_release_of_the_dockerfile_and_the_package_of_its_c_library(engine: Engine) -> None:
    script = "print(open('/etc/os-release').read(), open('/var/lib/dpkg/status.d/libc6').read(), sep='')"
    lines = engine.run(tag(SMALLEST), "/opt/konductor/python/bin/python3", "-c", script).stdout.splitlines()
    assert {f"VERSION_CODENAME={Base.of(DOCKERFILE).debian}", "Package: libc6"} <= set(lines)


def test_python_takes_all_byte_code_of_an_image_without_a_look_at_the_source(engine: Engine) -> None:
    """The fifth byte of a file says how it is checked (PEP 552)."""
    script = "import pathlib; print({each.read_bytes()[4] for each in pathlib.Path('/opt').rglob('*.pyc')})"
    assert engine.run(tag(SMALLEST), "/opt/konductor/python/bin/python3", "-c", script).stdout == "{1}\n"


def test_another_build_of_the_smallest_image_is_the_same(engine: Engine) -> None:
    """The others are made by the same steps, from packages that are locked in the same way."""
    # The cache may have layers of `make images`, with other times.
    first, second = (engine.build(DOCKERFILE, tag(SMALLEST), f"--target={SMALLEST}", "--no-cache") for _ in range(2))
    assert first == second
