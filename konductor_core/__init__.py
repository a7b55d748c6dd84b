"""Order Kubernetes Jobs and limit their concurrency: barriers, semaphores, locks and gates over Redis.

from konductor_core import Konductor

with Konductor("redis://localhost:6379/0", namespace="etl") as k:
    k.barrier("extract-complete").wait(timeout="2h")
    with k.semaphore("load-concurrency").acquire(ttl="30s") as lease:
        load(fencing_token=lease.token)
"""

from importlib import import_module
from typing import TYPE_CHECKING

from konductor_core.errors import (
    AlreadyDone,
    AlreadyWaiting,
    BarrierFailed,
    BelowZero,
    Denied,
    Failed,
    GateFailed,
    Impossible,
    InvalidInput,
    KeyNeeded,
    KonductorError,
    LeaseLost,
    NotFound,
    NotHolder,
    NotShared,
    Owned,
    Replaced,
    Superseded,
    Unavailable,
    Unreadable,
    WaitGroupFailed,
    WaitTimeout,
    WouldBlock,
)

if TYPE_CHECKING:
    from konductor_core.aio import AsyncKonductor
    from konductor_core.client import Konductor
    from konductor_core.flows.acquisition.permits import Released
    from konductor_core.flows.protocol.steps import Progress
    from konductor_core.handles._async.latches import AsyncBarrier, AsyncGate, AsyncWaitGroup
    from konductor_core.handles._async.leases import AsyncLeases
    from konductor_core.handles._async.locks import AsyncMutex, AsyncNamedLease, AsyncRWMutex
    from konductor_core.handles._async.once import AsyncOnce
    from konductor_core.handles._async.permits import AsyncSemaphore
    from konductor_core.handles._sync.latches import Barrier, Gate, WaitGroup
    from konductor_core.handles._sync.leases import Leases
    from konductor_core.handles._sync.locks import Mutex, NamedLease, RWMutex
    from konductor_core.handles._sync.once import Once
    from konductor_core.handles._sync.permits import Semaphore
    from konductor_core.handles.async_lease import AsyncLease
    from konductor_core.handles.lease import Lease
    from konductor_core.settings.config import Settings
    from konductor_core.values.identity import Kind

__version__ = "0.10.0"

__all__ = [
    "AlreadyDone",
    "AlreadyWaiting",
    "AsyncBarrier",
    "AsyncGate",
    "AsyncKonductor",
    "AsyncLease",
    "AsyncLeases",
    "AsyncMutex",
    "AsyncNamedLease",
    "AsyncOnce",
    "AsyncRWMutex",
    "AsyncSemaphore",
    "AsyncWaitGroup",
    "Barrier",
    "BarrierFailed",
    "BelowZero",
    "Denied",
    "Failed",
    "Gate",
    "GateFailed",
    "Impossible",
    "InvalidInput",
    "KeyNeeded",
    "Kind",
    "Konductor",
    "KonductorError",
    "Lease",
    "LeaseLost",
    "Leases",
    "Mutex",
    "NamedLease",
    "NotFound",
    "NotHolder",
    "NotShared",
    "Once",
    "Owned",
    "Progress",
    "RWMutex",
    "Released",
    "Replaced",
    "Semaphore",
    "Settings",
    "Superseded",
    "Unavailable",
    "Unreadable",
    "WaitGroup",
    "WaitGroupFailed",
    "WaitTimeout",
    "WouldBlock",
    "__version__",
]

_LAZY = {
    "AsyncBarrier": "handles._async.latches",
    "AsyncGate": "handles._async.latches",
    "AsyncKonductor": "aio",
    "AsyncLease": "handles.async_lease",
    "AsyncLeases": "handles._async.leases",
    "AsyncMutex": "handles._async.locks",
    "AsyncNamedLease": "handles._async.locks",
    "AsyncOnce": "handles._async.once",
    "AsyncRWMutex": "handles._async.locks",
    "AsyncSemaphore": "handles._async.permits",
    "AsyncWaitGroup": "handles._async.latches",
    "Barrier": "handles._sync.latches",
    "Gate": "handles._sync.latches",
    "Kind": "values.identity",
    "Konductor": "client",
    "Lease": "handles.lease",
    "Leases": "handles._sync.leases",
    "Mutex": "handles._sync.locks",
    "NamedLease": "handles._sync.locks",
    "Once": "handles._sync.once",
    "Progress": "flows.protocol.steps",
    "RWMutex": "handles._sync.locks",
    "Released": "flows.acquisition.permits",
    "Semaphore": "handles._sync.permits",
    "Settings": "settings.config",
    "WaitGroup": "handles._sync.latches",
}
"""A public name → its module, which is imported at the first use of the name, because it needs many other modules."""

if not TYPE_CHECKING:  # a type checker that saw `__getattr__` would accept any misspelt name

    def __getattr__(name: str) -> object:
        if name not in _LAZY:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{_LAZY[name]}"), name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *_LAZY})
