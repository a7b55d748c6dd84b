"""Calls from releases before the previous one are reported, and their functions stay."""

import asyncio
import os
import re
import tomllib
from pathlib import Path

import pytest

from konductor_core.pods.annotations import CONTROLLER
from konductor_core.storage import acl
from konductor_core.storage.functions import LAST_USED
from konductor_core.storage.old_clients import UNSUPPORTED
from konductor_core.storage.source import read_source
from tests.cli.conftest import cli_on
from tests.controller.emulation.api import NAMESPACES
from tests.controller.stage import Stage, eventually
from tests.releases.conftest import git
from tests.releases.programs import koncli
from tools.releases import ELEVENTH, SECOND, previous, since

pytestmark = pytest.mark.extended
unsupported = pytest.mark.parametrize("release", [ELEVENTH], indirect=True)


def functions_of(past):
    return (Path(past.split(os.pathsep)[0]) / "konductor_core/storage/functions.lua").read_text()


def library_of(past):
    return re.match(r"#!lua name=(\w+)", functions_of(past))[1]


def call(server, past, tmp_path):
    with koncli(server.url, past, tmp_path) as old:
        assert old.start("mutex", "create", "m").end().code == 0


def clients(url, tmp_path):
    with cli_on(url, tmp_path) as cli:
        checks = cli("doctor", "-o", "json").json["checks"]
    return next(check for check in checks if check["name"] == "clients")


def checks_of(admin):
    return admin.info("commandstats").get("cmdstat_function|list", {"calls": 0})["calls"]


@pytest.mark.parametrize("release", since(SECOND), indirect=True)
def test_the_library_of_each_release_before_the_previous_one_is_listed(release, past, fresh_server, tmp_path):
    server = fresh_server()
    call(server, past, tmp_path)
    with server.client(decode_responses=True) as admin:
        ((_, library, *_),) = admin.function_list()
        assert admin.fcall(library + LAST_USED, 0)
    version = tomllib.loads(git("show", f"{release}:pyproject.toml").stdout.decode())["project"]["version"]
    listed = None if release == previous() else version
    assert UNSUPPORTED.get(library) == listed, f"correct UNSUPPORTED for {library}"


@unsupported
def test_doctor_tells_a_namespace_of_an_old_client(past, fresh_server, tmp_path):
    server = fresh_server()
    with server.client() as admin:
        admin.function_load(read_source())
        admin.execute_command("ACL", "SETUSER", "etl", "on", ">pw", *acl.tenant("etl"))
    call(server, past, tmp_path)
    finding = clients(server.url.replace("unix://", "unix://etl:pw@"), tmp_path)
    assert finding["verdict"] == "warn"
    assert "unsupported release 0.9.0 last called Redis at" in finding["message"]
    assert "upgrade koncli" in finding["remedy"]


@unsupported
def test_doctor_does_not_take_its_own_question_for_a_call(past, fresh_server, tmp_path):
    server = fresh_server()
    with server.client() as admin:
        admin.function_load(functions_of(past))
    assert [clients(server.url, tmp_path)["verdict"] for _ in range(2)] == ["ok", "ok"]
    call(server, past, tmp_path)
    assert clients(server.url, tmp_path)["verdict"] == "warn"


@unsupported
def test_a_library_that_is_loaded_after_the_first_check_was_not_called(past, fresh_server, tmp_path):
    """As after a restart, when this release's functions are back before the controller has loaded the others."""
    server = fresh_server()
    assert clients(server.url, tmp_path)["verdict"] == "ok"
    with server.client() as admin:
        admin.function_load(functions_of(past))
    assert [clients(server.url, tmp_path)["verdict"] for _ in range(2)] == ["ok", "ok"]
    call(server, past, tmp_path)
    assert clients(server.url, tmp_path)["verdict"] == "warn"


def test_doctor_accepts_a_client_of_the_previous_release(past, fresh_server, tmp_path):
    server = fresh_server()
    call(server, past, tmp_path)
    assert clients(server.url, tmp_path)["verdict"] == "ok"


@unsupported
async def test_the_controller_reports_a_call_once_but_no_restart_and_keeps_the_functions(
    past, fresh_server, tmp_path, monkeypatch
):
    def reports():
        return [event for event in stage.api.events(CONTROLLER) if event["reason"] == "UnsupportedClient"]

    async def after_checks():
        with server.client() as admin:
            before = checks_of(admin)
            await eventually(lambda: checks_of(admin) > before + 5, "the controller has checked again")
            assert admin.fcall(library_of(past) + LAST_USED, 0)

    monkeypatch.setattr("konductor_core.controller.datastore.functions.INTERVAL", 0.05)
    monkeypatch.setattr("konductor_core.controller.datastore.old_clients.REPORT_PERIOD_MS", 2**50)
    server = fresh_server()
    with server.client() as admin:
        admin.function_load(functions_of(past))
    async with Stage(server.url) as stage, stage.controller():
        await stage.api.add(NAMESPACES, "konductor-system")
        await after_checks()
        server.kill()
        server.start()
        await after_checks()
        assert reports() == []
        assert (await asyncio.to_thread(clients, server.url, tmp_path))["verdict"] == "ok"
        for _ in range(2):
            await asyncio.to_thread(call, server, past, tmp_path)
            await after_checks()
        await eventually(reports, "it is reported")
        (event,) = reports()
        assert (event["type"], "unsupported release 0.9.0" in event["message"]) == ("Warning", True)
