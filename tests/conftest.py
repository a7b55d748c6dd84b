"""Shared fixtures: servers and time.

redis_server, valkey_server   a running deployment, empty, shared by the session; don't configure or stop these
server                        both of them, one after the other
any_server                    one of them, for tests that need just a real server: Valkey, which the wheel brings
url, client                   the server's URL, and a connected client
fake_server                   a new FakeServer of fakeredis for each test
backend                       a connected client on fakeredis, Redis and Valkey, one after the other
fresh_server                  makes servers of the test's own, to kill, pause and configure
clock                         moves the time of this process and of `any_server`
no_heartbeat                  waiters of this process never ask again by themselves: only a message wakes them

A deployment is a server behind a unix socket, or what KONDUCTOR_TEST_DEPLOYMENT names; `topologies` has them
all. A missing redis-server skips the test at home, and fails it where CI=true (`tests.support.needs`).
"""

import asyncio
import gc
import inspect
import os
import signal
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Protocol, cast

import fakeredis
import hypothesis
import pytest
from hypothesis.internal import entropy
from hypothesis.internal.conjecture import engine

from konductor_core.flows.opening import latches
from konductor_core.values import durations
from tests.support import needs, tiers, topologies
from tests.support.clocks import SkippingLoop, SteppedClock
from tests.support.clusters import ClusterSet
from tests.support.servers import KINDS, Kind, Server, version

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    import redis


# How long an example takes says more about the machine than about the code.
hypothesis.settings.register_profile("konductor", deadline=None, print_blob=True, derandomize=True)
hypothesis.settings.load_profile("konductor")
if os.environ.get("HYPOTHESIS_PROFILE") != "deep":
    # A failing test reports within a minute, with the smallest example so far. Hypothesis would shrink for five.
    engine.MAX_SHRINKING_SECONDS = 20


collect_ignore = [*tiers.OTHER_SUITES]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=tiers.TIERS, help="run one tier of the suite instead of both")
    parser.addoption("--jitter", metavar="SEED", help="delay the calls of controllers and webhooks by random times")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    return (config.getoption("tier") == "quick" and tiers.is_extended_module(collection_path)) or None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    tiers.select(config, items)


@pytest.fixture(scope="session", autouse=True)
def _bare_machine(pytestconfig: pytest.Config) -> None:
    needs.is_quick_tier = pytestconfig.getoption("tier") == "quick"


@pytest.fixture(scope="session", autouse=True)
def _no_warnings_about_abandoned_leases() -> Iterator[None]:
    """Tests drop leases to keep a lock taken. The warning would come a second later, perhaps in another test."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("konductor_core.handles.abandonment.Reachability.is_warning_due", lambda *_: False)
        yield


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        tiers.forbid_starts(item, patch)
        return (yield)


@pytest.fixture(autouse=True)
def _jitter(request: pytest.FixtureRequest) -> Iterator[None]:
    if (seed := request.config.getoption("jitter")) is None:
        yield
        return
    from tests.controller import program
    from tests.controller.emulation.api import Api
    from tests.support.jitter import Jitter

    jitter = Jitter(f"{seed} {request.node.nodeid}")
    with pytest.MonkeyPatch.context() as patch:
        jitter.delay_calls(patch)
        jitter.delay_watches(patch, Api)
        patch.setattr(program, "COMMAND", (sys.executable, "-m", Jitter.__module__, jitter.seed))
        yield


def pytest_configure() -> None:
    """Handle signals as a shell's foreground does: a start in the background may have left them ignored."""
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a coroutine function in an event loop of its own: with the marker `skipping_loop`, a `SkippingLoop`."""
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in pyfuncitem._fixtureinfo.argnames}
    new_loop = SkippingLoop if pyfuncitem.get_closest_marker("skipping_loop") else None
    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(pyfuncitem.obj(**arguments))
    return True


def pytest_report_header() -> list[str]:
    """Say which servers the tests run against."""
    lines = [f"deployment: {topologies.NAME}"]
    for kind in KINDS:
        try:
            lines.append(f"{kind}: {version(kind)}")
        except (pytest.fail.Exception, pytest.skip.Exception) as missing:
            lines.append(f"{kind}: {missing}")
    return lines


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the tests whose fixtures start a server or a process."""
    if not {"shared_servers", "fresh_server", "local", "namespaces"}.isdisjoint(getattr(item, "fixturenames", ())):
        item.add_marker("server")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """Hide the collected tests from the garbage collector: each walk over them stops a test for tenths of a second."""
    # At its first use, Hypothesis makes a random generator, and warns unless gc.get_referrers() finds what holds it.
    # That function does not see frozen objects, so the first use is here.
    with entropy.deterministic_PRNG():
        pass
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.set_threshold(20_000)
        gc.enable()


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int | None:
    """Answer `-n auto`: one worker for each core in the quick tier, and more where most tests wait.

    Single files and tests run without workers, which would have to start first.
    """
    per_core = 1 if config.getoption("tier") == "quick" else 2
    if config.getoption("jitter") is not None:
        per_core = 4
    return 0 if all(".py" in each for each in config.args) else per_core * (os.cpu_count() or 1)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, exitstatus: int) -> Iterator[None]:
    """Say in one line at the end which tests were skipped, and what would bring what they need."""
    yield
    if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and (tier := terminalreporter.config.getoption("tier")):
        terminalreporter.write_line(f"no test of the {tier} tier was selected: try make test-all with these arguments")
    if skipped := terminalreporter.stats.get("skipped"):
        terminalreporter.write_line(needs.summary(report.longrepr[2] for report in skipped))


def _directory() -> Path:
    # Not pytest's tmp_path: the path of a unix socket has 107 bytes at most.
    return Path(tempfile.mkdtemp(prefix="konductor-"))


class SharedServers:
    """One deployment of each kind for the session, started when first asked for."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self._servers: dict[Kind, Server] = {}

    def empty(self, kind: Kind) -> Server:
        if kind not in self._servers:
            made = topologies.deployment(kind, _directory())
            self._servers[kind] = cast("Server", self._stack.enter_context(made))  # all are used like one
        server = self._servers[kind]
        for each in server.nodes if isinstance(server, ClusterSet) else [server]:
            with each.client() as client:
                client.flushall()
                for rule in client.acl_list():  # the users of a controller outlast its data, and claim the server
                    if "konductor:made-by:" in rule:
                        client.acl_deluser(rule.split()[1])
        return server


@pytest.fixture(scope="session")
def shared_servers() -> Iterator[SharedServers]:
    with ExitStack() as stack:
        yield SharedServers(stack)


@pytest.fixture
def redis_server(shared_servers: SharedServers) -> Server:
    return shared_servers.empty("redis")


@pytest.fixture
def valkey_server(shared_servers: SharedServers) -> Server:
    return shared_servers.empty("valkey")


@pytest.fixture
def any_server(shared_servers: SharedServers) -> Server:
    return shared_servers.empty("valkey" if topologies.NAME != "tls" else "redis")


@pytest.fixture(params=tiers.SERVERS)
def server(request: pytest.FixtureRequest, shared_servers: SharedServers) -> Server:
    return shared_servers.empty(request.param)


@pytest.fixture
def url(server: Server) -> str:
    return server.url


@pytest.fixture
def client(server: Server) -> Iterator[redis.Redis]:
    with server.client() as connected:
        yield connected


@pytest.fixture
def fake_server() -> fakeredis.FakeServer:
    # One for each test: a global that a script leaks would break every later one.
    return fakeredis.FakeServer(server_type="redis")


@pytest.fixture(params=("fakeredis", *tiers.SERVERS))
def backend(request: pytest.FixtureRequest) -> Iterator[redis.Redis]:
    if request.param == "fakeredis":
        connected = cast("redis.Redis", fakeredis.FakeRedis(server=request.getfixturevalue("fake_server")))
    else:
        connected = request.getfixturevalue("shared_servers").empty(request.param).client()
    with connected:
        yield connected


class FreshServer(Protocol):
    """Makes a running server of the test's own; `options` are lines of its configuration."""

    def __call__(
        self,
        kind: Kind = "valkey",
        *,
        tcp: bool = False,
        sentinel: bool = False,
        options: Mapping[str, str | list[str]] | None = None,
    ) -> Server: ...


@pytest.fixture
def fresh_server() -> Iterator[FreshServer]:
    with ExitStack() as stack:

        def make(
            kind: Kind = "valkey",
            *,
            tcp: bool = False,
            sentinel: bool = False,
            options: Mapping[str, str | list[str]] | None = None,
        ) -> Server:
            return stack.enter_context(Server(kind, _directory(), tcp=tcp, sentinel=sentinel, options=options))

        yield make


@pytest.fixture
def clock(any_server: Server, monkeypatch: pytest.MonkeyPatch) -> Iterator[SteppedClock]:
    with any_server.client() as connected:
        yield SteppedClock(monkeypatch, connected)


@pytest.fixture
def no_renewals(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let no thread renew a lease, for tests that move the clock of Redis themselves."""
    monkeypatch.setattr("konductor_core.handles.lease._Renewal.start", lambda _: None)


@pytest.fixture
def no_heartbeat(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (durations, latches):
        monkeypatch.setattr(module, "HEARTBEAT", durations.HOUR)
