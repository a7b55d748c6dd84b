"""The layout of all keys and channels in Redis, and their names for Python. `docs/redis.md` shows some with redis-cli.

All keys of a namespace share the hash tag `{<namespace>}`. So one function may touch several objects of the namespace,
an ACL user can be confined to it, and a cluster keeps it in one slot. Times are the server's milliseconds since 1970.

An *object* is a semaphore, lock, barrier or other resource. A *lease* is a granted lock or permit, and its *holder* is
the name under which it is held. Several pods or clients with one holder name are the lease's *members*. A *hold* is a
lease that belongs to a whole Job or run. A *guest* is a client from another namespace. The *keeper* is a pod's sidecar.

`a -> b` means that the field or member `a` has the value or score `b`. Below a hash are its fields. Those without an
explanation mean what they say. `tests/docs/test_layout.py` compares this text with what a server holds.

Namespaces:

    konductor:installation                string  the ID of the installation that Redis belongs to; during a takeover
                                                  `<id> taking-over`
    konductor:election                    string  the namespace in which the controllers elect their leader
    konductor:{ns}:index                  set     every object of the namespace, as semaphore/x
    konductor:{ns}:dirty                  zset    changed objects -> when; at most 10,000, TTL 24 h
    konductor:{ns}:seq                    string  the last sequence number of any queue; renewed by waiters
    konductor:{ns}:request:<request>      hash    one waiting request; TTL 60 s, kept by heartbeats. For an
                                                  unscheduled pod, the controller asks as `pod/<uid>`: TTL 11 min
        holder items priority seq since aged pod uid node
        ttl                       -1 or -2 for that of the object; with -1, a lease that would never end is refused
        guestpod guestuid         a guest has these in place of pod and uid, also in its lease
        look                      when its waiter asks next without being woken
        told                      when it got its last message
        slow                      it was skipped although it was alive
        moves                     how often it went on to another queue
        probe probed answered     for the check whether it is alive
        cancelled                 present once the request is cancelled
        client                    the ID of a client with a named holder
        time work                 how new it is for onConflict, and its Job or pod. A time without milliseconds, also
                                  in `latest`, is a Job's scheduled or creation time, which has only whole seconds
        followed member           other requests of its holder wait with it, each as `member <request>` -> its member
        competitor hold           what competes under onConflict
        winner lostat             the winner, and the mutex at which the request has lost
        listener                  the ID of the client's shared connections that take its messages
    konductor:{ns}:wake:<request>         list    a waiter blocks on it: `granted <when> <token> <ttl>`, `arm <ms>`,
                                                  `watch <ms>`, `look`, `probe`, `deleted`; TTL 60 s
    konductor:{ns}:awaited                zset    absent object that requests wait for -> until when it
                                                  counts as such; TTL 60 s, kept by heartbeats
    konductor:{ns}:alive:<uid>            string  the keeper of that pod runs; TTL 15 s. `released` until the keeper
                                                  has learnt that its pod has released a lease
    konductor:{ns}:pod:<uid>              string  the installation whose webhook has marked that pod, or whose
                                                  controller has seen it; TTL 24 h
    konductor:{ns}:gone:<uid>             string  that pod has ended for the API, but its keeper ran; TTL 15 s
    konductor:{ns}:leftover:<uid>         string  that pod's Job was deleted: the pod does not count at a barrier or
                                                  wait group created or reset from this moment on, or with 0 at any;
                                                  TTL 24 h
    konductor:{ns}:obstacles              string  JSON: pods that cannot start, and Jobs whose pods a quota refuses;
                                                  TTL 60 s. The controller keeps this key and the next five alive
    konductor:{ns}:refused                string  JSON: workloads without pods because of the webhook; TTL 60 s
    konductor:{ns}:denied                 string  JSON: gated pods whose request is refused; TTL 60 s
    konductor:{ns}:shortages              string  JSON: holds whose next pod lacks room; TTL 60 s
    konductor:{ns}:idle                   string  JSON: suspended Jobs, and finished pods that run on; TTL 60 s
    konductor:{ns}:gated                  string  JSON: pods with unmet conditions of `wait-for`; TTL 60 s.
                                                  `cronjob/NAME` has the type `Job` and the name `[@cronjob=NAME]`
    konductor:{ns}:origins                hash    pod -> JSON of its workload; TTL 7 days, kept by the controller
    konductor:{ns}:evaluated              string  the gate evaluated last; TTL 5 s
    konductor:{ns}:pulse                  string  when a controller last reached Redis, the end of the grace period
                                                  after a gap, and that after a change of Redis' address; TTL 24 h
    konductor:{ns}:holds                  zset    object, a newline and the holder of a hold -> when its lease was last
                                                  known to be held, negated once superseded; TTL a week
    konductor:{ns}:guests                 string  the namespaces that this one is shared with, separated by spaces;
                                                  TTL 2 min, kept by the controller
    konductor:{ns}:hosts                  string  the namespaces that this one has access to; stored like `guests`
    konductor:{ns}:marker                 string  1 once the controller has stored the whole namespace;
                                                  if it is missing, Redis has lost its data
    konductor:{ns}:restoring:<token>      string  1 from the start of a restore, which sets the marker only if this
                                                  key still exists; TTL 1 h
    konductor:{ns}:mirrors                hash    object -> uid of the custom resource that mirrors it
    konductor:{ns}:namespaces             set     only where the controller runs: every namespace with a marker
    konductor:{ns}:functions              string  only where the controller runs: may exist, but is not written or read
    konductor:{ns}:users                  hash    only where the controller runs: namespace with a Redis user -> the
                                                  uid of the namespace, or `inherited`
    konductor:{ns}:written                string  only where the controller runs: shows that Redis accepts writes;
                                                  TTL 1 min
    konductor:{ns}:listener:<listener>    channel has a subscriber while the waiters of that listener are alive
    konductor:{ns}:nudge                  channel the name of an object that changed, as semaphore/x; or pod/<uid>, if
                                                  there is news of a pod's parked request, or the pod has released

Permits (Semaphore, Lease, Mutex, RWMutex), with `o` for konductor:{ns}:<kind>:<name>:

    o                                     hash    the object
        epoch created labels permits ttl maxhold policy window
        owner                     who may change it: `cli`, `cr/<uid>`, or `cr/inherited` after a takeover
        bypass                    maxBypass
        token                     the last fencing token
        extra                     the permits in use beyond one for each lease
        grants expiries refusals timeouts renewals      counts since the epoch began
        waited longest            the sum of all waits, and the longest
        oldest                    with maxHold: all leases granted before this time have exceeded it
        unsaved savedgrants saveduntil      see `lua/lib/saved_events.lua`
        last transitions          the last holder of a Lease resource, and how often its holder has changed
        calm                      until then, functions can skip `o:leases` and `o:queue`
        watched                   when the waiters behind the first one ask next without being woken
        offered                   since when a waiter may not have confirmed its grant
        guarded                   when a waiter checks for such unconfirmed grants
        cap                       maxPerNamespace
        shares                    `<token>/<extra>/<total>`, then `<namespace>=<permits>` for each namespace
        queued                    the number of waiters, and the namespaces that they may be of
        several                   a request for several objects has queued while there was a cap
        shared                    the object has had guests
        conflict                  onConflict
        latest                    the newest request, as `<time> <work> <token that it has asked to stop> <holder>`.
                                  A token with a leading zero is outdated, but its holder has not been asked yet
        slots                     the names of the slots
        idle                      the free slots, idle longest first
        overrides                 the permits of single keys, each as ` <key>=<permits>`
        paused                    `<end> <since> <actor>`, a newline and the reason
        limit                     the permits, while slots or a pause keep the field `permits` at 0
        slotpauses                a line for each paused slot
        allslots alllimit narrowed      see `lua/lib/limits.lua`
        done executor sealed result     of a once whose task has completed
        failures failed failer reason   of a once whose task has failed
    o:leases                              zset    holder -> expiry; +inf for a lease without an end. At a rate
                                                  limit, the member is `<holder>#<request>`
    o:weights                             hash    holder -> permits, for leases of more than one
    o:lease:<holder>                      hash    a readable copy of one lease, which expires with the lease
        token permits since ttl uid node slots guestpod guestuid listed overdue
        request                   empty once another request has joined the lease, and after a restore
        pod                       outside pods: `/<holder>` within a `koncli exec`, and for a Python program that names
                                  no holder `//process/<host>/<pid>-<start>-<machine>`. So is that of a request
        client                    for a script under a default holder, `script-<request>` and then
                                  `.<process>.<container>.<session>.<ancestors>.<outer sessions>.<build>`, without any
                                  dots at the end. For a Lease, it has no `-<request>` and no ancestors. That of 0.9.0
                                  ends with the container, and that of 0.10.0 with the ancestors
        grace installation        present once the lease has been bound to its pod
        claim                     present until the waiter has confirmed the grant
        shared member             the lease has members. In place of one pod, the hash then has, for each member,
                                  `member <uid> <node> <client> <pod>` -> its last expiry
        hold                      the lease outlasts its members
        adopted                   a process that is no member has renewed it by its token
        byname                    it was renewed other than through a client's own acquire
    o:acquires:<holder>                   zset    member -> expiry, if the lease is `listed`; TTL a day longer. The
                                                  client of an acquire is `<id>.<process>.<container>/<acquire>`
    o:clients:<holder>                    zset    client, expiry and member on three lines, in the order of that text
    o:spare:<holder>                      hash    a pod's lease as last renewed, for the grace period after an outage;
                                                  expires a day after the lease
        token permits since ttl request pod uid guestpod guestuid node client slots shared listed adopted byname
        overdue hold member
        ends                      the lease's expiry
        prolonged                 the lease has had a grace period
    o:hold:<holder>                       hash    the record of a hold: see `models/holds.py`; TTL as long as its run
        holder lock state run outcome since granted ended token slots room overtakenby steps pods unlisted asked checked
    o:holds                               zset    object or key, a newline and the holder -> its rank in the status
    o:competitors                         hash    with onConflict: hold, Job, task or pod -> `<time> <hold> <winner>`
    o:competed                            zset    competitor -> when its entry was written; TTL of both keys a week
    o:entrants                            zset    request that names the mutex -> when it last asked; TTL a week
    o:queue                               zset    waiting holder -> priority and place in one number; in serving order
    o:ageing                              zset    waiting holder -> when it outranks every priority
    o:waiting                             hash    waiting holder, or one yet to confirm its grant -> its request
    o:guard                               list    every waiter blocks on it, too: `watch <ms>` for any one of them

Barrier, with `o` for konductor:{ns}:barrier:<name>:

    o                                     hash    the barrier
        epoch owner labels created expected cyclic onfailure phase cycle lastcycle deadline opened failed reason
        reopened progress shown repeats superseded aborted hold holdsuperseded queued
        quorum timeout            0 for none
    o:arrivals                            zset    arrival -> when, of the current cycle
    o:cycles                              zset    pod attempt or cyclic arrival -> the last cycle it arrived in
    o:called                              hash    arrival -> the name of its Job or pod. Also notes, as
                                                  ` <topic> <id>` -> `<cycle> <value>`, with the topics counted, tried,
                                                  pool, attempt, added, present, failure, adopted, withdrawn, row and
                                                  repeat. Unknown topics are ignored. A failure whose count has a
                                                  leading zero may be repaired
    o:coming                              zset    pods that will arrive: the ID, a line break, and the name; failed
                                                  ones score 0 or less

WaitGroup, with `o` for konductor:{ns}:waitgroup:<name>:

    o                                     hash    the wait group
        epoch owner labels created phase added lastcycle done onfailure failed reason reopened progress shown repeats
        superseded aborted
        anonymous                 the number of pending members without a name
        cycle                     its round
    o:members                             zset    member that is not done -> when it was added
    o:finished                            zset    member or pod attempt that is done -> when; 0 if it does not count
    o:called, o:coming                            as those of a barrier

Gate, with `o` for konductor:{ns}:gate:<name>:

    o                                     hash    the gate
        epoch owner labels created total timeout met reason deadline opened failed evaluated asked cycle progress shown
        superseded supersededchecks
        conditions checks presentchecks     JSON
        phase override verdict    the phase follows the manual override, or else the verdict of the conditions
        moved                     when it last moved to another Kubernetes cluster
        revised                   when it last moved, or its conditions changed
        outdated                  of a key: its verdict is of earlier conditions

Keyed objects of any kind. Each key of such an object is an object of its own, with `o` for
konductor:{ns}:<kind>:<name>/<key>, where <key> is escaped as in references. The Redis keys of a key expire some time
after its last use:

    o                                     hash    the fields of its kind, and these of the whole object:
        keyed                     `<epoch>.<version of the spec>`
        keyttl
        defaultkeyttl             repeats `keyttl` if no user has written that
        newest                    the key that was created last
        reach                     the longest TTL that a lease of a key had, if longer than the spec's
        resumes                   until then, no permits are granted
        former                    the first epoch whose leases survive a replacement of the custom resource
        succeeded succeededbegan      the newest `epoch` and `began` among the keys that have opened
                                                  or these of one key:
        keyed                     the version of its copy of the spec
        keyttl
        defaultkeyttl
        kept                      when the key expires
        began                     when its oldest Job or pod was created
        wanted                    the last score in `o:wanted`
    o:keys                                zset    key -> when it is forgotten
    o:busy                                zset    key that is held or waited for -> number of holders and waiters
    o:ends                                zset    key -> when its use ends, or minus the moment since which it is idle
    o:lasting                             zset    key that does not expire -> its last use, or when its use ends
    o:bound                               zset    of a deleted object: key and holder of a bound lease -> its expiry,
                                                  which a new resource of that name removes again; TTL 24 h
    o:wanted                              zset    of a key: request for several objects -> until when it counts

Waiters of a barrier, wait group, gate or once:

    o:waiters                             zset    request of a waiter -> until when it counts; TTL 1 min
    o:names                               hash    request of a waiter -> `<since> <pod or -> <holder>`; TTL 1 min

All kinds:

    o:did:<request>                       string  the reply to a request, for its retry; TTL 60 s;
                                                  also did:expired/<holder>, did:released/<holder>,
                                                  did:withdrawn/<arrival>, did:last-epoch and did:last-token.
                                                  did:asked/<uid> keeps for a day the time by which onConflict compares
                                                  a pod, and did:parked/<uid> the hold in whose name the controller has
                                                  asked a mutex with Skip for it. did:told/<uid> records for a week that
                                                  the pod has learnt of its loss. did:early/<uid>/<holder> has for a day
                                                  the token of the last lease that the pod has itself released
    o:events                              stream  the last 500 or so events: type holder token permits detail
                                                  name slots pod waited result code, and key for events of a key
    o:saved                               stream  of an object with permits: 500 or so events that are not about
                                                  requests; TTL 7 days, or its key's
    o:history                             stream  of a keyed object with permits: the last 2,000 or so events about
                                                  the leases of its keys, with key and limit; TTL 7 days
    o:state                               channel `open|failed|progress <epoch> <cycle> <count> <target>`,
                                                  `reset|deleted|defined|look <epoch>`

An *epoch* identifies one life of an object, from its creation or reset to the next. A *mirror* is a custom resource
that the controller creates for an object made with koncli or Python.
"""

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
    "restoring",
    "users",
    "wake",
    "written",
]

INSTALLATION: Final = "konductor:installation"
"""The key of the installation that Redis belongs to."""
ELECTION: Final = "konductor:election"
"""The key that names the namespace of the controllers. Only this key and `INSTALLATION` belong to no namespace."""


def _namespaced(namespace: str, rest: str) -> str:
    return f"konductor:{{{namespace}}}:{rest}"


def everything(namespace: str) -> str:
    """Return the pattern of all keys and channels of a namespace, or of all namespaces for `*`."""
    return _namespaced(namespace, "*")


def index(namespace: str) -> str:
    """Return the key of the set of all objects of a namespace."""
    return _namespaced(namespace, "index")


def dirty(namespace: str) -> str:
    """Return the key of the changed objects that the controller has not reconciled."""
    return _namespaced(namespace, "dirty")


def awaited(namespace: str) -> str:
    """Return the key of the absent objects that requests wait for."""
    return _namespaced(namespace, "awaited")


def origins(namespace: str) -> str:
    """Return the key of the hash that has the Job or other workload of each pod."""
    return _namespaced(namespace, "origins")


def obstacles(namespace: str) -> str:
    """Return the key of the controller's note on pods that cannot start."""
    return _namespaced(namespace, "obstacles")


def denied(namespace: str) -> str:
    """Return the key of the gated pods whose request is refused."""
    return _namespaced(namespace, "denied")


def refused(namespace: str) -> str:
    """Return the key of the workloads whose pods the webhook refuses, or does not answer for."""
    return _namespaced(namespace, "refused")


def gated(namespace: str) -> str:
    """Return the key of the note on pods whose `wait-for` is not met."""
    return _namespaced(namespace, "gated")


def idle(namespace: str) -> str:
    """Return the key of the note on suspended Jobs, and on pods whose main containers have ended."""
    return _namespaced(namespace, "idle")


def shortages(namespace: str) -> str:
    """Return the key of the controller's note on holds whose next pod lacks room."""
    return _namespaced(namespace, "shortages")


def holds(namespace: str) -> str:
    """Return the key of the sorted set of the namespace's holds."""
    return _namespaced(namespace, "holds")


def pulse(namespace: str) -> str:
    """Return the key that shows when a controller has last reached Redis."""
    return _namespaced(namespace, "pulse")


def guests(namespace: str) -> str:
    """Return the key that lists the namespaces which may use this namespace's locks."""
    return _namespaced(namespace, "guests")


def hosts(namespace: str) -> str:
    """Return the key that lists the namespaces whose locks this namespace may use."""
    return _namespaced(namespace, "hosts")


def alive(namespace: str, uid: str) -> str:
    """Return the key that exists while the keeper, the sidecar of a pod, runs."""
    return _namespaced(namespace, f"alive:{uid}")


def pod(namespace: str, uid: str) -> str:
    """Return the key that names the installation of a pod that acquires permits in a namespace."""
    return _namespaced(namespace, f"pod:{uid}")


def gone(namespace: str, uid: str) -> str:
    """Return the key by which the controller tells a keeper that its pod has ended for the API."""
    return _namespaced(namespace, f"gone:{uid}")


def nudge(namespace: str) -> str:
    """Return the channel that names objects as they change."""
    return _namespaced(namespace, "nudge")


ALL_NUDGES: Final = _namespaced("*", "nudge")
"""The pattern of the nudge channels of all namespaces."""


def namespace_of(key: str) -> str:
    """Return the namespace of a key or channel."""
    return key.partition("{")[2].partition("}")[0]


def marker(namespace: str) -> str:
    """Return the key that is missing after Redis has lost a namespace."""
    return _namespaced(namespace, "marker")


def restoring(namespace: str, token: str) -> str:
    """Return the key that one attempt to restore a namespace writes first, so that it notices a further loss."""
    return _namespaced(namespace, f"restoring:{token}")


def mirrors(namespace: str) -> str:
    """Return the hash of the custom resources that mirror objects."""
    return _namespaced(namespace, "mirrors")


def namespaces(system: str) -> str:
    """Return the set of all namespaces with a marker. It is in the controller's own namespace, `system`."""
    return _namespaced(system, "namespaces")


def users(system: str) -> str:
    """Return the hash of the namespaces that have a Redis user. It is in the controller's own namespace, `system`."""
    return _namespaced(system, "users")


def written(system: str) -> str:
    """Return the key that the controller writes to see if Redis accepts it. It is in the controller's own namespace."""
    return _namespaced(system, "written")


def listener(namespace: str, name: str) -> str:
    """Return the channel whose subscription shows that the waiters of a listener are alive."""
    return _namespaced(namespace, f"listener:{name}")


def wake(namespace: str, request: str) -> str:
    """Return the list on which the waiter of `request` blocks."""
    return _namespaced(namespace, f"wake:{request}")


def request(namespace: str, request: str) -> str:
    """Return the hash of one waiting request."""
    return _namespaced(namespace, f"request:{request}")


class ObjectKeys:
    """The names of one object's Redis keys, as far as Python uses them. The Lua functions derive all from `meta`.

    In this class, `key` is not a Redis key, but one key of a keyed object, such as `orders` in `mutex/table/orders`.
    Each such key has a state and Redis keys of its own.
    """

    __slots__ = ("id", "key", "kind", "meta", "name", "namespace", "run", "state", "target")

    def __init__(self, namespace: str, kind: Kind, name: str, key: str = "", run: str = "") -> None:
        self.namespace = namespace
        self.kind = kind
        self.name = name
        self.key = key
        self.run = run
        """The caller's run. It becomes the key if there is no `key`, and the object turns out to be keyed."""
        self.target = join_key(name, key)
        """`NAME` or `NAME/KEY`."""
        self.id = f"{kind.key}/{self.target}"
        """`KIND/NAME` or `KIND/NAME/KEY`."""
        self.meta = _namespaced(namespace, f"{kind.key}:{self.target}")
        """The object's hash. A function call passes this as its key, which also selects the server in a cluster."""
        self.state = f"{self.meta}:state"
        """The channel that announces the object's changes."""

    @property
    def parent(self) -> ObjectKeys:
        """The Redis keys of the whole object, rather than of one of its keys."""
        return ObjectKeys(self.namespace, self.kind, self.name) if self.key else self

    @property
    def of_run(self) -> ObjectKeys:
        """The Redis keys with `run` as the key, for an object that has turned out to be keyed."""
        return ObjectKeys(self.namespace, self.kind, self.name, self.run)

    @property
    def without_run(self) -> ObjectKeys:
        """The Redis keys without `run`, for an object that has turned out not to be keyed."""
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
        """The stream with copies of the events that those of waiting or refused requests would push out of `events`."""
        return f"{self.meta}:saved"

    @property
    def history(self) -> str:
        """The stream in which a keyed object keeps the events about the leases of its keys."""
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
    """Return the most keys that a keyed object may have. `lua/lib/key_lists.lua` enforces that."""
    return 20_000 if kind.opens else 10_000  # barriers, wait groups, gates and Onces open; locks and semaphores do not
