"""Sends the calls of `kube_client.py` to a cluster, for the controller and the webhook.

RBAC must grant every call. A client gets its RBAC rules when it is made, and refuses all other calls. A call without a
grant then fails in its first test, and not in a cluster.
"""

import asyncio
import json
import os
from contextlib import asynccontextmanager
from ipaddress import ip_address, ip_network
from itertools import chain
from typing import TYPE_CHECKING, Any, Final, Self, cast, override
from urllib.parse import quote, urlencode, urlsplit
from urllib.request import getproxies, proxy_bypass

from aiohttp import ClientError, ClientTimeout
from kubernetes.aio.client import ApiClient, Configuration
from kubernetes.aio.config import ConfigException, load_incluster_config
from kubernetes.aio.dynamic import DynamicClient, ResourceList
from kubernetes.aio.utils import retry_after_seconds

from konductor_core import kube_client
from konductor_core.errors import KonductorError, quoted
from konductor_core.kube_client import TIMEOUT, ApiError, ApiUnavailable, Conflict, KubernetesClient, ObjectMissing
from konductor_core.values.api_kinds import ApiKind
from konductor_core.values.older_certificates import accept_older_certificates

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Mapping, Sequence

    from aiohttp import ClientResponse

    from konductor_core.kube_client import RbacRule, Scope, ServedKind

__all__ = ["HttpKubernetesClient", "in_cluster"]

CONNECT_TIMEOUT: Final = 5.0
"""Seconds to open a connection."""
WATCH_TIMEOUT: Final = 120.0
"""Seconds after which the server ends a watch. A connection that broke without a sign is noticed that soon."""
BACKOFF: Final = (0.1, 0.4, 1.0)
"""Seconds between the attempts of one call. The caller retries what stays unavailable for longer."""
OK: Final = 200
UNAVAILABLE: Final = frozenset({401, 429, 500, 502, 503, 504})
"""HTTP statuses after which a retry may help. An API server that has just started may refuse a valid token."""
LONGEST_RETRY_AFTER: Final = 20.0
"""The most seconds of a `Retry-After` that are obeyed. With more, one call would outlast the health check's limit."""
BUFFER: Final = 2**24
"""The size of the read buffer in bytes. A line of a watch may be twice as long.

An object has up to 3 MB, and JSON can take six bytes for one.
"""
METHODS: Final = {"list": "GET", "watch": "GET", "get": "GET", "create": "POST", "patch": "PATCH", "delete": "DELETE"}
"""RBAC verb → HTTP method."""
_NO_CACHE: Final = f"{os.devnull}/none"
"""A path that cannot exist. The discovery of the `kubernetes` package cannot do without a cache file, but ignores this
one."""
_ERRORS: Final[Mapping[int, type[ApiError]]] = {
    404: ObjectMissing,
    409: Conflict,
    422: kube_client.Invalid,
    400: kube_client.Invalid,
    403: kube_client.Forbidden,
}


def in_cluster() -> Configuration:
    """Return the connection settings of a pod; its token is read again when it is renewed. Raises `ApiError`."""
    configuration = Configuration()
    try:
        load_incluster_config(client_configuration=configuration)
    except ConfigException as error:
        raise ApiError(f"the Kubernetes API is not configured: {error}; run it in a cluster") from None
    return configuration


class HttpKubernetesClient(KubernetesClient):
    """Sends the calls to an API server.

    `agent` is the program's name, as user agent and field manager, and `granted` has the calls that its RBAC allows. A
    call that finds the API unavailable is retried after each of the `backoff` seconds. `observe` is called after each
    attempt with the rule and the HTTP status, or 0 without an answer.
    """

    def __init__(
        self,
        configuration: Configuration,
        agent: str,
        granted: frozenset[RbacRule],
        *,
        backoff: Sequence[float] = BACKOFF,
        observe: Callable[[RbacRule, int], None] | None = None,
    ) -> None:
        # With `trust_env`, aiohttp looks for a proxy and for ~/.netrc before each call, in a thread. That is a third of
        # what a call costs, so the proxy is looked up once instead.
        configuration.client_session_kwargs = {"trust_env": False, "read_bufsize": BUFFER}
        configuration.proxy = configuration.proxy or _proxy(configuration.host)
        self._client = ApiClient(configuration)
        # A watch keeps its connection. In the limited pool of the calls, enough watches would leave none for a call.
        self._watch_client = ApiClient(configuration)
        self._watch_client.rest_client.maxsize = 0  # no limit
        for client in (self._client, self._watch_client):
            accept_older_certificates(client.rest_client.ssl_context)
        self._agent = agent
        self._granted = granted
        self._backoff = backoff
        self._observe = observe

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        """Close all connections."""
        await self._client.close()
        await self._watch_client.close()

    @override
    async def discover(self, groups: Collection[str]) -> dict[str, Sequence[ServedKind]]:
        try:
            async with asyncio.timeout(TIMEOUT):
                discovery = (await DynamicClient(self._client, _NO_CACHE)).resources
        except Exception as error:  # noqa: BLE001 - the package lets the errors of any malformed reply through
            raise ApiUnavailable(f"cannot discover the kinds of the Kubernetes API: {type(error).__name__}") from None
        replies = await asyncio.gather(*(_kinds_of(discovery, group) for group in groups), return_exceptions=True)
        return {
            group: kinds for group, kinds in zip(groups, replies, strict=True) if not isinstance(kinds, BaseException)
        }

    @override
    async def watch(self, scope: Scope, version: str) -> AsyncGenerator[tuple[str, dict[str, Any]]]:
        rule = self._granted_rule("watch", scope.kind)
        query = {**scope.query, "watch": "true", "allowWatchBookmarks": "true", "resourceVersion": version}
        query["timeoutSeconds"] = f"{WATCH_TIMEOUT:.0f}"
        limit = ClientTimeout(total=None, sock_connect=CONNECT_TIMEOUT, sock_read=WATCH_TIMEOUT + CONNECT_TIMEOUT)
        async with self._answer(rule, _path(rule, scope.kind, scope.namespace, ""), None, query, limit) as answer:
            if answer.status != OK:
                # This raises the error that the status stands for.
                _document(rule, answer.status, await answer.read(), is_json_patch=False)
            while line := await answer.content.readline():
                yield _change(rule, line)

    def _granted_rule(self, verb: str, kind: str, part: str = "") -> RbacRule:
        """Return the rule that allows a call. Raises `KonductorError` if the client has none."""
        rule = kube_client.rule_for(verb, kind, part)
        if rule not in self._granted:
            raise KonductorError(f"{self._agent} has no rule to {rule.verb} {rule.resource}: add it to its rules")
        return rule

    @override
    async def _call(
        self,
        verb: str,
        kind: str,
        namespace: str = "",
        name: str = "",
        *,
        part: str = "",
        body: Any = None,
        query: Mapping[str, str] | None = None,
        within: float = TIMEOUT,
    ) -> dict[str, Any]:
        """Make one call and return the document of its answer. Retry while the API is unavailable."""
        rule = self._granted_rule(verb, kind, part)
        path = _path(rule, kind, namespace, name)
        limit = ClientTimeout(total=within, sock_connect=CONNECT_TIMEOUT)
        for pause in (*self._backoff, None):
            try:
                async with self._answer(rule, path, body, query or {}, limit) as answer:
                    return _document(rule, answer.status, await answer.read(), is_json_patch=isinstance(body, list))
            except ApiUnavailable as error:
                if pause is None:
                    raise
                await asyncio.sleep(max(pause, error.retry_after))
        raise AssertionError  # the last pause is None

    @asynccontextmanager
    async def _answer(
        self,
        rule: RbacRule,
        path: str,
        body: Any,  # noqa: ANN401 - JSON
        query: Mapping[str, str],
        limit: ClientTimeout,
    ) -> AsyncIterator[ClientResponse]:
        """Send a request, and yield the response as soon as its headers have arrived. Raises `ApiUnavailable`."""
        method = METHODS[rule.verb]
        headers = {"Accept": "application/json", "User-Agent": self._agent, "Content-Type": "application/json"}
        if method == "PATCH":
            headers["Content-Type"] = f"application/{'json' if isinstance(body, list) else 'merge'}-patch+json"
        if method in {"POST", "PATCH"}:
            query = {**query, "fieldManager": self._agent}
        answer: ClientResponse | None = None
        status = 0
        try:
            await self._client.update_params_for_auth(headers, [], ["BearerToken"], path, method, body)
            url = self._client.configuration.host + path + (f"?{urlencode(query)}" if query else "")
            client = self._watch_client if rule.verb == "watch" else self._client
            answer = (await client.call_api(method, url, headers, body, _request_timeout=limit)).response
            status = answer.status
            yield answer
        except ApiUnavailable as error:
            error.retry_after = min(LONGEST_RETRY_AFTER, retry_after_seconds(cast("Any", answer)) or 0.0)
            raise
        except (ClientError, TimeoutError, OSError) as error:
            status = 0
            text = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
            raise ApiUnavailable(f"the Kubernetes API does not answer: {text}") from None
        finally:
            if answer is not None:
                answer.close()
            if self._observe is not None:
                self._observe(rule, status)


async def _kinds_of(discovery: Any, group: str) -> list[ServedKind]:  # noqa: ANN401 - the package has no types for it
    """Return the kinds of one API group in all its versions, those of the preferred version first."""
    prefix = "apis" if group else "api"
    versions = (await discovery.parse_api_groups())[prefix].get(group, {})
    served = []
    for version in sorted(versions, key=lambda name: not versions[name].preferred):
        async with asyncio.timeout(CONNECT_TIMEOUT):
            by_kind = await discovery.get_resources_for_api_version(prefix, group, version, preferred=False)
        for resource in chain.from_iterable(by_kind.values()):
            if not isinstance(resource, ResourceList):
                short_names = resource.to_dict()["shortNames"] or ()  # the package leaves `short_names` empty
                names = {resource.kind.lower(), resource.name, *short_names}
                api_kind = ApiKind(resource.name, version, group)
                served.append(kube_client.ServedKind(api_kind, frozenset(names), resource.namespaced))
    return served


def _proxy(server: str) -> str | None:
    """Return the proxy for a server by the variables `HTTPS_PROXY` and `NO_PROXY`, as kubectl uses them."""
    url = urlsplit(server)
    host = url.hostname or ""
    proxies = getproxies()
    is_direct = proxy_bypass(host) or any(_is_in(host, network.strip()) for network in proxies.get("no", "").split(","))
    return None if is_direct else proxies.get(url.scheme)


def _is_in(host: str, network: str) -> bool:
    """Return whether a host is an address in a network like `10.96.0.0/12`. Python ignores those in `NO_PROXY`."""
    try:
        return "/" in network and ip_address(host) in ip_network(network, strict=False)
    except ValueError:
        return False


def _path(rule: RbacRule, kind: str, namespace: str, name: str) -> str:
    """Return the path of a collection, of an object in it, or of the object's subresource.

    Raises `ObjectMissing` for a name that no object can have, because the API server would read it as several segments
    of the path.
    """
    for segment in (namespace, name):
        if segment in {".", ".."} or "/" in segment or "%" in segment:
            raise ObjectMissing(f"no {rule.resource} can have the name {quoted(segment)}", 404)
    resource, _, part = rule.resource.partition("/")
    version = kube_client.resource_of(kind).version
    segments = ["apis", rule.group, version] if rule.group else ["api", version]
    if namespace:
        segments += ["namespaces", namespace]
    segments += [segment for segment in (resource, name, part) if segment]
    return "/" + "/".join(quote(segment, safe="") for segment in segments)


def _change(rule: RbacRule, line: bytes) -> tuple[str, dict[str, Any]]:
    """Return the type and the object of one line of a watch. Raises the `ApiError` that it reports."""
    try:
        event = json.loads(line)
        change, body = event["type"], event["object"]
    except ValueError, KeyError, TypeError:
        raise ApiUnavailable("the Kubernetes API has sent half a line, and ended the watch") from None
    if change == "ERROR":  # the object is a Status, for whose code `_document` raises
        _document(rule, int(body.get("code") or 0), json.dumps(body).encode(), is_json_patch=False)
    return change, body


def _document(rule: RbacRule, status: int, data: bytes, *, is_json_patch: bool) -> dict[str, Any]:
    """Return the document of an answer, or raise the exception that its status stands for."""
    try:
        document, is_json = json.loads(data or b"{}"), True
    except ValueError:
        document, is_json = {"message": data[:200].decode(errors="replace")}, False
    if 200 <= status < 300:
        if not is_json or not isinstance(document, dict) or (rule.verb == "list" and "items" not in document):
            raise ApiUnavailable(f"cannot {rule.verb} {rule.resource}: the answer is not of the Kubernetes API", status)
        return document
    message = document.get("message") if isinstance(document, dict) else None
    reason = " ".join(str(message or "no reason given").split())
    resource = f"{rule.resource}.{rule.group}" if rule.group else rule.resource
    text = f"cannot {rule.verb} {resource}: {reason} ({status})"
    if status in UNAVAILABLE:
        raise ApiUnavailable(text, status)
    # A missing object is named in the details. Without that, the API does not serve the kind at all.
    if status == 404 and not (document.get("details") or {}).get("name"):
        raise ApiError(text, status)
    if status == 422 and is_json_patch:  # a `test` in the patch has failed
        raise Conflict(text, status)
    raise _ERRORS.get(status, ApiError)(text, status)
