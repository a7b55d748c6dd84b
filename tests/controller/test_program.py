"""`konductor-controller` as a process: errors, log, HTTP, signals."""

import json
import os
import signal
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from konductor_core.values.identity import Kind
from tests.controller.program import PROGRAM, process
from tests.controller.stage import Stage, eventually
from tests.support.proxy import without_timeout

if TYPE_CHECKING:
    from pathlib import Path

    from tests.conftest import FreshServer
    from tests.support.servers import Server

pytestmark = pytest.mark.server


def run(*arguments: str, **env: str) -> subprocess.CompletedProcess[str]:
    clean = {name: value for name, value in os.environ.items() if not name.startswith("KONDUCTOR_")}
    return subprocess.run(
        [PROGRAM, *arguments], capture_output=True, text=True, timeout=60, env={**clean, **env}, check=False
    )


def waiting_an_hour(module: str, constant: str) -> list[str]:
    """Return the command of a controller in which one timeout is an hour, so that it cannot be what ends it."""
    code = f"from konductor_core.controller import main, {module}; {module}.{constant} = 3600; exit(main.main())"
    return [sys.executable, "-c", code]


@pytest.mark.parametrize(
    "arguments, said",
    [
        (["--workers", "0"], "0 is not in the range 1<=x<=64"),
        (["--resync", "1s"], "resync '1s' is too often: use at least 10s"),
        (["--listen", "8080"], "listen address '8080' is not valid: write host:port"),
        (["--redis-url", "http://x"], "--redis-url"),
        (["--log-format", "xml"], "'xml' is not one of"),
        (["--frobnicate"], "No such option"),
        (["--kubeconfig", "/nowhere/config"], "kubeconfig '/nowhere/config' does not exist"),
    ],
)
def test_an_invalid_option_is_one_clear_error(arguments: list[str], said: str) -> None:
    ended = run(*arguments)
    assert ended.returncode == 64
    assert said in ended.stderr
    assert len(ended.stderr.splitlines()) <= 2
    assert ended.stderr.startswith("error: ")


def test_help_names_every_option_with_its_variable() -> None:
    text = run("--help").stdout
    for option, variable in (
        ("--listen", "KONDUCTOR_LISTEN"),
        ("--resync", "KONDUCTOR_RESYNC"),
        ("--redis-url", "URL"),
    ):
        assert option in text
        assert variable in text


@pytest.mark.smoke
async def test_it_serves_http_and_stops_by_itself_on_term(any_server: Server, tmp_path: Path) -> None:
    program = waiting_an_hour("main", "STOP_TIMEOUT_SECONDS")
    async with Stage(any_server.url) as stage, process(stage, tmp_path, program=program) as controller:
        await eventually(controller.is_ready, "it is ready", 30)
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 2})
        await stage.shown("b", progress="0/2")
        assert await controller.get("/healthz") == (200, "ok\n")
        status = json.loads((await controller.get("/status"))[1])
        assert (status["active"], status["objects"]["Barrier"]) == (True, 1)
        metrics = (await controller.get("/metrics"))[1]
        assert 'konductor_barrier_expected{name="b",namespace="etl"} 2.0' in metrics
        controller.process.send_signal(signal.SIGTERM)
        assert await controller.ended() == 0
        assert all(line[:4].isdigit() for line in controller.lines()), "each message is one line with its time"


async def test_it_exits_at_its_deadline_while_redis_does_not_answer(fresh_server: FreshServer, tmp_path: Path) -> None:
    server, program = fresh_server(), waiting_an_hour("leader", "RELEASE_TIMEOUT_SECONDS")
    async with Stage(without_timeout(server.url)) as stage, process(stage, tmp_path, program=program) as controller:
        await eventually(lambda: any("leading" in line for line in controller.lines()), "it leads")
        server.pause()
        controller.process.send_signal(signal.SIGTERM)
        assert await controller.ended() == 1
        server.resume()


async def test_a_second_replica_stands_by_and_takes_over(any_server: Server, tmp_path: Path) -> None:
    for name in ("one", "two"):
        (tmp_path / name).mkdir()
    async with Stage(any_server.url) as stage, process(stage, tmp_path / "one") as one:
        await eventually(one.is_ready, "the first is ready", 30)
        async with process(stage, tmp_path / "two") as two:
            await eventually(two.is_ready, "the second is ready", 30)
            assert json.loads((await two.get("/status"))[1])["active"] is False
            one.process.send_signal(signal.SIGTERM)
            await one.ended()
            await stage.api.apply(Kind.BARRIER, "b", {"expected": 2})
            await stage.shown("b", progress="0/2")
            assert json.loads((await two.get("/status"))[1])["active"] is True


async def test_a_replica_that_redis_refuses_is_not_ready_and_says_why(any_server: Server, tmp_path: Path) -> None:
    refused = any_server.url.replace("://", "://someone:wrong@")
    async with Stage(any_server.url) as stage, process(stage, tmp_path, "--redis-url", refused) as controller:
        said = "refused the user name or password"
        await eventually(lambda: any(said in line for line in controller.lines()), "it has tried", 30)
        status, text = await controller.get("/readyz")
        assert (status, said in text) == (503, True)
        assert (await controller.get("/healthz"))[0] == 200


async def test_a_replica_stays_ready_while_redis_is_down_and_says_why(
    fresh_server: FreshServer, tmp_path: Path
) -> None:
    server = fresh_server()
    async with Stage(server.url) as stage, process(stage, tmp_path) as controller:
        await eventually(controller.is_ready, "it is ready", 30)
        server.stop()

        async def reported() -> bool:
            return "cannot be reached" in (await controller.get("/status"))[1]

        await eventually(reported, "its status says so", 30)
        assert await controller.is_ready()


async def test_its_log_can_be_json(any_server: Server, tmp_path: Path) -> None:
    async with Stage(any_server.url) as stage, process(stage, tmp_path, "--log-format", "json") as controller:
        await eventually(controller.is_ready, "it is ready", 30)
        documents = [json.loads(line) for line in controller.lines()]
        assert {"time", "level", "logger", "message"} <= documents[0].keys()


async def test_it_waits_for_its_custom_resource_definitions(any_server: Server, tmp_path: Path) -> None:
    async with Stage(any_server.url) as stage:
        stage.api.refuse = lambda request: 404 if "konductor.io" in str(request.url) else None
        async with process(stage, tmp_path) as controller:
            await eventually(
                lambda: any("waiting for the Kubernetes API" in line for line in controller.lines()), "said", 30
            )
            assert (await controller.get("/healthz"))[0] == 200
            assert (await controller.get("/readyz"))[0] == 503
            stage.api.refuse = lambda _: None
            await eventually(controller.is_ready, "it is ready", 30)


async def test_a_port_in_use_is_one_clear_error(any_server: Server, tmp_path: Path) -> None:
    async with (
        Stage(any_server.url) as stage,
        process(stage, tmp_path, "--listen", f"127.0.0.1:{stage.port}") as controller,
    ):
        await controller.ended()
        assert controller.process.returncode == 1
        assert "address already in use" in controller.lines()[-1]
        assert "Traceback" not in controller.log.read_text()


async def test_it_watches_again_after_its_watches_have_ended(any_server: Server, tmp_path: Path) -> None:
    async with Stage(any_server.url) as stage, process(stage, tmp_path) as controller:
        await stage.api.apply(Kind.BARRIER, "b", {"expected": 2})
        await eventually(lambda: stage.api.status(Kind.BARRIER, "b"), "its watches run", 30)
        serve = stage.api.refuse
        stage.api.refuse = lambda request: 404 if "konductor.io" in str(request.url) else None
        await stage.close_api()
        await stage.open_api()
        await eventually(lambda: any("the watches ended" in line for line in controller.lines()), "it says so")
        stage.api.refuse = serve
        for expected in (3, 4):  # the first may be found by a list
            await stage.api.apply(Kind.BARRIER, "b", {"expected": expected})
            await stage.shown("b", progress=f"0/{expected}")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
async def test_a_signal_ends_the_wait_for_its_custom_resource_definitions(any_server, tmp_path, number):
    async with Stage(any_server.url) as stage:
        stage.api.refuse = lambda request: 404 if "konductor.io" in str(request.url) else None
        async with process(stage, tmp_path, program=waiting_an_hour("main", "STOP_TIMEOUT_SECONDS")) as controller:
            await eventually(lambda: "waiting for the Kubernetes API" in controller.log.read_text(), "it waits")
            controller.process.send_signal(number)
            assert await controller.ended() == 0
            assert controller.lines()[-1].endswith(f"{number.name}: ending")


async def test_it_releases_the_leaders_permit_while_the_api_is_away(any_server, tmp_path):
    program = waiting_an_hour("main", "STOP_TIMEOUT_SECONDS")
    async with Stage(any_server.url) as stage, process(stage, tmp_path, program=program) as controller:
        await eventually(lambda: "leading" in controller.log.read_text(), "it leads")
        await stage.close_api()
        controller.process.send_signal(signal.SIGTERM)
        assert await controller.ended() == 0
        async with stage.namespace("konductor-system") as system:
            assert not (await system.semaphore("konductor-controller").status()).holders
