"""Keeps the import paths and names of earlier releases working, with a `DeprecationWarning`.

`konductor_core.acl`, for example, has moved to `konductor_core.storage.acl`. No file is left at the former path.
Instead, a finder on `sys.meta_path` looks that path up in the tables below, and makes a module with the names of the
present one.
"""

from __future__ import annotations

import sys
import warnings
from importlib import import_module
from typing import TYPE_CHECKING, Final, cast

if TYPE_CHECKING:
    from collections.abc import Mapping
    from importlib.machinery import ModuleSpec
    from types import ModuleType

__all__ = ["FORMER_NAMES", "MOVED", "MOVED_FOLDERS", "PACKAGE", "keep_former_modules", "moved_name", "warn_renamed"]

PACKAGE: Final = "konductor_core."
_SUBFOLDERS: Final = {
    "controller.datastore": "functions redis_tls redis_users store usage",
    "controller.objects": "gates limits projection reconcile restore sweep",
    "controller.observability": "dependencies events faults monitoring object_metrics stalls",
    "controller.pods": "pod_watch",
    "controller.pods.releasing": "reclaim",
    "controller.pods.reporting": "long_waits",
    "controller.pods.waiting": "scheduling_gates",
    "controller.tenants": "disabled_users network quotas tenancy",
    "controller.watches": "access reflector watching",
    "explain.live": "blockers caps causes chain deadlock explanation graph overview remedies sentences",
    "explain.past": "activities history load runs",
    "flows.protocol": "objects steps unreadable waiting",
    "flows.acquisition": "conflicts leases parked pauses permits refusals requests",
    "flows.opening": "barriers failing gates latches onces waitgroups",
    "flows.reading": "obstacles snapshots",
    "flows.maintenance": "guests presence pulse restore",
}
"""Folder → its modules that were once directly in the top folder, as `flows.protocol.steps` was `flows.steps`."""
MOVED: Final = {
    **{
        f"{folder.partition('.')[0]}.{name}": f"{folder}.{name}"
        for folder, names in _SUBFOLDERS.items()
        for name in names.split()
    },
    "acl": "storage.acl",
    "amounts": "values.amounts",
    "annotation_values": "pods.annotation_values",
    "annotations": "pods.annotations",
    "async_lease": "handles.async_lease",
    "async_leases": "handles._async.leases",
    "codes": "storage.reply_codes",
    "config": "settings.config",
    "controller.allowance": "controller.observability.token_bucket",
    "controller.observability.allowance": "controller.observability.token_bucket",
    "controller.pod_permits": "controller.pods.waiting.parked_requests",
    "controller.view": "controller.watches.cluster_cache",
    "controller.watches.view": "controller.watches.cluster_cache",
    "coordination": "pods.parsed_annotations",
    "documents": "models.documents",
    "drivers.aio": "drivers._async.driver",
    "drivers.sync": "drivers._sync.driver",
    "durations": "values.durations",
    "explain.decisive": "explain.past.critical_path",
    "explain.deeds": "explain.past.activity_text",
    "explain.past.deeds": "explain.past.activity_text",
    "explaining": "explain",
    "explaining.chain": "explain.live.chain",
    "explaining.deadlock": "explain.live.deadlock",
    "explaining.explanation": "explain.live.explanation",
    "explaining.links": "explain.live.deadlock",
    "explaining.remedies": "explain.live.remedies",
    "explaining.world": "explain.live.waits",
    "facts": "conditions.observed_states",
    "flows.maintenance.upkeep": "flows.maintenance",
    "flows.reading.scenes": "flows.reading.namespace_snapshots",
    "flows.scenes": "flows.reading.namespace_snapshots",
    "flows.upkeep": "flows.maintenance",
    "gates.facts": "conditions.observed_states",
    "handles.async_barrier": "handles._async.latches",
    "handles.async_base": "handles._async.base",
    "handles.async_latches": "handles._async.latches",
    "handles.async_leases": "handles._async.locks",
    "handles.async_locks": "handles._async.locks",
    "handles.async_once": "handles._async.once",
    "handles.async_permits": "handles._async.permits",
    "handles.barrier": "handles._sync.latches",
    "handles.base": "handles._sync.base",
    "handles.holding": "handles.lease_base",
    "handles.latches": "handles._sync.latches",
    "handles.leases": "handles._sync.locks",
    "handles.locks": "handles._sync.locks",
    "handles.once": "handles._sync.once",
    "handles.permits": "handles._sync.permits",
    "handles.taken": "handles.acquired_leases",
    "identity": "values.identity",
    "keys": "storage.keys",
    "labels": "values.labels",
    "lease": "handles.lease",
    "leases": "handles._sync.leases",
    "manifests": "models.manifests",
    "pods.coordination": "pods.parsed_annotations",
    "projection": "controller.objects.projection",
    "quantities": "values.quantities",
    "schema": "models.crd_schema",
    "urls": "settings.redis_url",
}
"""Former module → the present one, both below `konductor_core`."""

MOVED_FOLDERS: Final = {
    "drivers.tasks": "drivers.asyncio_runtime",
    "drivers.threads": "drivers.thread_runtime",
    "gates": "conditions",
    "supervision": "rule_flows",
    "work": "rules",
    "work.conditions": "rules.wait_for",
}
"""Former folder → the present one. The former path of a module in it works as long as the module keeps its name."""

RENAMED: Final = {
    "amounts": {"SHARES": "values.amounts:MODE_PERMITS"},
    "annotations": {"GATES_FROM": "conditions.evaluate:GATES_FROM"},
    "controller.pod_permits": {"PodPermits": "controller.pods.waiting.parked_requests:ParkedRequestManager"},
    "controller.reclaim": {"LostLeases": "controller.pods.holding.lost_leases:LostLeaseHandler"},
    "controller.view": {"Key": "values.identity:ObjectRef"},
    "controller.watching": {"RULES": "controller.watches.access:RULES"},
    "durations": {"ARRIVE_PATIENCE": "values.durations:EXIST_TIMEOUT"},
    "flows.leases": {"Released": "flows.acquisition.permits:Released"},
    "flows.permits": {"Hold": "flows.acquisition.permits:LeaseState"},
    "flows.scenes": {"Scene": "flows.reading.namespace_snapshots:NamespaceSnapshot"},
    "flows.steps": {"Pause": "flows.protocol.steps:Sleep"},
    "handles.async_permits": {"AsyncAsking": "handles._async.permits:AsyncAcquireOptions"},
    "handles.holding": {"_copy": "handles.lease_base:_copy"},  # the pickle of a lease names this function
    "handles.permits": {"Asking": "handles._sync.permits:AcquireOptions"},
}
"""Former module → its names that the present module lacks → where each is now, as `module:name`."""

FORMER_NAMES: Final = {
    "AcquireReply": "Reply",
    "AcquiredLeases": "Taken",
    "AnnotationValues": "Values",
    "AttemptRecord": "Trace",
    "AwaitedLatch": "Wait",
    "AwaitedObject": "GateSubject",
    "ClusterCache": "View",
    "ConnectionSecretManager": "ConnectionSecrets",
    "ErrorReporter": "Faults",
    "EventRecorder": "Notices",
    "FIRST_SUSPENSION": "FIRST_BREAK",
    "LEADER_STOP_FRACTION": "EARLY",
    "LONGEST_SUSPENSION": "LONGEST_BREAK",
    "LatchReply": "Reply",
    "LatchWait": "Wait",
    "LeaseBase": "Holding",
    "LeaseReclaimer": "Reclaim",
    "LeasesBase": "Holdings",
    "LongWaitReporter": "LongWaits",
    "MAX_KEY_PAGES": "KEY_PAGES",
    "MAX_REDIRECTIONS": "REDIRECTIONS",
    "MAX_TEXT_LENGTH": "LONGEST_TEXT",
    "NamespaceRestorer": "Restore",
    "ObservedState": "Fact",
    "ParkedRequestManager": "ParkedRequests",
    "ParkedState": "Standing",
    "ParsedAnnotations": "Coordination",
    "PodWatcher": "PodWatch",
    "QuotaEnforcer": "Quotas",
    "RedisStore": "Store",
    "RedisUserManager": "RedisUsers",
    "ResourceWatcher": "Watch",
    "STATE_FROM_BODY": "FACTS",
    "SchedulingGateController": "SchedulingGates",
    "ServerLoad": "Load",
    "StallDetector": "Stalls",
    "Sweeper": "Sweep",
    "TokenBucket": "Allowance",
    "UsageReader": "Usage",
    "UserSuspender": "DisabledUsers",
    "WaitNotes": "Awaited",
    "activity_text": "deed",
    "attempt_record_of": "trace_of",
    "daemon_set_state": "daemon_set_fact",
    "deployment_state": "deployment_fact",
    "endpoints_state": "endpoints_fact",
    "failed_job": "last_pod",
    "job_state": "job_fact",
    "pod_state": "pod_fact",
    "read_namespace_snapshot": "read_scene",
    "read_summary": "glance",
    "read_wait_notes": "read_awaited",
    "resource_state": "resource_fact",
    "service_state": "service_fact",
    "state_from_status": "fact_of",
    "stateful_set_state": "stateful_set_fact",
}
"""Present name → the former one. Where the present module has the present name, its former module gets both."""

_UPKEEP_PARTS: Final = (
    "dirty_set",
    "gated_waiters",
    "namespace_markers",
    "object_metadata",
    "pod_arrivals",
    "reclaiming",
)
_SPLIT_MODULES: Final = {"flows.upkeep": _UPKEEP_PARTS, "flows.maintenance.upkeep": _UPKEEP_PARTS}
"""Former module that was split into a folder → the modules of that folder that now have its names."""

_DROPPED_CONSTANTS: Final[dict[str, dict[str, object]]] = {
    "keys": {
        "LATCH_PARTS": ("waiters", "events"),
        "PARTS_OF": {"barrier": ("arrivals", "cycles"), "waitgroup": ("members", "finished")},
        "PERMIT_PARTS": ("leases", "weights", "queue", "ageing", "waiting", "events"),
    }
}
"""Former module → its constants that nothing has replaced."""


def warn_renamed(former: str, present: str, *, stacklevel: int = 3) -> None:
    """Issue a `DeprecationWarning`, by default for the line that has called the caller."""
    warnings.warn(f"{former} is deprecated: use {present}", DeprecationWarning, stacklevel=stacklevel)


def moved_name(former: str, name: str, *modules: str) -> object:
    """Return `name` from the first of `modules` that has it, with a warning. Raises `AttributeError`.

    This is for the `__getattr__` of the module `former`, which still exists, but some of whose names have moved.
    """
    if not name.startswith("_"):
        for module in modules:
            module_names = vars(import_module(PACKAGE + module))
            if name in module_names:
                warn_renamed(f"{former}.{name}", f"{PACKAGE}{module}.{name}", stacklevel=4)
                return module_names[name]
    raise AttributeError(f"module {former!r} has no attribute {name!r}")


class _FormerModules:
    """The finder and loader of a package's former modules. Python asks it only for modules that have no file."""

    def __init__(
        self, package: str, modules: Mapping[str, str], folders: Mapping[str, str], former_names: Mapping[str, str]
    ) -> None:
        self._former_names = former_names
        self._modules = {package + former: package + present for former, present in modules.items()}
        self._folders = {package + former: package + present for former, present in folders.items()}

    def _present_name(self, former: str) -> str | None:
        """Return the present name of the module `former`, or None if that is no former module."""
        if former in self._modules:
            return self._modules[former]
        folders = [folder for folder in self._folders if f"{former}.".startswith(f"{folder}.")]
        if not folders:
            return None
        from importlib.util import find_spec

        # The innermost folder counts: `work.conditions` has not moved along with `work`.
        folder = max(folders, key=len)
        present = self._folders[folder] + former.removeprefix(folder)
        try:
            return present if find_spec(present) else None
        except ModuleNotFoundError:  # the parent of `present` is no package
            return None

    def find_spec(self, name: str, _path: object, _target: object = None) -> ModuleSpec | None:
        if self._present_name(name) is None:
            return None
        from importlib.util import spec_from_loader

        # This class does not derive from `Loader`, because importlib.abc is slow to import.
        return spec_from_loader(name, self, is_package=True)  # type: ignore[arg-type]

    def create_module(self, _spec: ModuleSpec) -> None:
        """Let Python create an empty module."""

    def exec_module(self, module: ModuleType) -> None:
        """Fill the empty former module with the names of the present one, and warn."""
        present = import_module(cast("str", self._present_name(module.__name__)))
        is_private = "._" in present.__name__  # such as `handles._sync.locks`, which users should not import
        warn_renamed(module.__name__, "the names in konductor_core" if is_private else present.__name__)
        former = module.__name__.removeprefix(PACKAGE)
        parts = [import_module(f"{present.__name__}.{part}") for part in _SPLIT_MODULES.get(former, ())]

        names = vars(module)
        exported: list[str] = []
        for source in (present, *parts):
            names.update({name: value for name, value in vars(source).items() if _is_offered(name)})
            exported += getattr(source, "__all__", ())

        # Add the former names of renamed classes, functions and constants.
        for present_name, former_name in self._former_names.items():
            if present_name in names:
                names.setdefault(former_name, names[present_name])
            if present_name in exported:
                exported.append(former_name)
        if exported:
            names["__all__"] = exported

        # Add the names that have no counterpart in the present module.
        names.update(_DROPPED_CONSTANTS.get(former, {}))
        for name, target in RENAMED.get(former, {}).items():
            path, _, present_name = target.partition(":")
            names[name] = getattr(import_module(PACKAGE + path), present_name)


def _is_offered(name: str) -> bool:
    """Return whether a former module takes over this name of the present module."""
    return not name.startswith("_") or name == "__getattr__"


def keep_former_modules(
    package: str = PACKAGE,
    moved: Mapping[str, str] = MOVED,
    folders: Mapping[str, str] = MOVED_FOLDERS,
    former_names: Mapping[str, str] = FORMER_NAMES,
) -> None:
    """Let `import` find modules by their former names. `package` ends with a dot."""
    sys.meta_path.append(_FormerModules(package, moved, folders, former_names))
