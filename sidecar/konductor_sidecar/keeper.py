"""`keep`: the native sidecar that renews the pod's leases until the pod's own containers have ended.

This sidecar is the *keeper*. A *lease* is a granted lock or permit, and a *grant* is its copy in the pod's volume.

If the keeper dies, the kubelet restarts it. It then continues the leases that `leases.json` lists, under their tokens.
A lease that has expired by then is lost.

With the API, `api.keeper` does this in asyncio.
"""

import os
import signal
from contextlib import contextmanager, suppress
from functools import partial
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from koncli.terminated import TerminatedError
from konductor_core.client import Konductor
from konductor_core.settings.config import Settings
from konductor_core.values import process
from konductor_sidecar import delegate
from konductor_sidecar._sync.pod_leases import PodLeases
from konductor_sidecar.losses import react
from konductor_sidecar.volume import Volume, root

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

__all__ = ["RELEASE_TIMEOUT", "KeeperOptions", "failing_by_hook", "keep", "reap"]

RELEASE_TIMEOUT: Final = 2.0
"""Seconds in which the keeper releases the leases after SIGTERM."""
STOP_TIMEOUT: Final = 10.0
"""Seconds for which a keeper that cannot start waits for the kubelet to stop it."""


@contextmanager
def failing_by_hook() -> Iterator[None]:
    """Delay an error of the keeper's start until its postStart hook has failed, and the kubelet stops the keeper.

    If a sidecar exits while its hook runs, the kubelet can still see it as running, and start the app. So the keeper
    stays alive, and creates the file `failed`, which makes the hook fail.
    """
    volume = Volume(root(os.environ))
    volume.remove("failed")
    try:
        yield
    except Exception:
        if not volume.has("started"):
            stops: SimpleQueue[None] = SimpleQueue()
            signal.signal(signal.SIGTERM, lambda *_: stops.put(None))
            signal.pthread_sigmask(signal.SIG_UNBLOCK, (signal.SIGTERM,))
            with suppress(Empty, OSError):
                volume.write("", "failed")
                stops.get(timeout=STOP_TIMEOUT)
            volume.remove("failed")
        raise


class KeeperOptions(NamedTuple):
    """The options of `keep`."""

    on_lost: str
    """The reaction to a lost lease: `continue`, `signal` or `delete-pod`."""
    namespace: str | None
    """The namespace of the locks; None for the pod's own."""
    takes_offers: bool
    """True if the pod has an acquire container, which starts after the keeper and hands its grants over."""
    release_after: Sequence[str]
    """The keeper releases early when all of these containers have exited. If empty, it does not."""
    init_grace_ms: int | None = None
    """The pod's termination grace period if init containers run under its leases; else None."""
    releases_after_init: bool = False
    """True if only init containers need the leases."""

    def assign(self, pod_leases: Any, pod_uid: str, wake: Callable[[], object]) -> None:  # noqa: ANN401 - for threads or for asyncio
        """Apply the options to `pod_leases`, and start watching for the app's exit. Another thread may call `wake`."""
        pod_leases.host = pod_leases.k.in_namespace(self.namespace or pod_leases.k.namespace)
        pod_leases.is_loss_final = self.on_lost == "signal"
        pod_leases.takes_offers = self.takes_offers
        pod_leases.init_grace_ms = self.init_grace_ms
        pod_leases.releases_after_init = self.releases_after_init

        def note_exit() -> None:
            pod_leases.app_has_exited = True
            wake()

        if self.release_after and pod_uid:
            from konductor_sidecar import app_exit

            app_exit.watch(app_exit.AppProcesses(pod_uid, self.release_after), note_exit)


def keep(options: KeeperOptions, acquire: Callable[[list[str]], int] | None = None) -> None:
    """Take over the grants in the volume, renew them until SIGTERM or SIGINT, and release them.

    `program` has blocked both signals, so one that came earlier is still pending. Once they are unblocked here, they
    raise `TerminatedError`. With `acquire`, the keeper first runs the command of the acquire container.
    """
    volume = Volume(root(os.environ))
    uid = process.owner(os.environ).uid
    volume.remove("ready")
    # A signal can raise `TerminatedError` inside any call. A SimpleQueue stays usable after that.
    wakeups: SimpleQueue[None] = SimpleQueue()
    with Konductor(settings=Settings.load()) as k:
        k.driver.claims = False  # a lease needs its whole TTL from the start, as the volume shows its expiry
        pod_leases = PodLeases(k, volume, uid, partial(react, options.on_lost, uid), partial(wakeups.put, None))
        options.assign(pod_leases, uid, pod_leases.wake)
        try:
            if os.getpid() == 1:
                signal.signal(signal.SIGCHLD, lambda *_: reap())
            signal.pthread_sigmask(signal.SIG_UNBLOCK, (signal.SIGTERM, signal.SIGINT))
            if acquire:
                delegate.serve(volume, acquire)
            pod_leases.adopt_all()
            pod_leases.begin()
            while True:
                pod_leases.check()
                with suppress(Empty):
                    wakeups.get(timeout=pod_leases.interval)
        except TerminatedError:
            volume.remove("ready")
            pod_leases.stop(RELEASE_TIMEOUT)
        finally:
            volume.remove("ready")


def reap() -> None:
    """Collect ended children: process 1 of a container inherits all orphans."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
