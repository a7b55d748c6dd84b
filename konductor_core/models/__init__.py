"""The models: what manifests ask for and what snapshots show, as frozen dataclasses.

Each kind has a spec (`BarrierSpec`), which `from_dict` reads from a manifest, and a status (`BarrierStatus`), whose
`to_dict` is the JSON that koncli prints. `SPECS` lists the kinds. `base.py` explains how a field describes itself.

Each name is imported when it is first used, because making these classes takes longer than all the rest of koncli's
start.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from konductor_core.models.barrier import Arrival, BarrierPhase, BarrierSpec, BarrierStatus
    from konductor_core.models.base import Model, Spec
    from konductor_core.models.failures import Failure, OnFailure
    from konductor_core.models.gate import Check, Condition, GateOverride, GatePhase, GateSpec, GateStatus, GateVerdict
    from konductor_core.models.holds import Hold
    from konductor_core.models.lease import LeasePhase, LeaseSpec, LeaseStatus
    from konductor_core.models.mutex import Competitor, MutexPhase, MutexSpec, MutexStatus, OnConflict
    from konductor_core.models.objects import Event, Listener, Status
    from konductor_core.models.once import OncePhase, OnceSpec, OnceStatus
    from konductor_core.models.pauses import Pause
    from konductor_core.models.permits import Holder, LeaseMember, LockSpec, NamespaceUse, PermitStatus, Policy, Waiter
    from konductor_core.models.registry import SPECS, STATUSES
    from konductor_core.models.rwmutex import RWMutexPhase, RWMutexSpec, RWMutexStatus
    from konductor_core.models.semaphore import Override, SemaphorePhase, SemaphoreSpec, SemaphoreStatus
    from konductor_core.models.waitgroup import Member, WaitGroupPhase, WaitGroupSpec, WaitGroupStatus

__all__ = [
    "SPECS",
    "STATUSES",
    "Arrival",
    "BarrierPhase",
    "BarrierSpec",
    "BarrierStatus",
    "Check",
    "Competitor",
    "Condition",
    "Event",
    "Failure",
    "GateOverride",
    "GatePhase",
    "GateSpec",
    "GateStatus",
    "GateVerdict",
    "Hold",
    "Holder",
    "LeaseMember",
    "LeasePhase",
    "LeaseSpec",
    "LeaseStatus",
    "Listener",
    "LockSpec",
    "Member",
    "Model",
    "MutexPhase",
    "MutexSpec",
    "MutexStatus",
    "NamespaceUse",
    "OnConflict",
    "OnFailure",
    "OncePhase",
    "OnceSpec",
    "OnceStatus",
    "Override",
    "Pause",
    "PermitStatus",
    "Policy",
    "RWMutexPhase",
    "RWMutexSpec",
    "RWMutexStatus",
    "SemaphorePhase",
    "SemaphoreSpec",
    "SemaphoreStatus",
    "Spec",
    "Status",
    "WaitGroupPhase",
    "WaitGroupSpec",
    "WaitGroupStatus",
    "Waiter",
]

_MODULES: Final = {
    "barrier": "Arrival BarrierPhase BarrierSpec BarrierStatus",
    "base": "Model Spec",
    "failures": "Failure OnFailure",
    "gate": "Check Condition GateOverride GatePhase GateSpec GateStatus GateVerdict",
    "holds": "Hold",
    "lease": "LeasePhase LeaseSpec LeaseStatus",
    "mutex": "Competitor MutexPhase MutexSpec MutexStatus OnConflict",
    "objects": "Event Listener Status",
    "once": "OncePhase OnceSpec OnceStatus",
    "pauses": "Pause",
    "permits": "Holder LeaseMember LockSpec NamespaceUse PermitStatus Policy Waiter",
    "registry": "SPECS STATUSES",
    "rwmutex": "RWMutexPhase RWMutexSpec RWMutexStatus",
    "semaphore": "Override SemaphorePhase SemaphoreSpec SemaphoreStatus",
    "waitgroup": "Member WaitGroupPhase WaitGroupSpec WaitGroupStatus",
}

if not TYPE_CHECKING:  # a type checker would take any name for one of these

    def __getattr__(name: str) -> object:
        for module, names in _MODULES.items():
            if name in names.split():
                globals()[name] = getattr(import_module(f"{__name__}.{module}"), name)
                return globals()[name]
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
