"""The `konductor-webhook` program: its options, exit codes and error lines."""

import asyncio
import logging
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from konductor_core import __version__
from konductor_core.errors import InvalidInput, KonductorError, install, quoted, refuse_unknown
from konductor_core.pods.annotations import SYSTEM_NAMESPACE, WEBHOOK
from konductor_core.settings.config import IN_CLUSTER_URL
from konductor_core.settings.logs import FORMATS, LEVELS, set_up_logging
from konductor_core.settings.redis_url import DEFAULT_PORT, parse_redis_url
from konductor_core.values.durations import SECOND, to_ms
from konductor_core.values.names import check_namespace
from konductor_core.values.quantities import Amount
from konductor_webhook.injection.containers import SLIM_IMAGE, Defaults
from konductor_webhook.injection.environment import POD_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_webhook.server.serve import ServerOptions

__all__ = ["main"]


TLS_PORT = 6380
"""The usual port of a Redis server with TLS."""


def _option[F: Callable[..., Any]](name: str, variable: str, text: str, **more: Any) -> Callable[[F], F]:  # noqa: ANN401
    """Return a click option that an environment variable can also set. Its help text ends with that variable's name."""
    return click.option(name, envvar=variable, show_default=True, help=f"{text} [{variable}]", **more)


@click.command("konductor-webhook", context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100})
@_option("--image", "KONDUCTOR_SIDECAR_IMAGE", "Image of added containers.", default=f"{SLIM_IMAGE}:{__version__}")
@_option(
    "--image-pull-policy",
    "KONDUCTOR_SIDECAR_PULL_POLICY",
    "Pull policy of that image.",
    default="IfNotPresent",
    type=click.Choice(("Always", "IfNotPresent", "Never")),
)
@_option(
    "--image-pull-secrets",
    "KONDUCTOR_SIDECAR_PULL_SECRETS",
    "Secrets in each pod's namespace with the credentials for that image, separated by commas.",
    default="",
)
@_option(
    "--resources",
    "KONDUCTOR_SIDECAR_RESOURCES",
    "Resources of each added container, as resource=request:limit.",
    default="cpu=10m:500m,memory=32Mi:128Mi",
)
@_option(
    "--run-as-user",
    "KONDUCTOR_SIDECAR_USER",
    "User ID of added containers if the pod has none; 'none' leaves it to the image or the platform.",
    default="65532",
)
@_option(
    "--wait-mode",
    "KONDUCTOR_WAIT_MODE",
    "Mode of pods without the annotation konductor.io/wait-mode.",
    default="init",
    type=click.Choice(("init", "schedule")),
)
@_option(
    "--sidecar",
    "KONDUCTOR_SIDECAR_INJECT",
    "Whether a pod with locks and without the annotation konductor.io/sidecar gets a sidecar that it does not need.",
    default="always",
    type=click.Choice(("always", "when-needed")),
)
@_option(
    "--connect",
    "KONDUCTOR_CONNECT",
    "Containers that get the connection by default: all, or those detected to name koncli or Konductor. "
    "auto detects, except in namespaces with the label konductor.io/enabled=true.",
    default="auto",
    type=click.Choice(("auto", "all", "detected")),
)
@_option(
    "--pod-variables",
    "KONDUCTOR_POD_VARIABLES",
    "Variables without the prefix KONDUCTOR_ that containers get, or 'none'. They override those of an image.",
    default=",".join(POD_VARIABLES),
)
@_option(
    "--redis-url",
    "KONDUCTOR_REDIS_URL",
    "URL of Redis. The webhook only uses its port, in warnings about service meshes.",
    default=IN_CLUSTER_URL,
)
@_option("--namespace", "POD_NAMESPACE", "Namespace of the webhook.", default=SYSTEM_NAMESPACE)
@_option(
    "--certificates",
    "KONDUCTOR_WEBHOOK_CERTIFICATES",
    "Directory with tls.crt and tls.key that another program renews; by default the webhook creates a certificate.",
    metavar="DIR",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
)
@_option(
    "--client-ca",
    "KONDUCTOR_WEBHOOK_CLIENT_CA",
    "PEM certificates of the authority that signed the API server's client certificate; by default none is required.",
    default="",
    metavar="PEM",
)
@_option(
    "--listen",
    "KONDUCTOR_WEBHOOK_LISTEN",
    "Address for the API server; without a host, all of IPv4 and IPv6.",
    default=":8443",
)
@_option(
    "--health-port", "KONDUCTOR_WEBHOOK_HEALTH_PORT", "Port of /healthz, /readyz and /metrics.", default=8081, type=int
)
@_option(
    "--linger",
    "KONDUCTOR_WEBHOOK_LINGER",
    "Time to keep serving after SIGTERM, until no API server sends requests to this replica.",
    default="5s",
    metavar="DURATION",
)
@_option(
    "--log-level", "KONDUCTOR_LOG_LEVEL", "Lowest level of log messages.", default="info", type=click.Choice(LEVELS)
)
@_option("--log-format", "KONDUCTOR_LOG_FORMAT", "Format of log lines.", default="text", type=click.Choice(FORMATS))
@click.version_option(__version__, message="%(prog)s %(version)s")
def command(log_level: str, log_format: str, **options: Any) -> None:  # noqa: ANN401 - click's options
    """Serve admission reviews: inject containers into annotated pods, and refuse invalid annotations and objects."""
    set_up_logging(log_level, log_format, {})
    defaults = Defaults(
        image=options["image"],
        image_pull_policy=options["image_pull_policy"],
        pull_secrets=tuple(dict.fromkeys(options["image_pull_secrets"].replace(",", " ").split())),
        resources=tuple(Amount.parse(amount, "--resources") for amount in options["resources"].split(",")),
        run_as_user=_parse_user(options["run_as_user"]),
        wait_mode=options["wait_mode"],
        sidecar=options["sidecar"],
        connect=options["connect"],
        pod_variables=_parse_pod_variables(options["pod_variables"]),
        **_redis_defaults(options["redis_url"]),
    )
    namespace = check_namespace(options["namespace"], "--namespace")
    asyncio.run(_run(defaults, namespace, options["certificates"], _server_options(options)))


def _parse_pod_variables(text: str) -> tuple[str, ...]:
    names = () if text == "none" else tuple(name.strip() for name in text.split(","))
    refuse_unknown(names, POD_VARIABLES, "--pod-variables", "variable")
    return names


def _parse_user(text: str) -> int | None:
    """Return the user ID of `--run-as-user`, or None for `none`. Raises `InvalidInput`."""
    if text == "none":
        return None
    if not (text.isascii() and text.isdigit() and 0 < int(text[:12]) < 2**31):
        raise InvalidInput(f"--run-as-user {quoted(text)} is not a user other than root: use a number from 1, or none")
    return int(text)


def _redis_defaults(url: str) -> dict[str, Any]:
    """Return `redis_ports` and `redis_service` for `Defaults`.

    A Sentinel URL names only the Sentinels, so the usual ports of Redis servers are added. An invalid URL is only
    logged, because pods must still be admitted. The controller reports it as an error.
    """
    try:
        redis = parse_redis_url(url)
    except InvalidInput as error:
        logging.getLogger(__name__).warning("%s; using port %d", error, DEFAULT_PORT)
        return {"redis_ports": (DEFAULT_PORT,)}
    ports = {port for _, port in redis.hosts}
    if redis.topology == "sentinel":
        ports |= {DEFAULT_PORT, TLS_PORT} if redis.tls else {DEFAULT_PORT}
    service = next((host for host, _ in redis.hosts if ".svc" in host), "")
    return {"redis_ports": tuple(sorted(ports)), "redis_service": service}


def _server_options(options: dict[str, Any]) -> ServerOptions:
    from konductor_webhook.server.serve import ServerOptions

    host, _, port = options["listen"].rpartition(":")
    for number in (port, str(options["health_port"])):
        if not (number.isascii() and number.isdigit() and 0 < int(number[:6]) < 65_536):
            raise InvalidInput(f"port {quoted(number)} is not valid: use a number from 1 to 65535")
    linger_ms = to_ms(options["linger"], what="--linger")
    return ServerOptions(
        host=host.strip("[]"),
        port=int(port),
        health_port=options["health_port"],
        linger_s=linger_ms / SECOND,
        client_ca=options["client_ca"],
    )


async def _run(defaults: Defaults, namespace: str, certificates: Path | None, options: ServerOptions) -> None:
    """Serve until SIGTERM. With `certificates`, the webhook can run without the Kubernetes API and its lookups."""
    from konductor_core.certificates.bundle import Lifetimes, server_names
    from konductor_webhook.kube.cluster import Cluster, in_cluster
    from konductor_webhook.kube.deletions import TombstoneWriter
    from konductor_webhook.kube.lookups import GateLookup, JobLookup
    from konductor_webhook.kube.references import NamespaceLimits, ObjectLookup
    from konductor_webhook.server.rotation import CertificateFiles, SharedCertificate
    from konductor_webhook.server.serve import serve

    try:
        configuration = in_cluster()
    except KonductorError as error:
        if certificates is None:
            raise
        logging.getLogger(__name__).warning(
            "%s; pods of a Job share one arrival ID, and gates are not checked for dependency cycles", error
        )
        await serve(defaults, CertificateFiles(certificates), options)
        return
    async with Cluster(configuration, namespace) as cluster:
        shared_certificate = SharedCertificate(cluster, server_names(WEBHOOK, namespace), Lifetimes())
        source = shared_certificate if certificates is None else CertificateFiles(certificates)
        await serve(
            defaults,
            source,
            options,
            jobs=JobLookup(cluster),
            gates=GateLookup(cluster),
            namespaces=cluster.namespace,
            limits=NamespaceLimits(cluster),
            objects=ObjectLookup(cluster),
            deletions=TombstoneWriter(cluster),
        )


def main() -> int:
    """Run `konductor-webhook` with the program's arguments, and return its exit code."""
    try:
        command(standalone_mode=False)
    except click.exceptions.Exit as end:
        return end.exit_code
    except click.ClickException as error:
        return _print_error(error.format_message(), InvalidInput.exit_code)
    except click.Abort, KeyboardInterrupt:
        return 130
    except KonductorError as error:
        return _print_error(str(error), error.exit_code)
    except OSError as error:
        return _print_error(f"cannot listen: {error}", 1)
    except ImportError as error:
        if (error.name or "").partition(".")[0] not in {"aiohttp", "cryptography", "kubernetes", "prometheus_client"}:
            raise
        return _print_error(f"{error.name} is not installed: {install('webhook')}", 64)
    return 0


def _print_error(message: str, exit_code: int) -> int:
    """Print an error line, and return `exit_code`."""
    sys.stderr.write(f"error: {message}\n")
    return exit_code


if __name__ == "__main__":
    sys.exit(main())
