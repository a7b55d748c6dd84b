"""The program `konductor-controller`: its options and subcommands, logging, signals and exit code.

Without a subcommand, it runs one replica of the controller as a kopf operator, with the handlers in `handlers`.
"""

import asyncio
import logging
import os
import signal
import sys
import threading
from typing import TYPE_CHECKING, Any, Final

import click

from konductor_core import __version__
from konductor_core.controller.settings import (
    DEFAULT_LISTEN,
    DEFAULT_OBJECTS,
    ControllerSettings,
    gate_kinds,
    listen_address,
    quota,
    resync_ms,
)
from konductor_core.errors import InvalidInput, KonductorError, Unavailable, install
from konductor_core.settings.config import Settings
from konductor_core.settings.logs import FORMATS, LEVELS, set_up_logging

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

__all__ = ["main"]

log = logging.getLogger("konductor")

USAGE_EXIT_CODE: Final = 64
EXTRA_PACKAGES: Final = frozenset({"aiohttp", "cryptography", "kopf", "kubernetes", "prometheus_client"})
"""The packages of the extra `controller`."""
STOP_TIMEOUT_SECONDS: Final = 3.5
"""The time for an orderly shutdown, after which the process exits. The kubelet allows more, but nothing needs it."""
LIBRARY_LEVELS: Final = {
    "aiohttp": logging.WARNING,
    "asyncio": logging.WARNING,
    "kopf": logging.ERROR,
    "kopf._cogs.clients": logging.CRITICAL,
    "kubernetes": logging.ERROR,
}
"""Minimum levels of noisy libraries: kopf logs each attempt of each watch while the API is unavailable."""


def _setting(name: str, **attributes: Any) -> Callable[[Callable[..., None]], Callable[..., None]]:  # noqa: ANN401 - click's
    """Return a click option that an environment variable can set too, such as KONDUCTOR_LOG_LEVEL for `--log-level`.

    The variable's name is appended to the option's help.
    """
    variable = "KONDUCTOR_" + name.removeprefix("--").replace("-", "_").upper()
    attributes["help"] += f" [{variable}]"
    return click.option(name, envvar=variable, show_default=True, **attributes)


@click.group(
    "konductor-controller",
    invoke_without_command=True,
    subcommand_metavar="[COMMAND]",
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
)
@click.option("--redis-url", metavar="URL", help="URL of Redis. [KONDUCTOR_REDIS_URL]")
@click.option("-n", "--namespace", metavar="NAME", help="Namespace of the controller. [POD_NAMESPACE]")
@_setting(
    "--listen",
    metavar="HOST:PORT",
    default=DEFAULT_LISTEN,
    help="Address of /healthz, /readyz, /metrics and /status; without a host, all of IPv4 and IPv6.",
)
@_setting(
    "--resync",
    metavar="DURATION",
    default="10m",
    help="Interval of complete checks of all objects.",
)
@_setting(
    "--workers",
    type=click.IntRange(1, 64),
    default=8,
    help="Number of objects that are reconciled at once.",
)
@_setting(
    "--metrics-objects",
    type=click.IntRange(0, 100_000),
    default=1_000,
    help="Maximum number of objects of each kind with metrics.",
)
@_setting(
    "--tenancy",
    type=click.Choice(("isolated", "shared")),
    default="isolated",
    help="Redis user of a namespace: its own, or the controller's.",
)
@_setting(
    "--gate-kinds",
    metavar="KINDS",
    default="",
    help="Further kinds that gates may name, as PLURAL.GROUP with commas. RBAC must grant get, list and watch on them.",
)
@click.option(
    "--redis-policy",
    metavar="NAME",
    default="",
    envvar="KONDUCTOR_REDIS_POLICY",
    help="NetworkPolicy to write, with the namespaces that may connect to Redis. Empty: none. [KONDUCTOR_REDIS_POLICY]",
)
@_setting(
    "--redis-tls",
    type=click.Choice(("none", "given", "own")),
    default="none",
    help="Certificate of the Redis of the chart: renewed by the controller (own), or by others.",
)
@click.option(
    "--redis-maxmemory",
    metavar="SIZE",
    default="0",
    envvar="KONDUCTOR_REDIS_MAXMEMORY",
    help="Memory limit of a Redis that only Konductor uses, as in its configuration. 0: it has other users, too. "
    "[KONDUCTOR_REDIS_MAXMEMORY]",
)
@_setting(
    "--memory-quota",
    metavar="SIZE",
    default="25%",
    help="Data in Redis above which a namespace is disabled while Redis is nearly full: a percentage of its limit, or "
    "an amount such as 128mb. 0: none.",
)
@_setting(
    "--connection-quota",
    metavar="NUMBER",
    default="25%",
    help="The same for connections: a percentage of Redis' maxclients, or a number.",
)
@_setting(
    "--object-quota",
    type=click.IntRange(1, 1_000_000),
    default=DEFAULT_OBJECTS,
    help="Objects that a namespace may have.",
)
@click.option(
    "--kubeconfig", metavar="FILE", envvar="KUBECONFIG", help="Kubeconfig for use outside a cluster. [KUBECONFIG]"
)
@click.option("--context", metavar="NAME", help="Context of the kubeconfig.")
@_setting(
    "--log-level",
    type=click.Choice(LEVELS),
    default="info",
    help="Minimum level of log messages.",
)
@_setting(
    "--log-format",
    type=click.Choice(FORMATS),
    default="text",
    help="Format of log lines.",
)
@click.version_option(__version__, message="%(prog)s %(version)s")
@click.pass_context
def command(run: click.Context, /, log_level: str, log_format: str, **options: Any) -> None:  # noqa: ANN401 - click's options
    """Reconcile Konductor's custom resources with Redis, and release the leases of ended pods.

    The program runs in the cluster with the rights of its ServiceAccount. One replica is active, the others stand by.
    The connection to Redis is configured as for koncli, with KONDUCTOR_REDIS_URL and related variables.
    """
    set_up_logging(log_level, log_format, LIBRARY_LEVELS)
    run.obj = _settings(options)
    if run.invoked_subcommand is None:
        raise SystemExit(asyncio.run(_run(run.obj)))


@command.command("take-over")
@click.pass_obj
def take_over(settings: ControllerSettings) -> None:
    """Move Redis with its state from another cluster to this one, whose controller then starts.

    The controller of the other cluster stands down. Resources of this cluster adopt the objects of their names.
    """
    from konductor_core.controller.installation import commands

    try:
        asyncio.run(commands.take_over(settings))
    except KeyboardInterrupt, Unavailable:
        click.echo("the takeover has not finished: repeat it, because no controller may work meanwhile", err=True)
        raise


@command.command("unadopted")
@click.option("--delete", is_flag=True, help="Delete those that nobody holds or waits for.")
@click.pass_obj
def unadopted(settings: ControllerSettings, *, delete: bool) -> None:
    """List the objects and Redis users of a takeover that this cluster has not adopted."""
    from konductor_core.controller.installation import commands

    asyncio.run(commands.unadopted(settings, delete=delete))


@command.command("record-started")
@click.argument("namespace")
@click.pass_obj
def record_started(settings: ControllerSettings, namespace: str) -> None:
    """Record the revisions in NAMESPACE that have started a pod while Konductor was bypassed.

    Later pods of those revisions do not wait for the Jobs in their wait-for.
    """
    from konductor_core.controller.pods.waiting.wait_for import started_pods

    asyncio.run(started_pods.run_command(settings, namespace))


def _settings(options: dict[str, Any]) -> ControllerSettings:
    """Return checked settings. Raises `InvalidInput`."""
    redis = Settings.load({"redis_url": options["redis_url"], "namespace": options["namespace"]})
    host, port = listen_address(options["listen"])
    return ControllerSettings(
        redis=redis,
        instance=redis.holder,
        host=host,
        port=port,
        resync_ms=resync_ms(options["resync"]),
        workers=options["workers"],
        tenancy=options["tenancy"],
        metrics_objects=options["metrics_objects"],
        gate_kinds=gate_kinds(options["gate_kinds"]),
        redis_policy=options["redis_policy"],
        redis_tls=options["redis_tls"],
        redis_maxmemory=quota(options["redis_maxmemory"]).amount,
        memory_quota=quota(options["memory_quota"]),
        connection_quota=quota(options["connection_quota"]),
        object_quota=options["object_quota"],
        kubeconfig=options["kubeconfig"] or "",
        context=options["context"] or "",
    )


async def _run(settings: ControllerSettings) -> int:
    """Run kopf with the handlers until a signal or a failure; return the exit code."""
    import kopf

    from konductor_core.controller.controller import Controller
    from konductor_core.controller.handlers import operator_arguments
    from konductor_core.controller.watches.access import configuration

    api_configuration = await configuration(settings.kubeconfig, settings.context)
    log.info(
        "konductor-controller %s, instance %s, API server %s", __version__, settings.instance, api_configuration.host
    )
    arguments = operator_arguments(Controller(settings, api_configuration))
    loop = asyncio.get_running_loop()
    started = loop.create_future()
    ending = asyncio.Event()
    operator = asyncio.create_task(kopf.operator(**arguments, ready_flag=started))
    await asyncio.wait({operator, started}, return_when=asyncio.FIRST_COMPLETED)
    replica = arguments["memo"].replica

    # Replace kopf's signal handlers. With those, the next leader would have to wait until all watches have ended.
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(signal_number, _begin_shutdown, replica, ending, signal_number)
    await asyncio.wait({operator, replica}, return_when=asyncio.FIRST_COMPLETED)

    # A signal or a failure has ended one of the two tasks. Stop the other one.
    _start_exit_watchdog()
    operator.cancel()  # unlike kopf's stop flag, this does not give leftover tasks five more seconds
    errors = _errors(await asyncio.gather(operator, replica, return_exceptions=True))
    for error in errors:
        if isinstance(error, (KonductorError, OSError)):
            log.error("ending: %s", error)
        else:  # perhaps a bug, so show the traceback
            log.error("ending: %s", repr(error), exc_info=error)
    return 0 if ending.is_set() and not errors else 1


def _begin_shutdown(replica: asyncio.Task[None], ending: asyncio.Event, signal_number: int) -> None:
    """Handle a signal: cancel the replica, which releases the leader's permit, and exit if that takes too long."""
    log.info("%s: ending", signal.Signals(signal_number).name)
    if not ending.is_set():  # a second signal must not interrupt the release of the leader's permit
        ending.set()
        replica.cancel()
        _start_exit_watchdog()


def _start_exit_watchdog() -> None:
    """Start a thread that ends the process with code 1 after `STOP_TIMEOUT_SECONDS`, even if a task hangs."""
    watchdog = threading.Timer(STOP_TIMEOUT_SECONDS, os._exit, (1,))
    watchdog.daemon = True
    watchdog.start()


def _errors(outcomes: Iterable[object]) -> list[Exception]:
    """Return the errors among the outcomes of tasks, also those in nested groups. A cancellation is no error."""
    errors: list[Exception] = []
    for outcome in outcomes:
        if isinstance(outcome, BaseExceptionGroup):
            errors += _errors(outcome.exceptions)
        elif isinstance(outcome, Exception):
            errors.append(outcome)
    return errors


# --------------------------------------------------------------------------------------------------- program


def main() -> int:
    """Run `konductor-controller` with the arguments of the process; return its exit code."""
    try:
        command(standalone_mode=False)
    except click.exceptions.Exit as end:
        return end.exit_code
    except click.ClickException as error:
        return _print_error(error.format_message(), "see konductor-controller --help")
    except InvalidInput as error:
        return _print_error(error.message, error.hint)
    except KonductorError as error:
        return _print_error(error.message, error.hint, error.exit_code)
    except SystemExit as end:
        return end.code if isinstance(end.code, int) else 1
    except click.Abort, KeyboardInterrupt:
        return 130
    except ImportError as error:
        package = (error.name or "").partition(".")[0]
        if package not in EXTRA_PACKAGES:
            raise
        return _print_error(f"{error.name} is not installed", install("controller"))
    return 0


def _print_error(message: str, hint: str | None, code: int = USAGE_EXIT_CODE) -> int:
    """Print why the program cannot do its work; return the exit code."""
    sys.stderr.write(f"error: {message}\n" + (f"hint: {hint}\n" if hint else ""))
    return code


if __name__ == "__main__":
    sys.exit(main())
