"""The page is for one user of this machine, and shows what the user's Redis user may read."""

import os
import signal
import subprocess
from typing import TYPE_CHECKING
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from konductor_core.client import Konductor
from konductor_core.storage.acl import tenant
from tests.cli.kubectl import Kubectl
from tests.support import needs
from tests.support.servers import free_port
from tests.ui.serving import expect, serve

if TYPE_CHECKING:
    from pathlib import Path

    from playwright.sync_api import Browser, BrowserContext, Page

    from tests.cli.running import Cli
    from tests.conftest import FreshServer
    from tests.support.servers import Server

HOST = "konductor-redis.konductor-system.svc"
OTHER, ANOTHER = 65533, 65534
"""Users who own nothing."""


def answer(address: str, **headers: str) -> tuple[int, str]:
    """Return status and text of an answer."""
    try:
        with urlopen(Request(address, headers=headers), timeout=30) as found:
            return found.status, found.read().decode()
    except HTTPError as refused:
        with refused:
            return refused.code, refused.read().decode()


@pytest.mark.smoke
def test_a_request_without_the_secret_learns_nothing(cli: Cli) -> None:
    cli.k.mutex("orders").define()
    served = serve(cli)
    assert "mutex/orders" in answer(served.page("/etl"))[1]
    for path in ("/etl", "/etl?secret=", f"/etl?secret={served.secret[:-1]}", "/", "/etl/mutex/orders", "/none"):
        for accept in ("text/html", "text/event-stream"):
            status, text = answer(f"{served.origin}{path}", Accept=accept)
            assert status == 401
            assert "etl" not in text


def test_a_name_that_points_to_this_machine_is_refused(cli: Cli) -> None:
    served = serve(cli)
    for host in ("attacker.example", "attacker.example:80", "127.0.0.1.attacker.example", "localhost.", ""):
        assert answer(served.page("/etl"), Host=host)[0] == 421, host
    assert answer(served.page("/etl"), Host="localhost:80")[0] == 200


def test_a_request_that_cannot_be_read_leaves_no_trace_on_the_terminal(cli: Cli) -> None:
    served = serve(cli)
    assert answer(f"{served.origin}/{'x' * 9_000}")[0] == 400
    assert "Error" not in served.process.end(signal.SIGINT).err


@pytest.mark.parametrize("with_sudo", [False, True])
def test_another_user_of_the_machine_is_refused_even_with_the_secret(cli: Cli, *, with_sudo: bool) -> None:
    if os.getuid():
        needs.skip("root", "sudo")
    curl, setpriv = needs.program("curl"), needs.program("setpriv")
    # Only its real user matters here. As the effective one, root may read koncli's files.
    served = serve(cli, SUDO_UID=str(OTHER)) if with_sudo else serve(cli, under=(setpriv, f"--ruid={OTHER}"))

    def status(user: int, *options: str) -> str:
        command = [curl, "-s", "-o", os.devnull, "-w", "%{http_code}", *options, served.address]
        return subprocess.run(
            command, user=user, extra_groups=(), cwd="/", stdout=subprocess.PIPE, text=True, check=True
        ).stdout

    assert [status(user) for user in (OTHER, 0, ANOTHER)] == ["200", "200", "401"]

    # A closed connection has no user, and is listed as one of root. It is not that of another address.
    port = str(free_port())
    for host in ("127.0.0.1", "127.0.0.2", "127.0.0.3"):
        assert status(ANOTHER, "--interface", host, "--local-port", port) == "401"


def test_a_browser_that_has_opened_the_address_once_opens_any_path(
    cli: Cli, chromium: Browser, context: BrowserContext, page: Page, faults: list[str]
) -> None:
    cli.k.mutex("orders").define()
    served = serve(cli)
    page.goto(served.address)
    expect(page.get_by_role("link", name="mutex/orders")).to_be_visible()
    assert served.secret not in page.url

    tab = context.new_page()
    tab.goto(f"{served.origin}/etl/mutex/orders")
    expect(tab.get_by_role("heading", level=1)).to_have_text("mutex/orders")

    tab.goto(f"{served.origin}/etl/mutex/orders?secret=that-of-a-colleague")
    expect(tab.get_by_role("heading", level=1)).to_have_text("mutex/orders")

    with chromium.new_context() as other:
        stranger = other.new_page()
        stranger.goto(f"{served.origin}/etl/mutex/orders")
        expect(stranger.get_by_role("status")).to_contain_text("opens with the address that koncli ui has printed")
        assert "orders" not in stranger.content()
    assert {"401" in each for each in faults} == {True}
    faults.clear()


def test_a_page_of_another_origin_cannot_read_anything(cli: Cli, chromium: Browser) -> None:
    served = serve(cli)
    page = chromium.new_page()
    page.route("http://127.0.0.1:1/", lambda route: route.fulfill(body="<p>elsewhere", content_type="text/html"))
    page.goto("http://127.0.0.1:1/")
    read = """async ([address, mode]) => {
        try { return (await fetch(address, { mode })).status } catch (error) { return error.name }
    }"""
    assert [page.evaluate(read, [served.address, mode]) for mode in ("cors", "no-cors")] == ["TypeError", "TypeError"]
    follow = "address => new Promise(done => { new EventSource(address).onerror = () => done('refused') })"
    assert page.evaluate(follow, served.address) == "refused"
    page.close()


def test_a_user_sees_the_namespaces_that_the_redis_user_may_read(
    cli: Cli, page: Page, faults: list[str], fresh_server: FreshServer
) -> None:
    server = fresh_server()
    for namespace in ("etl", "web"):
        with Konductor(server.url, namespace=namespace) as k:
            k.mutex("orders").define()
    with server.client() as client:
        client.execute_command("ACL", "SETUSER", "team", "on", ">secret", *tenant("etl"))
    for url, seen in ((server.url, ["etl", "web"]), (f"unix://team:secret@{server.socket}", ["etl"])):
        served = serve(cli, KONDUCTOR_REDIS_URL=url)
        page.goto(served.page("/"))
        expect(page.locator("h2")).to_have_text(seen)
        page.goto(served.page("/web"))
        expect(page.locator("main")).to_contain_text("mutex/orders" if "web" in seen else "does not allow")
    faults.clear()  # browsers report the status of the refusal


@pytest.fixture
def server(fresh_server: FreshServer) -> Server:
    return fresh_server(tcp=True)


@pytest.fixture
def kubectl(cli: Cli, server: Server, tmp_path: Path) -> Kubectl:
    """Give koncli a kubeconfig whose cluster has `server` for the namespace `etl`."""
    made = Kubectl(tmp_path / "kubectl")
    made.secret("etl", f"redis://{HOST}")
    made.write("addresses", {"pod/konductor-redis-0:6379": server.port})
    made.prepare(cli.env)
    return made


def test_the_page_goes_on_with_a_new_password_from_the_cluster(
    cli: Cli, page: Page, faults: list[str], server: Server, kubectl: Kubectl
) -> None:
    with server.client() as client:
        Konductor(server.url, namespace="etl").mutex("orders").define()
        page.goto(serve(cli).page("/etl"))
        expect(page.get_by_role("link", name="mutex/orders")).to_be_visible()
        client.config_set("requirepass", "secret")
        client.execute_command("CLIENT", "KILL", "SKIPME", "yes")
        expect(page.get_by_text("wants a password")).to_be_visible()
        kubectl.secret("etl", f"redis://:secret@{HOST}")
        expect(page.get_by_role("link", name="mutex/orders")).to_be_visible()
    faults.clear()


def test_namespaces_are_listed_and_refused_ones_tried_only_now_and_then(
    cli: Cli, page: Page, server: Server, kubectl: Kubectl
) -> None:
    """Each takes a run of kubectl."""
    kubectl.write("dev/web", {})
    with Konductor(server.url, namespace="etl") as k:
        k.barrier("extracted").define(9)
        page.goto(serve(cli).page("/"))
        expect(page.locator("section")).to_contain_text(
            ["1 object, none with waiters", "no Secret konductor-connection"]
        )
        calls = kubectl.calls
        for name, text in (("a", "2 objects"), ("b", "3 objects")):
            k.mutex(name).define()
            expect(page.locator("section").first).to_contain_text(text)
    assert kubectl.calls == calls
