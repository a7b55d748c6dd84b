"""Time that tests move, so that no result depends on the speed of the machine.

FakeClock(monkeypatch)             stands still between moves, and can be set back; for fakeredis
AgeingClock(client)                makes all that a real server stores older, by shifting every moment and TTL
SteppedClock(monkeypatch, client)  does that, and puts the boot clock of this process forward by as much
SkippingLoop()                     an event loop for code without sockets; it skips the time that it would sleep

The first two have `now_ms()`, the server's time, and `advance(ms)`. A real server's own clock runs on meanwhile: a test
that wants to be just before or just after a moment keeps a distance of a second.
"""

import asyncio
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, Protocol

from konductor_core.drivers._async import waits as async_waits
from konductor_core.drivers._sync import waits
from konductor_core.drivers.thread_runtime.poller import poll
from konductor_core.drivers.thread_runtime.watches import Watch
from konductor_core.handles.lease import _Renewal
from konductor_core.values.clock import boottime
from tests.support.servers import eventually, until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    import pytest
    import redis

__all__ = ["AgeingClock", "Clock", "FakeClock", "SkippingLoop", "SteppedClock"]

_BOOT_CLOCK: Final = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)

# Shifts every moment of keys.py by ARGV[1] ms into the past: TTLs, scores that are moments, fields that are moments.
_AGE: Final = """#!lua flags=allow-oom
local shift = tonumber(ARGV[1])
local function text(number) return string.format('%.0f', number) end
local moment_scores = {
  leases = true, ageing = true, arrivals = true, waiters = true, dirty = true, awaited = true, keys = true,
  ends = true, wanted = true, holds = true, lasting = true, bound = true,
}
local moment_fields = {
  'calm', 'watched', 'created', 'deadline', 'opened', 'failed', 'progress', 'since', 'aged', 'look', 'probed',
  'evaluated', 'asked', 'offered', 'guarded', 'told', 'resumes', 'wanted', 'oldest', 'overdue',
  'revised', 'moved', 'kept',
}

for _, key in ipairs(redis.call('KEYS', 'konductor:*')) do
  local kind = redis.call('TYPE', key).ok
  if kind == 'zset' and moment_scores[string.match(key, '[^:]+$')] then
    local rows = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')
    for i = 1, #rows, 2 do
      if rows[i + 1] ~= 'inf' then
        local score = tonumber(rows[i + 1])
        redis.call('ZADD', key, text(score < 0 and score + shift or score - shift), rows[i])
      end
    end
  elseif kind == 'hash' then
    local fields = {unpack(moment_fields)}
    for _, field in ipairs(redis.call('HGET', key, 'shared') and redis.call('HKEYS', key) or {}) do
      local has_end = string.match(field, '^member ') and redis.call('HGET', key, field) ~= '+inf'
      fields[#fields + 1] = has_end and field or nil
    end
    local ends, rest = string.match(redis.call('HGET', key, 'paused') or '', '^(%d+)(.*)')
    if ends then
      redis.call('HSET', key, 'paused', text(tonumber(ends) - shift) .. rest)
    end
    local lines, newline = redis.call('HGET', key, 'slotpauses'), string.char(10)
    if lines then
      local aged = string.gsub(newline .. lines, '(' .. newline .. '%S+ )(%d+)', function(slot, moment)
        return slot .. text(tonumber(moment) - shift)
      end)
      redis.call('HSET', key, 'slotpauses', string.sub(aged, 2))
    end
    for _, field in ipairs(fields) do
      local value = tonumber(redis.call('HGET', key, field) or '')
      if value and value > 0 then
        redis.call('HSET', key, field, text(value - shift))
      end
    end
  end
  local expires = redis.call('PEXPIRETIME', key)
  if expires >= 0 then
    redis.call('PEXPIREAT', key, text(expires - shift))
  end
end
"""


class Clock(Protocol):
    """The server's time, and a way to let it pass."""

    def now_ms(self) -> int: ...

    def advance(self, ms: int) -> None: ...


class FakeClock:
    """Clock of fakeredis. It moves only with `advance`, which may also go back."""

    START: Final = 1_800_000_000_000

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self._now_ms = self.START
        monkeypatch.setattr(time, "time", lambda: self._now_ms / 1000)

    def now_ms(self) -> int:
        return self._now_ms

    def advance(self, ms: int) -> None:
        self._now_ms += ms


class AgeingClock:
    """A real server's time; `advance` makes everything older by as much."""

    def __init__(self, client: redis.Redis) -> None:
        self._client = client

    def now_ms(self) -> int:
        reply: Any = self._client.time()
        return int(reply[0]) * 1000 + int(reply[1]) // 1000

    def advance(self, ms: int) -> None:
        self._client.eval(_AGE, 0, str(ms))


class SteppedClock:
    """The time of the library in this process and of a real server. A lease of an hour is outlasted in moments."""

    LOOK: Final = 0.01
    """Real seconds after which a pause of the library reads the clock again."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, client: redis.Redis) -> None:
        self._server = AgeingClock(client)
        self._ahead = self._paused_until = 0.0
        read, pause, async_pause = time.clock_gettime, waits.Session._pause, async_waits.AsyncSession._pause
        monkeypatch.setattr(time, "clock_gettime", lambda clock: read(clock) + self._ahead * (clock == _BOOT_CLOCK))

        # A lease that an earlier test has left may still be renewed. Its tasks have ended with their loop.
        start, resume, stop_flags = _Renewal.start, Watch._resume, []

        def start_own(renewal: _Renewal) -> None:
            stop_flags.append(renewal._stopped)
            start(renewal)

        def resume_and_note(watch: Watch[Any]) -> None:
            resume(watch)
            if watch._stop in stop_flags and watch._wakes_at is not None:
                self._paused_until = watch._wakes_at

        def pause_in_steps(waiter: waits.Session, seconds: float) -> bool:
            return any(pause(waiter, step) for step in self._steps(seconds, is_noted=False))

        async def async_pause_in_steps(waiter: async_waits.AsyncSession, seconds: float) -> bool:
            for step in self._steps(seconds, is_noted=True):
                if await async_pause(waiter, step):
                    return True
            return False

        monkeypatch.setattr(_Renewal, "start", start_own)
        monkeypatch.setattr(Watch, "_resume", resume_and_note)
        monkeypatch.setattr(waits.Session, "_pause", pause_in_steps)
        monkeypatch.setattr(async_waits.AsyncSession, "_pause", async_pause_in_steps)

    def advance(self, seconds: float) -> None:
        """Let time pass, for the server first."""
        self._server.advance(round(seconds * 1000))
        self.suspend(seconds)

    def suspend(self, seconds: float) -> None:
        """Let time pass for this process alone."""
        self._ahead += seconds
        with suppress(RuntimeError):  # no thread can start
            poll(lambda: None, 0.0)  # wakes the poller, which would notice only at its next round

    @property
    def pause_left(self) -> float:
        """Seconds until the end of the pause that a renewal of this test began last."""
        return self._paused_until - boottime()

    def outlast(self, ttl: float) -> None:
        """Let three TTLs pass, and give the one lease that this process renews its turn after each half."""
        for is_renewed in self._halves(ttl):
            until(is_renewed, "the lease is renewed")

    async def async_outlast(self, ttl: float) -> None:
        """Do what `outlast` does, for the lease of a task."""
        for is_renewed in self._halves(ttl):
            await eventually(is_renewed, "the lease is renewed")

    def _halves(self, ttl: float) -> Iterator[Callable[[], bool]]:
        for _ in range(6):
            self._paused_until = 0.0  # it may be that of a renewal with another TTL
            self.advance(ttl / 2)
            yield lambda: self.pause_left > ttl / 6  # after a renewal it pauses for a third

    def _steps(self, seconds: float, *, is_noted: bool) -> Iterator[float]:
        end = boottime() + seconds
        if is_noted:
            self._paused_until = end
        while (left := end - boottime()) > 0:
            yield min(left, self.LOOK)
        yield 0.0


class SkippingLoop(asyncio.SelectorEventLoop):
    """An event loop whose time passes only while it would sleep, so that a busy machine changes no duration.

    The loop of `looptime` rounds to microseconds, and never reaches a moment of the work queue that lies between two.
    """

    def __init__(self) -> None:
        super().__init__()
        self._now, select = 0.0, self._selector.select

        def skip(timeout: float | None) -> list[Any]:
            self._now += timeout or 0.0
            # asyncio runs a timer up to a nanosecond early. Its owner would set it again, and time would stand still.
            if self._scheduled and self._now < self._scheduled[0].when() < self._now + self._clock_resolution:
                self._now = self._scheduled[0].when()
            return select(0)

        self._selector.select = skip

    def time(self) -> float:
        return self._now
