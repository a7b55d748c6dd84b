"""Gives each namespace a Redis user that is confined to it, and a Secret with that user's URL for its pods.

That is the tenancy `isolated`. With the tenancy `shared`, all Secrets have the controller's own user.

A Secret that was deleted or edited is repaired. It stays as long as its namespace, even if nothing there uses Konductor
any longer, because running pods may still have to release their leases. A Secret of that name that others have created
is not touched.

The annotation `konductor.io/rotate-password` of a Secret asks for a new password. Running pods never lose their
password at once: the former one stays valid for a while, even if the Secret was lost.

A deleted namespace leaves neither its user nor its objects to a later namespace of the same name. Only the leases of
its *guests* stay; those are the other namespaces with which it was shared.

After a *takeover*, in which this cluster has taken Redis over from another, a namespace of the former cluster is
*inherited*. It is *adopted* once a namespace of its name uses Konductor in this cluster.
"""

import asyncio
import logging
import secrets
from base64 import b64decode, b64encode
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple

from konductor_core.controller.datastore.redis_users import NamesTaken, NoRights
from konductor_core.controller.tenants.guests import Access, GuestAccessManager
from konductor_core.controller.watches.cluster_cache import Table, moment_ms
from konductor_core.controller.watches.reflector import Reflector
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import InvalidInput, Owned, Unavailable
from konductor_core.flows.maintenance import namespace_markers, object_metadata
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.kube_client import ApiError, ApiUnavailable, Conflict, Forbidden, ObjectMissing, Scope
from konductor_core.pods.annotations import (
    CA_KEY,
    CLEAR,
    CONNECTION_SECRET,
    CONTROLLER,
    ENABLED_LABEL,
    FORMER_UNTIL,
    GUESTS,
    MIN_REPLICAS_KEY,
    ROTATE,
    SENTINEL_KEYS,
    TLS_SINCE,
    TRUE,
    URL_KEY,
)
from konductor_core.settings.connection import ALLOW_EVICTION_KEY
from konductor_core.settings.redis_url import parse_redis_url, with_user
from konductor_core.values.durations import HOUR, SECOND, rfc3339, to_ms
from konductor_core.values.guests import listed, namespace_of_user
from konductor_core.values.identity import ObjectRef
from konductor_core.values.installation import INHERITED

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Mapping

    from konductor_core.controller.datastore.redis_tls import RedisTls
    from konductor_core.controller.datastore.redis_users import RedisUserManager
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.tenants.network import RedisPolicy
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace, Pod, Resource
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.settings.config import Settings

__all__ = ["ConnectionSecretManager"]

log = logging.getLogger(__name__)

USERS_INTERVAL: Final = 3.0
"""Seconds between checks for users that a server has lost."""
SECRETS_INTERVAL: Final = 30.0
"""Seconds between checks of a namespace whose user or Secret has to change soon."""
RARELY: Final = 20
"""The factor by which that interval is longer for other namespaces. A watch reports each change of their Secrets."""
OWNER_LABEL: Final = "app.kubernetes.io/managed-by"
"""The label by which the controller knows its own Secrets."""
SHORTEST_PASSWORD: Final = 32
"""A shorter password in a Secret is not one of the controller's, and is replaced."""
END_MARGIN: Final = 0.05
"""Seconds after the end of a former password at which it is removed."""
UNRECORDED: Final = "deleted"
"""Stands for the uid of a missing namespace that has a Redis user, but no recorded uid.

Only its user is deleted. Nothing proves that its objects belong to a namespace that this cluster has deleted.
"""
FORMER_TTL: Final = 24 * HOUR
"""Milliseconds for which former passwords stay valid after a Secret has lost the present one."""


def new_password() -> str:
    """Return a random password."""
    return secrets.token_urlsafe(32)


class _Login(NamedTuple):
    """The Redis user of one namespace."""

    password: str
    former_until_ms: int = 0
    """Until when the passwords before `password` are valid. 0 if there are none."""
    user: str = ""
    """The user's name. Empty until the user is created."""


class _WatchedSecret(NamedTuple):
    """What the watch keeps of a connection Secret. That leaves out its content."""

    key: str
    """The namespace."""
    version: str
    """The `resourceVersion`."""
    access: Access | None
    """The guests that the Secret lists. None for a Secret that others have created."""

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> _WatchedSecret:
        version = body["metadata"]["resourceVersion"]
        access = Access(listed(_annotations(body).get(GUESTS)), version) if _is_ours(body) else None
        return cls(body["metadata"]["namespace"], version, access)


class ConnectionSecretManager:
    """Creates and repairs the connection Secrets and their Redis users, and removes the users of deleted namespaces.

    `clear` deletes all keys of a namespace. `await_move` has Redis keep a namespace's leases while its pods learn a
    new address of Redis. `adopted` is called whenever an inherited namespace is adopted.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        users: RedisUserManager,
        policy: RedisPolicy,
        *,
        tls: RedisTls,
        guests: GuestAccessManager,
        clear: Callable[..., Awaitable[None]],
        await_move: Callable[[str], Awaitable[None]],
        adopted: Callable[[], None],
        recorder: EventRecorder,
        error_reporter: ErrorReporter,
        settings: Settings,
        tenancy: Literal["isolated", "shared"],
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._users = users
        self._policy = policy
        self._tls = tls
        self._guests = guests
        self._clear = clear
        self._await_move = await_move
        self._adopted = adopted
        self._recorder = recorder
        self._error_reporter = error_reporter
        self._settings = settings
        self._isolated = tenancy == "isolated"
        self._logins: dict[str, _Login] = {}
        """The login of each namespace, as this replica has last written it to Redis."""
        self._uids: dict[str, str] = {}
        """The uid that each namespace had when it got its user, or `INHERITED` or `UNRECORDED`."""
        self._outdated: set[str] = set()
        """The namespaces whose user must be created again."""
        self._maybe_deleted: set[str] = set()
        """The namespaces with a user on a server that was away, until they are compared with the cluster."""
        self._reported: dict[str, str] = {}
        """The last problem that an Event has reported in each namespace."""
        self._queue: WorkQueue[str] = WorkQueue(self._work, workers=4, outages=(Unavailable, ApiUnavailable, NoRights))
        self._secrets: Table[str, _WatchedSecret] = Table()
        self._secrets.event_handlers.append(self._secret_changed)
        self.problem = ""
        """Why namespaces cannot be connected, for the status of this replica; else empty."""
        cache.resources.event_handlers.append(self._resource_changed)
        cache.pods.event_handlers.append(self._pod_changed)
        cache.namespaces.event_handlers.append(self._namespace_changed)

    async def run(self) -> None:
        """Create and repair until cancelled."""
        scope = Scope("Secret", fields=f"metadata.name={CONNECTION_SECRET}")
        watch = Reflector(self._api, scope, self._secrets, _WatchedSecret.of)
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(watch.run())
                await watch.synced.wait()  # the Secrets list the guests whose users must keep their access
                self._guests.adopt()  # trust the guests that the former leader has listed there
                self._uids = await self._store.run(namespace_markers.users(self._store.system))
                await self._guests.inherit({namespace for namespace, uid in self._uids.items() if uid == INHERITED})
                tasks.create_task(self._guests.run())
                await self._run_queue_and_checks()
        finally:
            watch.forget()

    async def _run_queue_and_checks(self) -> None:
        """Queue all namespaces, and work on the queue.

        Every few seconds, also look for users that Redis has lost and for a new certificate authority, and update the
        network policy that lets the namespaces reach Redis.
        """
        self._reported.clear()
        self._logins.clear()  # another replica may have created others meanwhile
        with suppress(NoRights):  # `_work` reports that
            await self._note_deleted(await self._users.namespaces())
        for namespace in {*self._uids, *self._cache.namespaces_in_use(ENABLED_LABEL)}:
            self._queue.add(namespace)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._queue.run())
            authority = self._tls.authority
            has_policy = bool(self._uids)
            while True:
                await asyncio.sleep(USERS_INTERVAL)
                if self._isolated and self._logins:
                    await self._repair_users()
                if authority != self._tls.authority:
                    authority = self._tls.authority
                    for namespace in self._logins:
                        self._queue.add(namespace)
                has_policy |= bool(self._uids)  # the policy must also lose its last namespace
                if has_policy:
                    with suppress(ApiError):
                        await self._policy.admit(self._uids)

    async def _note_deleted(self, namespaces: set[str]) -> None:
        """Queue the removal of this installation's users for those of these namespaces that do not exist."""
        for namespace in namespaces - self._cache.namespaces.items.keys():
            # Check the cache again: the namespace may have been created during the call.
            if await self._users.name_of(namespace) and namespace not in self._cache.namespaces.items:
                self._uids.setdefault(namespace, UNRECORDED)
                self._queue.add(namespace)

    def _resource_changed(self, key: ObjectRef, _before: Resource | None, _after: Resource | None) -> None:
        if key.namespace not in self._logins:
            self._queue.add(key.namespace)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, _after: Pod | None) -> None:
        """Queue a namespace without a user if it has a *standalone* pod: one that uses Konductor, but no resource."""
        if before is None and key.namespace in self._cache.pods.standalone and key.namespace not in self._logins:
            self._queue.add(key.namespace)

    def _secret_changed(self, namespace: str, _before: _WatchedSecret | None, after: _WatchedSecret | None) -> None:
        access = after.access if after else None
        self._guests.note(namespace, access)
        if namespace in self._logins:
            self._queue.add(namespace)
        self._add_guests(access.guests if access else ())

    def _namespace_changed(self, name: str, _before: Namespace | None, after: Namespace | None) -> None:
        self._queue.add(name)
        self._add_guests(after.guests if after else ())

    def _add_guests(self, guests: Collection[str]) -> None:
        """Queue the guests that have no user yet."""
        for guest in guests:
            if guest not in self._logins:
                self._queue.add(guest)

    async def _work(self, namespace: str) -> float | None:
        """Create or repair one namespace's user and Secret; return the seconds until the next check, or None."""
        cached = self._cache.namespaces.items.get(namespace)
        uid = "" if cached is None else cached.uid

        # The namespace that had the user was deleted, and perhaps created again.
        recorded_uid = self._uids.get(namespace, uid)  # one that never had a user has nothing to delete
        if recorded_uid not in {uid, INHERITED}:
            await self._delete_namespace_data(namespace)
        if cached is None:
            self._queue.forget(namespace)
            return None

        # A former guest may no longer use Konductor, but needs its user until its last lease has ended.
        is_leaving = namespace in self._secrets.items and bool(self._guests.hosts_of(namespace))
        if not (self._cache.is_in_use(namespace, ENABLED_LABEL) or is_leaving):
            return RARELY * SECRETS_INTERVAL if namespace in self._logins else None

        try:
            await self._repair(namespace, uid)
        except NoRights as error:
            self.problem = f"{error}; grant it, or set the tenancy to shared"
            await self._report(namespace, "NoConnection", self.problem)
            raise
        except (ObjectMissing, Forbidden, NamesTaken) as error:
            if not self._cache.is_terminating(namespace):
                await self._report(namespace, "NoConnection", str(error))  # a quota, or admission
                raise
            log.debug("%s: %s", namespace, error)
            return None
        self.problem = ""

        # Come back when the former passwords end, or else for a routine check.
        login = self._logins.get(namespace)
        if login is None or not login.former_until_ms:
            # While pods from before the switch to TLS are left, an annotation of the Secret must follow them.
            is_settled = login is not None and not self._tls.waits_for(namespace)
            return RARELY * SECRETS_INTERVAL if is_settled else SECRETS_INTERVAL
        seconds_left = (login.former_until_ms - await self._store.now_ms()) / SECOND
        return min(SECRETS_INTERVAL, max(0.0, seconds_left) + END_MARGIN)

    async def _delete_namespace_data(self, namespace: str) -> None:
        """Delete the user and the objects of a deleted namespace. A new namespace of the same name may exist already.

        If the namespace was shared, its guests keep their leases, as they do when a custom resource is replaced.
        """
        was_shared = await self._guests.had_guests(namespace)
        if self._isolated:
            await self._users.delete(namespace)
        self._logins.pop(namespace, None)
        is_system = namespace == self._store.system  # a reinstall keeps the records and the election
        if self._uids[namespace] != UNRECORDED and not is_system:
            # Damaged data must keep neither the other keys in Redis, nor a new namespace of this name from its user.
            async with self._error_reporter.contained(namespace, "cannot list the objects of the former namespace"):
                for key in await self._store.objects(namespace):
                    await self._delete_object(key)
            with suppress(NoRights):
                await self._clear(namespace, keep_leases=was_shared)

        # Forget the namespace only now. Its recorded uid is what makes this replica, or the next, try again.
        await self._store.run(namespace_markers.note_user(self._store.system, namespace, ""))  # no uid: no entry
        del self._uids[namespace]
        await self._policy.admit(self._uids)

    async def _delete_object(self, key: ObjectRef) -> None:
        """Delete an object of a deleted namespace, unless its data is damaged."""
        async with self._error_reporter.contained(key.namespace, "cannot delete an object of the former namespace"):
            # A deletion must name the object's owner, which is stored with its epoch (its present life).
            epoch = await self._store.run(object_metadata.epoch_of(keys_of(key)))
            with suppress(Owned):  # a resource of the new namespace has taken the object over
                await self._store.delete(key, epoch.owner if epoch else "")

    async def _repair(self, namespace: str, uid: str) -> None:
        """Create a namespace's user and Secret, or restore their content."""
        key = _secret_of(namespace)
        secret = await self._api.get(key)
        if secret is not None and not _is_ours(secret):
            text = f"{CONNECTION_SECRET} was not created by Konductor and is not touched: delete it to get a new one"
            await self._report(namespace, "SecretNotOurs", text, secret["metadata"]["uid"])
            if self._uids.get(namespace) == INHERITED:
                await self._record(namespace, uid)  # it uses Konductor here, so it is adopted even without our Secret
            return

        # The user and the network access come first, so that the URL in the Secret works as soon as pods can read it.
        login = await self._login(namespace, secret)
        if login != self._logins.get(namespace):
            if self._isolated:
                login = await self._create_user(namespace, login)
            await self._record(namespace, uid)
            self._logins[namespace] = login
        await self._policy.admit(self._uids)

        desired = self._content(login)
        former_until = rfc3339(login.former_until_ms) if login.former_until_ms else None
        if secret is None:
            await self._create(key, desired, former_until)
            return

        # Carry out what the Secret's annotations ask for. The patch removes those requests, by setting them to None.
        present = _decoded(secret)
        annotations = _annotations(secret)
        # The time since which new pods use TLS. It stays in the Secret while older pods are left.
        tls_since = await self._tls.since(namespace, present.get(URL_KEY, ""), annotations.get(TLS_SINCE, ""))
        desired_annotations = {FORMER_UNTIL: former_until, ROTATE: None, CLEAR: None, TLS_SINCE: tls_since}
        if annotations.get(CLEAR) in TRUE:
            await self._clear(namespace)
            log.warning("%s: deleted all of its data in Redis, as the annotation %s demands", key, CLEAR)
        if _servers_in(present) != _servers_in(desired):
            await self._await_move(namespace)
        if present != desired or any(annotations.get(name) != text for name, text in desired_annotations.items()):
            removed: dict[str, str | None] = dict.fromkeys(present.keys() - desired.keys())
            data = {**removed, **_encoded(desired)}
            await self._api.patch(key, {"metadata": {"annotations": desired_annotations}, "data": data})
            log.info("%s: repaired", key)

    async def _record(self, namespace: str, uid: str) -> None:
        """Record the uid of a namespace in Redis. If that namespace is missing later, this cluster has deleted it."""
        await self._store.run(namespace_markers.note_user(self._store.system, namespace, uid))
        if self._uids.get(namespace) == INHERITED:
            self._adopted()
        self._uids[namespace] = uid

    async def _login(self, namespace: str, secret: Mapping[str, Any] | None) -> _Login:
        """Return the login that a namespace should have now: the known one, or a new one."""
        if not self._isolated:
            return _Login("")
        known = self._logins.get(namespace)
        if known is None:
            known = _login_in(secret, namespace)
            if known:
                await self._users.recognize(namespace, known.password)

        now_ms = await self._store.now_ms()
        if known is None:
            # If the namespace had a user before, its pods may run with a password that only the server still knows.
            former_until_ms = now_ms + FORMER_TTL if namespace in self._uids else 0
            return _Login(new_password(), former_until_ms)
        if self._uids.get(namespace) == INHERITED:
            # The clients of the former cluster may also run with a password that only the server knows.
            return known._replace(former_until_ms=now_ms + FORMER_TTL)

        # The annotation asks for a new password, and says how long the present one stays valid.
        if secret is not None and _annotations(secret).get(ROTATE) is not None:
            overlap = _annotations(secret)[ROTATE]
            try:
                return _Login(new_password(), now_ms + to_ms(overlap, what=ROTATE), user=known.user)
            except InvalidInput as error:
                await self._report(namespace, "NotRotated", str(error), secret["metadata"]["uid"])
        return known if known.former_until_ms > now_ms else known._replace(former_until_ms=0)

    async def _create(self, key: ObjectRef, content: dict[str, str], former_until: str | None) -> None:
        """Create a namespace's Secret. Raises `Conflict` if it exists by now."""
        labels = {OWNER_LABEL: CONTROLLER, "app.kubernetes.io/part-of": "konductor"}
        annotations = {FORMER_UNTIL: former_until} if former_until else {}
        try:
            await self._api.create(key, {"type": "Opaque", "data": _encoded(content)}, labels, annotations)
        except Conflict:  # another replica was faster: its password counts
            del self._logins[key.namespace]
            raise
        log.info("%s: created", key)

    def _content(self, login: _Login) -> dict[str, str]:
        """Return the intended content of a Secret."""
        url = self._settings.redis
        if self._isolated:
            text = with_user(self._settings.redis_url, login.user, login.password)
        elif url.password is not None:
            text = with_user(self._settings.redis_url, url.username or "", url.password)
        else:
            text = self._settings.redis_url
        content = {URL_KEY: text}
        if authority := self._tls.authority:
            content[CA_KEY] = authority
        if self._settings.allow_eviction:
            content[ALLOW_EVICTION_KEY] = "true"
        if self._settings.min_replicas is not None:
            content[MIN_REPLICAS_KEY] = str(self._settings.min_replicas)
        if url.topology == "sentinel":
            sentinel = (self._settings.sentinel_username, self._settings.sentinel_password)
            content |= {name: text for name, text in zip(SENTINEL_KEYS, sentinel, strict=True) if text}
        return content

    async def _repair_users(self) -> None:
        """Create the users again that a server has lost, or whose changes it may have missed."""
        try:
            user_names = {namespace: login.user for namespace, login in self._logins.items()}
            outdated, with_users = await self._users.outdated(user_names)
            self._outdated |= outdated
            self._maybe_deleted |= with_users  # `outdated` reports them only once
            await self._note_deleted(self._maybe_deleted)
            self._maybe_deleted.clear()
            if self._outdated:
                log.info("a server of Redis lacks users, or was away: creating %d users again", len(self._outdated))
            for namespace in tuple(self._outdated):
                if login := self._logins.get(namespace):
                    await self._create_user_again(namespace, login)
                self._outdated.discard(namespace)
        except (Unavailable, NoRights) as error:
            log.debug("cannot check the Redis users: %s", error)

    async def _create_user_again(self, namespace: str, login: _Login) -> None:
        """Create a lost user again. If someone has taken its name meanwhile, queue the namespace.

        `_work` then puts the new name into the Secret, or reports that there is none.
        """
        with suppress(NamesTaken):
            if await self._create_user(namespace, login) == login:
                return
        self._logins.pop(namespace, None)
        self._queue.add(namespace)

    async def _create_user(self, namespace: str, login: _Login) -> _Login:
        """Create or update a namespace's user in Redis. Return the login with the name that the user has got."""
        async with self._guests.access_of(namespace) as hosts:
            user = await self._users.create(
                namespace,
                login.password,
                name=login.user,
                keep_former=login.former_until_ms > 0,
                hosts=hosts,
            )
        return login._replace(user=user)

    async def _report(self, namespace: str, reason: str, message: str, uid: str = "") -> None:
        """Write an Event about a namespace's Secret, unless the last one had the same message."""
        if self._reported.get(namespace) != message:
            await self._recorder.emit(_secret_of(namespace), uid, reason, message)
            self._reported[namespace] = message


def _secret_of(namespace: str) -> ObjectRef:
    return ObjectRef("Secret", namespace, CONNECTION_SECRET)


def _is_ours(secret: Mapping[str, Any]) -> bool:
    return (secret["metadata"].get("labels") or {}).get(OWNER_LABEL) == CONTROLLER


def _decoded(secret: Mapping[str, Any]) -> dict[str, str]:
    """Return the content of a Secret. Values that are not text count as empty."""
    content = {}
    for name, text in (secret.get("data") or {}).items():
        try:
            content[name] = b64decode(text or "").decode()
        except ValueError:
            content[name] = ""
    return content


def _encoded(content: Mapping[str, str]) -> dict[str, str]:
    return {name: b64encode(text.encode()).decode() for name, text in content.items()}


def _annotations(secret: Mapping[str, Any]) -> Mapping[str, str]:
    return secret["metadata"].get("annotations") or {}


def _servers_in(content: Mapping[str, str]) -> object:
    """Return the addresses in the URL of a Secret, or None if it has no valid one."""
    try:
        return parse_redis_url(content.get(URL_KEY, "")).hosts
    except InvalidInput:
        return None


def _login_in(secret: Mapping[str, Any] | None, namespace: str) -> _Login | None:
    """Return the login in an existing Secret, or None if it has none that the controller could have made."""
    if secret is None:
        return None
    try:
        url = parse_redis_url(_decoded(secret).get(URL_KEY, ""))
    except InvalidInput:
        return None
    if namespace_of_user(url.username or "") != namespace or len(url.password or "") < SHORTEST_PASSWORD:
        return None
    until = 0
    with suppress(ValueError):  # users may edit it
        until = moment_ms(_annotations(secret).get(FORMER_UNTIL, ""))
    return _Login(url.password or "", until, user=url.username or "")
