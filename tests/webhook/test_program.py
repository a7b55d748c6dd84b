"""`konductor-webhook` as a process: invalid options, and shutdown."""

import asyncio
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING
from unittest import mock

import aiohttp
import pytest

from konductor_webhook import main
from tests.support import needs
from tests.support.certificates import Authority
from tests.support.servers import Stopwatch, free_port
from tests.webhook.pods import pod
from tests.webhook.serving import review

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.server

PROGRAM = [str(Path(sys.executable).with_name("konductor-webhook"))]
REDIS = "redis+sentinel://:secret@sentinel.redis.svc:7000/main"
BARE = {"PATH": os.environ["PATH"], "HOME": "/nonexistent"}


@pytest.mark.parametrize(
    "arguments,sentence",
    [
        (["--resources", "gpu=1"], "--resources 'gpu=1' is not valid: write cpu=, memory=, ephemeral-storage="),
        (["--run-as-user", "0"], "--run-as-user '0' is not a user other than root: use a number from 1, or none"),
        (["--listen", "0.0.0.0:x"], "port 'x' is not valid: use a number from 1 to 65535"),
        (["--health-port", "70000"], "port '70000' is not valid"),
        (["--namespace", "A"], "--namespace 'A' is not valid"),
        (["--linger", "5"], "--linger '5' has no unit: for seconds write 5s"),
        (["--certificates", "/nonexistent"], "/nonexistent"),
        (["--image-pull-policy", "Often"], "'Often' is not one of"),
        (["--colour"], "--colour"),
        ([], "the Kubernetes API is not configured"),
    ],
)
def test_what_it_cannot_start_with_is_said_in_one_line(arguments, sentence, monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", [*PROGRAM, *arguments])
    monkeypatch.setattr(main, "set_up_logging", lambda *_: None)
    with mock.patch.dict(os.environ, BARE, clear=True):
        assert main.main() in {1, 64}
    said = capsys.readouterr().err
    assert said.startswith("error: ")
    assert sentence in said
    assert said.count("\n") == 1


def test_the_installed_program_exits_with_the_code_of_its_error() -> None:
    done = subprocess.run([*PROGRAM, "--colour"], capture_output=True, text=True, check=False, env=BARE, timeout=60)
    assert (done.returncode, done.stderr.startswith("error: ")) == (64, True)


@pytest.fixture
def running(tmp_path: Path, request) -> Iterator[tuple[subprocess.Popen[bytes], int, int, Authority]]:
    authority = Authority(tmp_path)
    pair = authority.issue("tls", "localhost")
    pair.certificate.rename(tmp_path / "tls.crt")
    pair.key.rename(tmp_path / "tls.key")
    port, health_port = free_port(), free_port()
    command = [
        *PROGRAM,
        "--certificates",
        str(tmp_path),
        "--listen",
        f"{getattr(request, 'param', '127.0.0.1')}:{port}",
        "--linger",
        "500ms",
    ]
    arguments = [*command, "--health-port", str(health_port)]
    with subprocess.Popen(arguments, env=BARE | {"KONDUCTOR_REDIS_URL": REDIS}, stderr=subprocess.PIPE) as process:
        yield process, port, health_port, authority
        process.kill()


async def get(url: str) -> int:
    """Return the HTTP status, or 0 without an answer."""
    try:
        async with aiohttp.ClientSession() as session, session.get(url) as answer:
            return answer.status
    except aiohttp.ClientError:
        return 0


async def until_status(url: str, *statuses: int) -> int:
    watch = Stopwatch()
    while (status := await get(url)) not in statuses:
        assert watch.seconds < 30, f"{url} answers {status}"
        await asyncio.sleep(0.02)
    return status


async def test_it_knows_the_ports_that_a_mesh_has_to_exclude_and_the_name_that_a_pod_has_to_resolve(
    running: tuple[subprocess.Popen[bytes], int, int, Authority],
) -> None:
    _, port, health_port, authority = running
    await until_status(f"http://127.0.0.1:{health_port}/readyz", 200)
    connector = aiohttp.TCPConnector(ssl=ssl.create_default_context(cafile=authority.certificate))
    sent = review(pod({"api": "true", "linkerd.io/inject": "enabled"}, dnsPolicy="Default"))
    async with (
        aiohttp.ClientSession(connector=connector) as session,
        session.post(f"https://localhost:{port}/mutate", json=sent) as answer,
    ):
        ports, name = (await answer.json())["response"]["warnings"]
    assert ports.endswith('skip-outbound-ports: "6379,7000"')
    assert "may not know sentinel.redis.svc" in name


@pytest.mark.smoke
async def test_it_serves_until_sigterm_and_then_a_little_longer(
    running: tuple[subprocess.Popen[bytes], int, int, Authority],
) -> None:
    process, port, health_port, authority = running
    ready = f"http://127.0.0.1:{health_port}/readyz"
    await until_status(ready, 200)
    tls = ssl.create_default_context(cafile=authority.certificate)
    connector = aiohttp.TCPConnector(ssl=tls)
    async with aiohttp.ClientSession(connector=connector) as session:
        url = f"https://localhost:{port}/mutate"
        async with session.post(url, json=review(pod({"api": "true"}))) as answer:
            assert (await answer.json())["response"]["patchType"] == "JSONPatch"
        process.send_signal(signal.SIGTERM)
        assert await until_status(ready, 503, 0) == 503
        async with session.post(url, json=review(pod())) as answer:
            assert answer.status == 200
    assert await asyncio.to_thread(process.wait, 30) == 0
    assert process.stderr is not None
    assert not re.search(rb"Traceback|ERROR", process.stderr.read())


@pytest.mark.parametrize("running, has_ipv6", [("", True), ("127.0.0.1", False)], indirect=["running"])
async def test_without_a_host_both_ports_accept_ipv6_too(running, has_ipv6):
    needs.ipv6()
    _, port, health_port, _ = running
    await until_status(f"http://127.0.0.1:{health_port}/readyz", 200)
    for number in (port, health_port):
        with socket.socket(socket.AF_INET6) as client:
            assert (client.connect_ex(("::1", number)) == 0) == has_ipv6
