"""What users may rely on stays, and former names work with a warning."""

import ast
import asyncio
import importlib
import os
import pickle
import subprocess
import sys
import warnings
from pathlib import Path

import pytest

import konductor_core
from konductor_core import AsyncKonductor, Konductor, NotFound
from konductor_core.deprecated import MOVED, MOVED_FOLDERS
from konductor_core.flows.maintenance import namespace_markers, pod_arrivals
from tests.releases.running import output_of
from tools.releases import EIGHTH
from tools.surface import cluster, library, outputs, programs
from tools.surface.entries import as_text, listed


@pytest.mark.server
def test_no_entry_of_the_public_surface_has_gone():
    present = {entry for each in (cluster, library, outputs, programs) for entry in each.entries()}
    gone = listed() - present - {(owner, f"{name}!") for owner, name in present}  # required may become optional
    assert not gone, as_text(gone)


def warns_of_its_move(name):
    sys.modules.pop(f"konductor_core.{name}", None)
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        importlib.import_module(f"konductor_core.{name}")
    said = [str(warning.message) for warning in caught if warning.category is DeprecationWarning]
    return any(f"konductor_core.{name} is deprecated: use" in text for text in said)


def test_every_former_module_warns():
    assert [name for name in MOVED if not warns_of_its_move(name)] == []


@pytest.mark.parametrize(
    "former, present, name",
    [
        ("work", "rules", None),
        ("work.lifecycle.decisions", "rules.lifecycle.decisions", "judge_start"),
        ("work.conditions.records", "rules.wait_for.records", "WaitRecord"),
        ("gates.evaluate", "conditions.evaluate", "GATES_FROM"),
        ("supervision.superseded", "rule_flows.superseded", "are_superseded"),
        ("drivers.tasks.runtime", "drivers.asyncio_runtime.runtime", None),
        ("drivers.threads.runtime", "drivers.thread_runtime.runtime", None),
    ],
)
def test_a_module_of_a_moved_folder_has_its_former_path(former, present, name):
    sys.modules.pop(f"konductor_core.{former}", None)
    with pytest.warns(DeprecationWarning, match="is deprecated: use") as caught:
        module = importlib.import_module(f"konductor_core.{former}")
    assert str(caught[-1].message) == f"konductor_core.{former} is deprecated: use konductor_core.{present}"
    if name:
        assert getattr(module, name) is getattr(importlib.import_module(f"konductor_core.{present}"), name)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
@pytest.mark.parametrize("name", ["work.absent", "workers", "gates.evaluate.absent"])
def test_a_module_that_never_existed_is_not_found_under_its_own_name(name):
    with pytest.raises(ModuleNotFoundError, match=f"No module named 'konductor_core.{name}'"):
        importlib.import_module(f"konductor_core.{name}")


def test_no_module_has_taken_the_path_of_a_former_one():
    root = Path(konductor_core.__file__).parent
    paths = [root / name.replace(".", "/") for name in (*MOVED, *MOVED_FOLDERS)]
    assert [path for path in paths if path.with_suffix(".py").exists() or (path / "__init__.py").exists()] == []


INTERNAL = {
    "async_lease.withdrawn_if_cancelled",
    "handles.permits.withdrawn_if_interrupted",
    "explaining.remedies.Remedies",
}
"""Names that took internal objects of their release as arguments, so that nothing can stand in for them."""
GONE_BEFORE_THE_MOVE = {"gates.facts.is_interrupted", "handles.holding.Blocks"}
"""Internal names that had left their module before it moved. A former path has what its last release had."""
ONLY_FOR_PICKLES = {"explaining.links", "explaining.world"}
"""Internal modules whose paths stay only because pickled explanations name some of their classes."""


def exported(path):
    assignments = (node for node in ast.parse(path.read_text()).body if isinstance(node, ast.Assign))
    return next((ast.literal_eval(node.value) for node in assignments if ast.unparse(node.targets[0]) == "__all__"), [])


@pytest.mark.extended
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_public_and_former_modules_have_the_names_that_they_had_in_the_release(past):
    root, checked, gone = Path(past.split(os.pathsep)[0], "konductor_core"), 0, set()
    # The paths of these stay. Their names are internal, and differ from release to release.
    former = [name for name in MOVED.keys() - ONLY_FOR_PICKLES if not name.startswith(("flows.", "explain."))]
    for name in ("", "aio", "client", "errors", "models", "storage.acl", *former):
        folder = root / name.replace(".", "/")
        for path in filter(Path.is_file, (folder.with_suffix(".py"), folder / "__init__.py")):
            module, names = importlib.import_module(f"konductor_core.{name}".rstrip(".")), exported(path)
            gone |= {f"{name}.{each}" for each in names if not hasattr(module, each)}
            checked += len(names)
    assert (gone - INTERNAL - GONE_BEFORE_THE_MOVE, checked > 100) == (set(), True)


_PRINT_FORMER_NAMES = """\
import importlib, konductor_webhook
from konductor_core.deprecated import MOVED
modules = [f"konductor_core.{name}" for name in MOVED]
modules += [f"konductor_webhook.{name}" for name in " ".join(konductor_webhook._FOLDERS.values()).split()]
for module in set(modules) - {"konductor_webhook.repeats"}:  # the release has nothing behind that path
    for name in getattr(importlib.import_module(module), "__all__", ()):
        print(module, name)
"""


@pytest.mark.parametrize("release", [EIGHTH], indirect=True)
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_former_modules_keep_the_names_that_were_renamed_since(past):
    offered = [line.split() for line in output_of(past, _PRINT_FORMER_NAMES).decode().splitlines()]
    assert ["konductor_core.controller.view", "View"] in offered
    assert [(module, name) for module, name in offered if not hasattr(importlib.import_module(module), name)] == []


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_star_import_from_a_former_module_has_the_former_names():
    names = {}
    exec("from konductor_core.flows.upkeep import *", names)
    assert (names["Trace"], names["mark"]) == (pod_arrivals.AttemptRecord, namespace_markers.mark)


@pytest.mark.parametrize("release", [EIGHTH], indirect=True)
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_handle_and_its_lease_that_a_release_has_pickled_work(past, any_server):
    program = """\
import pickle, sys
from konductor_core import Konductor
mutex = Konductor(sys.argv[1]).mutex("pickled")
mutex.define()
sys.stdout.buffer.write(pickle.dumps((mutex, mutex.lock(ttl="1h", renew=False))))
"""
    mutex, lease = pickle.loads(output_of(past, program, any_server.url))
    assert [holder.token for holder in mutex.status().holders] == [lease.token]


@pytest.mark.parametrize(
    "module, name", [("inject", "inject"), ("templates", "TEMPLATES"), ("lookups", "Jobs"), ("app", "Server")]
)
def test_the_modules_of_the_webhook_have_their_former_paths(module, name):
    sys.modules.pop(f"konductor_webhook.{module}", None)
    with pytest.warns(DeprecationWarning, match=f"konductor_webhook.{module} is deprecated: use"):
        assert hasattr(importlib.import_module(f"konductor_webhook.{module}"), name)


@pytest.mark.parametrize("module", ["konductor_core.identity", "konductor_core.values.identity"])
@pytest.mark.server
def test_a_module_that_was_split_still_has_its_names(module):
    program = f"from {module} import Owner, check_name, workload_of\nprint(check_name(workload_of('load-x7k2p')))"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert done.stdout == "load\n"
    assert "<string>:1: DeprecationWarning: konductor_core.values.identity.Owner is deprecated" in done.stderr


@pytest.mark.server
def test_a_program_with_former_imports_runs_and_is_told_its_lines():
    program = """\
from konductor_core import acl
from konductor_core.config import Settings
from konductor_core.explaining.explanation import Explanation
from konductor_core.handles.permits import Semaphore
from konductor_core.lease import Lease
from konductor_core.aio import AsyncSemaphore
import konductor_core as k
assert (Settings, Semaphore, Lease, AsyncSemaphore) == (k.Settings, k.Semaphore, k.Lease, k.AsyncSemaphore)
print(acl.tenant("etl")[-2])
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert done.stdout == "~konductor:{etl}:*\n"
    assert "<string>:1: DeprecationWarning: konductor_core.acl is deprecated: use konductor_core.storage" in done.stderr


@pytest.mark.parametrize(
    "kind, verb", [("barrier", "arrive"), ("barrier", "arrive_and_wait"), ("waitgroup", "add"), ("waitgroup", "done")]
)
@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.timeout(30)  # less than the default of exist_timeout
def test_patience_is_the_former_name_of_exist_timeout(any_server, kind, verb, is_async):
    async def call():
        async with AsyncKonductor(any_server.url) as k:
            await getattr(getattr(k, kind)("absent"), verb)("a", patience=0)

    warns = pytest.warns(DeprecationWarning, match="patience= is deprecated: use exist_timeout=")
    with Konductor(any_server.url) as k, warns as caught, pytest.raises(NotFound):
        asyncio.run(call()) if is_async else getattr(getattr(k, kind)("absent"), verb)("a", patience=0)
    assert caught[0].filename == __file__


def test_ring_text_is_the_former_name_of_deadlock_text(any_server, monkeypatch):
    monkeypatch.setattr("konductor_core.explain.live.explanation.Explanation.deadlock_text", "a waits for b")
    with Konductor(any_server.url) as k:
        k.mutex("m").define()
        with pytest.warns(DeprecationWarning, match="use deadlock_text"):
            assert k.explain("mutex/m").ring_text == "a waits for b"
