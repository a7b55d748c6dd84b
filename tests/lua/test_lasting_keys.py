"""Unless `keyTTL` is written, finished keys of a Once, and keys of a mutex where the newest wins, never expire."""

from dataclasses import replace

import pytest

from konductor_core.errors import AlreadyDone, Denied, Owned
from konductor_core.storage.reply_codes import Code
from konductor_core.values.durations import DAY, HOUR, MINUTE
from konductor_core.values.identity import Kind
from tests.lua.audit import keys_without_ttl
from tests.lua.conflicts import of_job
from tests.lua.keyed import define, parts, read_keys

YEAR = 365 * DAY


class Subject:
    """A keyed Once, or a keyed mutex with a policy, with the same verbs for both."""

    def __init__(self, bench, policy):
        self.bench, self.policy = bench, policy
        self.kind = "once" if policy == "once" else "mutex"
        self.meta = bench.keys("x", Kind.parse(self.kind)).meta
        self.handle = getattr(bench.k, self.kind)("x")

    def define(self, **spec):
        policy = {} if self.kind == "once" else {"on_conflict": self.policy}
        define(self.bench, self.kind, **policy | spec)

    def use(self, key):
        """Finish the task of a key, or let the second Job use it."""
        if self.kind == "once":
            self.bench.k.once("x", key=key).begin(timeout=0).complete()
            return
        assert of_job(self.bench, 2, key, f"mutex/x/{key}").attempt().granted
        self.bench.k.mutex("x", key=key).unlock(f"job2-{key}")

    def remembers(self, key):
        """Return whether the task of a key is refused, or the first Job is."""
        if self.kind == "mutex":
            return of_job(self.bench, 1, key, f"mutex/x/{key}").wait().code == Code.SUPERSEDED
        try:
            self.bench.k.once("x", key=key).begin(timeout=0)
        except AlreadyDone:
            return True
        return False

    def fill(self, count):
        """Add copies of the used key `a`, until there are `count` keys."""
        client = self.bench.client
        names = [f"copy-{number}" for number in range(count - client.zcard(f"{self.meta}:keys"))]
        fields, ttl_ms = client.hgetall(f"{self.meta}/a"), client.pttl(f"{self.meta}/a")
        with client.pipeline(transaction=False) as pipeline:
            for name in names:
                pipeline.hset(f"{self.meta}/{name}", mapping=fields)
                if ttl_ms > 0:
                    pipeline.pexpire(f"{self.meta}/{name}", ttl_ms)
            pipeline.execute()
        for zset in (f"{self.meta}:{name}" for name in ("keys", "ends", "lasting")):
            if (score := client.zscore(zset, "a")) is not None:
                client.zadd(zset, dict.fromkeys(names, score))


@pytest.fixture(params=["once", "KeepNewest", "Replace"])
def subject(request, bench):
    return Subject(bench, request.param)


@pytest.fixture(params=[("once", 20_000), ("KeepNewest", 10_000)], ids=["once", "mutex"])
def full(request, real):
    """An object at its limit of keys."""
    policy, limit = request.param
    subject = Subject(real, policy)
    subject.define(owner="cr/1")
    subject.use("a")
    subject.fill(limit)
    return subject


def test_a_key_lasts_and_all_but_its_hash_expires(bench, subject):
    subject.define()
    subject.use("new")
    bench.clock.advance(YEAR)
    assert parts(bench) == [f"{subject.meta}/new"]
    assert [key.key for key in read_keys(bench, subject.kind).statuses] == ["new"]
    assert subject.remembers("new")
    bench.clock.advance(YEAR)
    assert parts(bench) == [f"{subject.meta}/new"]


def test_a_written_key_ttl_counts_although_it_equals_the_default(bench, subject):
    subject.define(key_ttl="168h" if subject.kind == "once" else "1h")
    subject.use("new")
    bench.clock.advance(9 * DAY)
    assert not subject.remembers("new")


@pytest.mark.parametrize("use", ["Queue", "Skip", "failed", "abandoned", "reset"])
def test_other_keys_expire_by_default(bench, use):
    if use in {"Queue", "Skip"}:
        define(bench, "mutex", on_conflict=use)
        bench.k.mutex("x", key="new").lock(timeout=0).release()
    else:
        define(bench, "once")
        run = bench.k.once("x", key="new").begin(timeout=0)
        if use == "failed":
            run.fail("no")
        elif use == "reset":
            run.complete()
            bench.k.once("x", key="new").reset()
    bench.clock.advance(9 * DAY)
    assert not parts(bench)
    assert not [key for key in bench.all_keys() if key.endswith(":lasting")]


def test_removing_key_ttl_keeps_the_keys_that_are_not_used_again(bench, subject):
    subject.define(key_ttl="30m")
    for key in "cab":
        subject.use(key)
        bench.clock.advance(MINUTE)
    subject.define()
    bench.clock.advance(YEAR)
    assert [key.key for key in read_keys(bench, subject.kind).statuses] == ["b", "a", "c"]
    assert all(subject.remembers(key) for key in "abc")


def test_removing_key_ttl_keeps_no_unfinished_key_of_a_once(bench):
    define(bench, "once", key_ttl="30m")
    bench.k.once("x", key="new").begin(timeout=0).fail("no")
    define(bench, "once")
    bench.clock.advance(HOUR)
    assert not parts(bench)


@pytest.mark.parametrize("before, after", [("Queue", "Replace"), ("KeepNewest", "Queue"), ("Replace", "Skip")])
def test_idle_keys_follow_a_new_policy(bench, before, after):
    define(bench, "mutex", on_conflict=before)
    bench.k.mutex("x", key="new").lock(timeout=0).release()
    define(bench, "mutex", on_conflict=after)
    bench.clock.advance(2 * HOUR)
    assert bool(parts(bench)) == (after == "Replace")


def test_a_key_ttl_that_is_written_later_counts_from_the_last_use(bench, subject):
    subject.define()
    for key in ("old", "new"):
        subject.use(key)
        bench.clock.advance(20 * DAY)
    subject.define(key_ttl="720h")
    assert read_keys(bench, subject.kind).total == 1
    bench.clock.advance(9 * DAY)
    assert (bool(parts(bench, "old")), bool(parts(bench, "new"))) == (False, True)
    bench.clock.advance(2 * DAY)
    assert not parts(bench)


@pytest.mark.parametrize(
    "key_ttls", [("1h", "720h"), ("9000h", "720h"), (None, "1h", "720h"), (None, "1h", None, "720h")]
)
def test_idle_keys_follow_each_change_of_key_ttl(bench, subject, key_ttls):
    subject.define(key_ttl=key_ttls[0])
    subject.use("new")
    for key_ttl in key_ttls[1:]:
        subject.define(key_ttl=key_ttl)
    bench.clock.advance(719 * HOUR)
    assert parts(bench)
    bench.clock.advance(2 * HOUR)
    assert not parts(bench)


def test_an_overdue_key_can_be_renewed_just_after_key_ttl_is_written(bench):
    """That is what the controller does for a key that a running pod names."""
    subject = Subject(bench, "once")
    subject.define()
    subject.use("named")
    bench.clock.advance(DAY)
    subject.define(key_ttl="1h")
    bench.clock.advance(MINUTE // 2)
    bench.fcall("permit_keep", f"{subject.meta}/named")
    bench.clock.advance(HOUR - MINUTE)
    assert read_keys(bench, "once").total == 1
    assert subject.remembers("named")


@pytest.mark.parametrize("first_key_ttl", [None, "1m"])
@pytest.mark.parametrize("ttl", ["10h", 0])
def test_a_held_key_outlasts_a_key_ttl_that_is_written_later(bench, ttl, first_key_ttl):
    define(bench, "mutex", on_conflict="KeepNewest", key_ttl=first_key_ttl)
    bench.k.mutex("x", key="new").lock(ttl=ttl, timeout=0, holder="a", force=True)
    define(bench, "mutex", on_conflict="KeepNewest")
    define(bench, "mutex", on_conflict="KeepNewest", key_ttl="1m")
    bench.clock.advance(9 * HOUR)
    assert bench.k.mutex("x", key="new").unlock("a") == "released"
    bench.clock.advance(2 * MINUTE)
    assert not parts(bench)


def test_new_keys_are_refused_at_the_limit_until_key_ttl_is_written(full):
    full.bench.clock.advance(30 * DAY)
    with pytest.raises(Denied, match=r"0,000 keys") as refusal:
        full.use("new")
    assert "keyTTL" in refusal.value.hint
    assert full.remembers("a")
    full.define(key_ttl="24h", owner="cr/1")
    full.use("new")
    full.bench.clock.advance(2 * MINUTE)
    assert not parts(full.bench, "copy")
    assert full.remembers("a")


def test_an_unfinished_key_of_a_once_still_makes_room(real):
    subject = Subject(real, "once")
    subject.define()
    subject.use("a")
    real.k.once("x", key="idle").begin(timeout=0).release()
    subject.fill(20_000)
    subject.use("new")
    assert not parts(real, "idle")


@pytest.mark.parametrize("end", ["reset", "deletion"])
def test_all_keys_end_with_their_object(full, end):
    if end == "reset":
        full.handle.reset()
    else:
        full.handle.delete("cr/1")
    own = {full.meta, f"{full.meta}:events", "konductor:{team}:index"} if end == "reset" else set()
    assert set(keys_without_ttl(full.bench.client)) == own


@pytest.mark.parametrize("key_ttl", [None, "24h"])
def test_a_resource_that_is_created_again_within_a_minute_takes_the_keys_over(bench, subject, key_ttl):
    subject.define(owner="cr/1")
    subject.use("new")
    subject.handle.delete("cr/1")
    bench.clock.advance(50_000)
    subject.define(owner="cr/2", key_ttl=key_ttl)
    bench.clock.advance(23 * HOUR)
    assert read_keys(bench, subject.kind, latest=0).total == 1
    bench.clock.advance(YEAR)
    assert subject.remembers("new") == (key_ttl is None)


def test_the_resource_is_taken_over_if_its_deletion_runs_out_of_steps_at_the_last_key(real):
    subject = Subject(real, "once")
    subject.define(owner="cr/1")
    subject.use("a")
    subject.fill(1_001)  # a call has 10,000 steps, and a key takes ten
    subject.handle.delete("cr/1")
    subject.define(owner="cr/2")
    assert subject.remembers("a")


def test_finished_and_other_keys_are_listed_in_the_order_of_their_use(bench):
    define(bench, "once")
    names = [f"{number * 37 % 50}" for number in range(50)]
    for number, name in enumerate(names):
        run = bench.k.once("x", key=name).begin(timeout=0)
        if number % 3:
            run.complete()
        else:
            run.fail("no")
        bench.clock.advance(HOUR)
    assert [key.key for key in read_keys(bench, "once", busiest=0, latest=100).statuses] == names[::-1]


@pytest.mark.parametrize("kind", ["mutex", "once", "semaphore", "barrier", "waitgroup", "gate"])
def test_the_spec_has_only_a_key_ttl_that_was_written(bench, kind):
    handle = define(bench, kind)
    unwritten = handle.status().spec
    assert "keyTTL" not in unwritten.to_dict()
    written = replace(unwritten, key_ttl_ms=unwritten.effective_key_ttl_ms)
    for spec, other in ((written, unwritten), (unwritten, written)):
        assert handle.define_spec(spec, owner="cr/1").action == "updated"
        assert handle.define_spec(other).action == "unchanged", "a program agrees with the resource"
        assert handle.status().spec == spec
    with pytest.raises(Owned):
        handle.define_spec(replace(unwritten, key_ttl_ms=MINUTE))
