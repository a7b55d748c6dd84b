"""The chart's Redis with three servers."""

from base64 import b64decode
from contextlib import contextmanager

from tests.e2e.cluster import SYSTEM, kubectl
from tests.e2e.installation import install
from tests.support.servers import until

REDIS = "statefulset/konductor-redis"


def system(*arguments, **options):
    return kubectl("-n", SYSTEM, *arguments, **options)


def cli(number, *words):
    script = f". /etc/redis/settings.sh; cli {' '.join(words)}"
    return system("exec", f"konductor-redis-{number}", "-c", "redis", "--", "sh", "-c", script, check=False)


def master():
    """Wait until all three servers are ready, and return the number of the master."""
    system("wait", "--for=jsonpath={.status.availableReplicas}=3", REDIS, "--timeout=120s")
    until(lambda: sum("connected" in cli(each, "ROLE") for each in range(3)) == 2, "two follow", timeout=90, interval=1)
    return next(each for each in range(3) if cli(each, "ROLE").startswith("master"))


@contextmanager
def three_servers():
    """Follow the steps of docs/high-availability.md, with `kubectl apply` in place of Helm, and return to one."""
    system("delete", REDIS, "--cascade=foreground")
    try:
        install("redis.replicas=3")
        yield
    finally:
        system("delete", REDIS, "--cascade=foreground", "--ignore-not-found")
        system("delete", "pvc", "data-konductor-redis-1", "data-konductor-redis-2", "--ignore-not-found")
        system("delete", "service", *(f"konductor-redis-{each}" for each in range(3)), "--ignore-not-found")
        system("delete", "poddisruptionbudget/konductor-redis", "--ignore-not-found")
        install()


def connection(namespace):
    if not namespace.there("secret/konductor-connection"):
        return ""
    return b64decode(namespace.get("secret/konductor-connection")["data"]["redis-url"]).decode()
