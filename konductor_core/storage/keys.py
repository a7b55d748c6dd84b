"""All keys and channels in Redis, with types and fields. `docs/redis.md` shows them with redis-cli.

All keys of a namespace share the hash tag `{<namespace>}`: one function may touch several of its objects, an ACL
user can be confined to it, and a cluster keeps it in one slot. Moments are the server's milliseconds since 1970.

    konductor:installation                string  the ID of the installation that Redis belongs to; during a takeover
                                                  `<id> taking-over`
    konductor:election                    string  the namespace in which the controllers elect their leader
    konductor:{ns}:index                  set     every object of the namespace, as semaphore/x
    konductor:{ns}:dirty                  zset    changed objects -> when; at most 10,000, TTL 24 h
    konductor:{ns}:seq                    string  the last sequence number of any queue; renewed by waiters
    konductor:{ns}:request:<request>      hash    one waiting request: holder items priority seq since aged ttl
                                                  pod uid node, look: when its waiter asks next by itself, told:
                                                  when it got its last message, slow: it was skipped alive, moves:
                                                  how often it went on to another queue (probe probed answered), or
                                                  cancelled; TTL 60 s, kept by heartbeats. A guest has guestpod and
                                                  guestuid in place of pod and uid, also in its lease. client: the
                                                  ID of a client with a named holder; time work: how new it is for
                                                  onConflict, and its Job or pod; followed: other requests of its
                                                  holder wait with it, each as `member <request>` -> its member;
                                                  competitor hold: what competes; winner lostat: it has lost there;
                                                  format: 4, unless an earlier release has made it; listener: the ID of
                                                  the listener that takes its messages, always with `slow`.
                                                  The controller asks as `pod/<uid>` for an unscheduled pod: TTL 11 min
    konductor:{ns}:wake:<request>         list    a waiter blocks on it: `granted <when> <token> <ttl>`, `arm <ms>`,
                                                  `watch <ms>`, `look`, `probe`, `deleted`; TTL 60 s
    konductor:{ns}:awaited                zset    absent object that requests wait for -> until when it
                                                  counts as such; TTL 60 s, kept by heartbeats
    konductor:{ns}:alive:<uid>            string  the keeper of that pod runs; TTL 15 s
    konductor:{ns}:pod:<uid>              string  the installation whose webhook has marked that pod, or whose
                                                  controller has seen it; TTL 24 h
    konductor:{ns}:gone:<uid>             string  that pod has ended for the API, but its keeper ran; TTL 15 s
    konductor:{ns}:obstacles              string  JSON: pods that cannot start, and Jobs whose pods a quota refuses;
                                                  TTL 60 s, kept by the controller
    konductor:{ns}:refused                string  JSON: workloads without pods because of the webhook; likewise
    konductor:{ns}:shortages              string  JSON: holds whose next pod lacks room; TTL 60 s, likewise
    konductor:{ns}:idle                   string  JSON: suspended Jobs, and finished pods that run on; likewise
    konductor:{ns}:gated                  string  JSON: pods with unmet conditions of `wait-for`; likewise
    konductor:{ns}:origins                hash    pod -> JSON of its workload; TTL 7 days, kept by the controller
    konductor:{ns}:evaluated              string  the gate evaluated last
    konductor:{ns}:pulse                  string  when a controller last reached Redis, the end of the grace period
                                                  after a gap, and that after a change of Redis' address; TTL 24 h
    konductor:{ns}:holds                  zset    object, a newline and the holder of a hold -> when its lease was last
                                                  known to be held, negated once superseded; TTL a week
    konductor:{ns}:guests                 string  the namespaces that this one is shared with, separated by spaces;
                                                  TTL 2 min, kept by the controller
    konductor:{ns}:hosts                  string  the same for the namespaces that this one has access to
    konductor:{ns}:marker                 string  1 once the controller has stored the whole namespace;
                                                  if it is missing, Redis has lost its data
    konductor:{ns}:mirrors                hash    object -> uid of the custom resource that mirrors it
    konductor:{ns}:namespaces             set     only where the controller runs: every namespace with a marker
    konductor:{ns}:functions              string  only where the controller runs: left by earlier releases, and not read
    konductor:{ns}:users                  hash    only where the controller runs: namespace with a Redis user -> the
                                                  uid of the namespace, or `inherited`
    konductor:{ns}:written                string  only where the controller runs: shows that Redis accepts writes;
                                                  TTL 1 min
    konductor:{ns}:listener:<listener>    channel has a subscriber while the waiters of that listener are alive
    konductor:{ns}:nudge                  channel the name of an object that changed, as semaphore/x; or pod/<uid>, if
                                                  there is news of the request that is parked for a pod

Permits (Semaphore, Lease, Mutex, RWMutex), with `o` for konductor:{ns}:<kind>:<name>:

    o                                     hash    epoch owner labels created permits ttl policy bypass token extra
                                                  grants expiries refusals timeouts waited longest renewals; last
                                                  transitions: the last holder of a lease object, and the changes;
                                                  calm: until then functions can skip leases and queue;
                                                  watched: when the waiters behind the head
                                                  ask next by themselves; offered: since when waiters may not have
                                                  taken a grant; guarded: when a waiter looks for that; cap:
                                                  maxPerNamespace; shares: `<token>/<extra>/<total>`, then each
                                                  `<namespace>=<permits>`; queued: the number of waiters, and the
                                                  namespaces that they may be of; several: a request for several
                                                  objects has queued under a cap; shared: it has had guests;
                                                  conflict: onConflict; latest: the newest request, as `<time> <work>
                                                  <token that it has asked to stop> <holder>`; slots: their names;
                                                  idle: the free ones, idle longest first; overrides: each as
                                                  ` <key>=<permits>`; paused: `<end> <since> <actor>`, a newline and
                                                  the reason; limit: the permits, while slots or a pause keep the
                                                  field `permits` at 0 for earlier releases; slotpauses: a line for
                                                  each paused slot; allslots alllimit narrowed: see `lua/lib/limits.lua`
                                                  of a once also: done executor sealed result failures
                                                  failed failer reason
    o:leases                              zset    holder -> expiry; +inf for a lease without an end
    o:weights                             hash    holder -> permits, for leases of more than one
    o:lease:<holder>                      hash    a readable copy: token permits since ttl request pod uid node
                                                  client slots (claim); its native TTL is the same expiry. One that is
                                                  `shared` has, in place of the pod, `member <uid> <node> <client>
                                                  <pod>` -> its last expiry; with `hold` it outlasts its members;
                                                  adopted: a process that is no member has renewed it by its token;
                                                  byname: it was renewed other than through a client's own acquire
    o:acquires:<holder>                   zset    member -> expiry, if the lease is `listed`; TTL a day longer. The
                                                  client of an acquire is `<id>.<process>.<container>/<acquire>`
    o:clients:<holder>                    zset    client, expiry and member on three lines, in the order of that text
    o:spare:<holder>                      hash    that of a pod at its last renewal, for the grace period; ends: the
                                                  expiry, prolonged: it has had such a period; TTL a day longer
    o:hold:<holder>                       hash    the record of a hold: see `models/holds.py`; TTL as long as its run
    o:holds                               zset    object or key, a newline and the holder -> its rank in the status
    o:competitors                         hash    with onConflict: hold, Job, task or pod -> `<time> <hold> <winner>`
    o:competed                            zset    the same -> when that was written; TTL of both a week
    o:entrants                            zset    request that names the mutex -> when it last asked; TTL a week
    o:queue                               zset    waiting holder -> priority and place in one number; in serving order
    o:ageing                              zset    waiting holder -> when it outranks every priority
    o:waiting                             hash    waiting holder, or one yet to confirm its grant -> its request
    o:guard                               list    every waiter blocks on it, too: `watch <ms>` for any one of them

Latches (Barrier), with `o` for konductor:{ns}:barrier:<name>:

    o                                     hash    epoch owner labels created expected quorum timeout cyclic phase
                                                  cycle lastcycle deadline opened failed reason progress shown
                                                  repeats
    o:arrivals                            zset    arrival -> when, of the current cycle
    o:cycles                              zset    arrival -> the last cycle it arrived in (cyclic barriers only)
    o:called                              hash    arrival -> the name of its Job or pod
    o:coming                              zset    pods that will arrive: the ID, a line break, and the name

Latches (WaitGroup), with `o` for konductor:{ns}:waitgroup:<name>:

    o                                     hash    epoch owner labels created phase anonymous added cycle lastcycle done
                                                  progress shown repeats
    o:members                             zset    member that is not done -> when it was added
    o:finished                            zset    member that is done -> when
    o:called, o:coming                            as those of a barrier

Latches (Gate), with `o` for konductor:{ns}:gate:<name>:

    o                                     hash    epoch owner labels created conditions total timeout phase verdict
                                                  override met reason checks deadline opened failed evaluated asked
                                                  cycle progress shown

Keyed objects of any kind. A key is an object of its own, with `o` for konductor:{ns}:<kind>:<name>/<key>, where the key
is written as in references. All its keys end by themselves some time after its last use:

    o                                     hash    of the object also: keyed: `<epoch>.<version of the spec>`; keyttl;
                                                  newest: the last key made; reach: the longest TTL that a lease of
                                                  a key had, if longer than the spec's; resumes: until then no
                                                  permits are granted; of a key also: keyed: the version of its
                                                  copy of the spec; keyttl; kept: when it ends; wanted: the last
                                                  score in o:wanted
    o:keys                                zset    key -> when it is forgotten
    o:busy                                zset    key that is held or waited for -> number of holders and waiters
    o:ends                                zset    key -> when its use ends, or minus the moment since which it is idle
    o:wanted                              zset    of a key: request for several objects -> until when it counts

Waiters of a latch or a once:

    o:waiters                             zset    request of a waiter -> until when it counts; TTL 1 min
    o:names                               hash    request of a waiter -> `<since> <pod or -> <holder>`; TTL 1 min

All:

    o:did:<request>                       string  the reply to a request, for its retry; TTL 60 s;
                                                  also did:expired/<holder> and did:released/<holder>
    o:events                              stream  the last 500 or so events: type holder token permits detail
                                                  name slots pod waited result code, and key for events of a key
    o:saved                               stream  of an object with permits: 500 or so events that are not about
                                                  requests; TTL 7 days, or its key's. lua/lib/saved_events.lua has the
                                                  object's fields unsaved savedgrants saveduntil
    o:history                             stream  of a keyed object with permits: the last 2,000 or so events about
                                                  the leases of its keys, with key and limit; TTL 7 days
    o:state                               channel `open|failed|progress <epoch> <cycle> <count> <target>`,
                                                  `reset|deleted|defined|look <epoch>`
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from konductor_core.values.names import join_key

if TYPE_CHECKING:
    from konductor_core.values.identity import Kind

__all__ = [
    "ALL_NUDGES",
    "ELECTION",
    "INSTALLATION",
    "ObjectKeys",
    "awaited",
    "dirty",
    "everything",
    "index",
    "keys_limit",
    "listener",
    "marker",
    "mirrors",
    "namespace_of",
    "namespaces",
    "nudge",
    "request",
    "users",
    "wake",
    "written",
]

INSTALLATION: Final = "konductor:installation"
"""The key of the installation that Redis belongs to."""
ELECTION: Final = "konductor:election"
"""The key that names the namespace of the controllers. It and `INSTALLATION` are the only keys outside namespaces."""


def _of(namespace: str, rest: str) -> str:
    return f"konductor:{{{namespace}}}:{rest}"


def everything(namespace: str) -> str:
    """Return the pattern of all keys and channels of a namespace, or of all namespaces for `*`."""
    return _of(namespace, "*")


def index(namespace: str) -> str:
    """Return the key of the set of all objects of a namespace."""
    return _of(namespace, "index")


def dirty(namespace: str) -> str:
    """Return the key of the changed objects that the controller has not reconciled."""
    return _of(namespace, "dirty")


def awaited(namespace: str) -> str:
    """Return the key of the absent objects that requests wait for."""
    return _of(namespace, "awaited")


def origins(namespace: str) -> str:
    """Return the key that has the Job or other workload of each pod."""
    return _of(namespace, "origins")


def obstacles(namespace: str) -> str:
    """Return the key of the controller's note on pods that cannot start."""
    return _of(namespace, "obstacles")


def refused(namespace: str) -> str:
    """Return the key of the workloads whose pods the webhook refuses, or does not answer for."""
    return _of(namespace, "refused")


def gated(namespace: str) -> str:
    """Return the key of the note on pods whose `wait-for` is not met."""
    return _of(namespace, "gated")


def idle(namespace: str) -> str:
    """Return the key of the note on suspended Jobs, and on pods whose main containers have ended."""
    return _of(namespace, "idle")


def shortages(namespace: str) -> str:
    """Return the key of the controller's note on holds whose next pod lacks room."""
    return _of(namespace, "shortages")


def holds(namespace: str) -> str:
    """Return the key of the sorted set of the namespace's holds."""
    return _of(namespace, "holds")


def pulse(namespace: str) -> str:
    """Return the key that shows when a controller has last reached Redis."""
    return _of(namespace, "pulse")


def guests(namespace: str) -> str:
    """Return the key of the namespaces that a namespace is shared with."""
    return _of(namespace, "guests")


def hosts(namespace: str) -> str:
    """Return the key of the shared namespaces that a namespace has access to."""
    return _of(namespace, "hosts")


def alive(namespace: str, uid: str) -> str:
    """Return the key that exists while the keeper of a pod runs."""
    return _of(namespace, f"alive:{uid}")


def pod(namespace: str, uid: str) -> str:
    """Return the key that names the installation of a pod that acquires permits in a namespace."""
    return _of(namespace, f"pod:{uid}")


def gone(namespace: str, uid: str) -> str:
    """Return the key by which the controller tells a keeper that its pod has ended for the API."""
    return _of(namespace, f"gone:{uid}")


def nudge(namespace: str) -> str:
    """Return the channel that names objects as they change."""
    return _of(namespace, "nudge")


ALL_NUDGES: Final = _of("*", "nudge")
"""The pattern of the nudge channels of all namespaces."""


def namespace_of(key: str) -> str:
    """Return the namespace of a key or channel."""
    return key.partition("{")[2].partition("}")[0]


def marker(namespace: str) -> str:
    """Return the key that is missing after Redis has lost a namespace."""
    return _of(namespace, "marker")


def mirrors(namespace: str) -> str:
    """Return the hash of the custom resources that mirror objects."""
    return _of(namespace, "mirrors")


def namespaces(system: str) -> str:
    """Return the set of all namespaces with a marker. It is in the controller's own namespace, `system`."""
    return _of(system, "namespaces")


def users(system: str) -> str:
    """Return the hash of the namespaces that have a Redis user. It is in the controller's own namespace, `system`."""
    return _of(system, "users")


def written(system: str) -> str:
    """Return the key that the controller writes to see if Redis accepts it. It is in the controller's own namespace."""
    return _of(system, "written")


def listener(namespace: str, name: str) -> str:
    """Return the channel whose subscription shows that the waiters of a listener are alive."""
    return _of(namespace, f"listener:{name}")


def wake(namespace: str, request: str) -> str:
    """Return the list on which the waiter of `request` blocks."""
    return _of(namespace, f"wake:{request}")


def request(namespace: str, request: str) -> str:
    """Return the hash of one waiting request."""
    return _of(namespace, f"request:{request}")


class ObjectKeys:
    """The keys of one object that the library itself uses. `meta` leads its functions to the object and the server.

    With a `key`, they are those of one key of a keyed object, which has a state of its own. `run` is the key to use
    instead of none, if the object turns out to be keyed.
    """

    __slots__ = ("id", "key", "kind", "meta", "name", "namespace", "run", "state", "target")

    def __init__(self, namespace: str, kind: Kind, name: str, key: str = "", run: str = "") -> None:
        self.namespace = namespace
        self.kind = kind
        self.name = name
        self.key = key
        self.run = run
        self.target = join_key(name, key)
        self.id = f"{kind.key}/{self.target}"
        self.meta = _of(namespace, f"{kind.key}:{self.target}")
        self.state = f"{self.meta}:state"

    @property
    def parent(self) -> ObjectKeys:
        """The keys of the object itself, without a key."""
        return ObjectKeys(self.namespace, self.kind, self.name) if self.key else self

    @property
    def of_run(self) -> ObjectKeys:
        """The keys for the caller's run, now that the object is known to be keyed."""
        return ObjectKeys(self.namespace, self.kind, self.name, self.run)

    @property
    def without_run(self) -> ObjectKeys:
        """The keys of an object that is known not to be keyed."""
        return ObjectKeys(self.namespace, self.kind, self.name, self.key)

    @property
    def leases(self) -> str:
        """The sorted set of the holders, by the expiry of their leases."""
        return f"{self.meta}:leases"

    @property
    def events(self) -> str:
        """The stream of the object's history."""
        return f"{self.meta}:events"

    @property
    def saved(self) -> str:
        """The stream with copies of the events that requests would push out of the history."""
        return f"{self.meta}:saved"

    @property
    def history(self) -> str:
        """The stream in which a keyed object keeps the leases of its keys."""
        return f"{self.meta}:history"

    def lease(self, holder: str) -> str:
        """Return the hash of a holder's lease."""
        return f"{self.meta}:lease:{holder}"

    @property
    def guard(self) -> str:
        """The list on which all waiters for permits block, for a message to any one of them."""
        return f"{self.meta}:guard"

    @property
    def arrivals(self) -> str:
        """The arrivals of a barrier's current cycle, with their times."""
        return f"{self.meta}:arrivals"

    @property
    def called(self) -> str:
        """The names of arrivals and members, and the notes on their attempts."""
        return f"{self.meta}:called"

    @property
    def coming(self) -> str:
        """The expected participants of a barrier or a wait group. Failed ones score 0 or less."""
        return f"{self.meta}:coming"

    @property
    def cycles(self) -> str:
        """The last cycle of each arrival at a cyclic barrier."""
        return f"{self.meta}:cycles"

    @property
    def finished(self) -> str:
        """The members of a wait group that are done."""
        return f"{self.meta}:finished"


def keys_limit(kind: Kind) -> int:
    """Return the most keys that an object may have. `lua/lib/key_lists.lua` enforces that."""
    return 20_000 if kind.opens else 10_000
