"""Decides whether a script may take over or release the lease (a granted lock) of another script.

A *script* is the process that has called koncli. It may be a helper or a subshell that exits at once, so its end proves
nothing: its work has ended only once its Unix session has. Redis records each script that holds a lease under a default
holder, such as its pod, as the client
`script-<request>.<process>.<container>.<session>.<ancestors>.<outer sessions>.<build>`, without any dots at the end.

su and sudo may start a helper in a new session, while the script that called them goes on with the work. The session of
that script is an *outer session* of the helper, whose work has ended only once its outer sessions have too.
"""

import os
import re
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol
from zlib import crc32

from konductor_core.settings import callers
from konductor_core.settings.sessions import Session, session_of
from konductor_core.values.members import REPEATING_SCRIPT, SCRIPT, split_member
from konductor_core.values.process import container_start

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

__all__ = ["Script", "ended_script", "scripts_of"]

MAX_ANCESTORS: Final = 8
"""The most ancestors, and the most outer sessions, in the name of a script."""
USER_SWITCHERS: Final = {"runuser", "su", "sudo"}
"""The programs through which an outer session is reached."""
_NUMBER: Final = r"[0-9]{1,9}"


class _Member(Protocol):
    """One of those that hold a lease, as a status lists it."""

    @property
    def client(self) -> str: ...


class Script(NamedTuple):
    """A script. The one that has called this program is also the `Sharing` of koncli's client.

    Two scripts never share a lease under a default holder, or both would work under one lock.
    """

    process: str
    """Its name, as `callers` makes it."""
    container: str
    """Its container and the ID of that container's start, as `app:3f1c2f9e`. Empty outside pods."""
    session: int | None
    """The ID of its session. None in a lease of format 11 or earlier, which lasts as long as the process."""
    ancestors: tuple[int, ...] = ()
    """The PIDs of its nearest ancestors in its `sessions`, the parent first."""
    outer_sessions: tuple[int, ...] = ()
    """The IDs of the sessions from which su, sudo or runuser has started its own, the nearest first."""
    build: str = ""
    """A checksum of its `BUILD_TAG`, if it has one. All builds of a Jenkins agent have the same session."""
    lineage: tuple[str, ...] = ()
    """Only of the script that is `calling`: the names of this program and of its ancestors. Redis lacks that."""

    @classmethod
    def of(cls, process: str, env: Mapping[str, str]) -> Script:
        """Return a process of this container or host as a script. `env` has the variables that it passes on."""
        pid = callers.pid_of(process)
        session = session_of(pid)
        if session is None:
            session = os.getsid(0)
        ancestors, outer_sessions = _trace_callers(pid, session)
        build_tag = env.get("BUILD_TAG")
        build = f"{crc32(os.fsencode(build_tag)):x}" if build_tag else ""
        return cls(process, container_start(), session, ancestors, outer_sessions, build)

    @classmethod
    def calling(cls, env: Mapping[str, str]) -> Script:
        """Return the script that has called this program, or without one this program itself."""
        script = cls.of(callers.script(env) or callers.this(), env)
        return script._replace(lineage=tuple(callers.lineage(os.getpid())))

    @classmethod
    def parse(cls, client: str) -> Script | None:
        """Return the script with a client's name, or None for any other client."""
        name, process, container, session, ancestors, outer_sessions, build, *_ = (client + "." * 6).split(".")
        if not name.startswith(SCRIPT) or not callers.is_name(process):
            return None
        session_id = int(session) if re.fullmatch(_NUMBER, session) else None
        return cls(process, container, session_id, _split_ids(ancestors), _split_ids(outer_sessions), build)

    def client(self, request: str, *, may_repeat: bool) -> str:
        """Return the script's name as the client of a lease.

        The script's own earlier acquire has another name, and so refuses this one. With `may_repeat`, both have the
        same name, which lacks the request and the ancestors.
        """
        name = SCRIPT if may_repeat else f"{SCRIPT}-{request[:10]}"
        ancestors = "" if may_repeat else _join_ids(self.ancestors)
        whereabouts = f"{self.process}.{self.container}.{self.session}"
        return f"{name}.{whereabouts}.{ancestors}.{_join_ids(self.outer_sessions)}.{self.build}".rstrip(".")

    @property
    def sessions(self) -> tuple[int, ...]:
        """The IDs of its own session and of the outer ones, the nearest first."""
        return () if self.session is None else (self.session, *self.outer_sessions)

    def running_callers(self) -> list[str]:
        """Return the names of those of the script and its ancestors that run on this machine, the nearest first."""
        is_running = callers.is_running(self.process)
        if not is_running and not callers.has_ended(self.process):
            return []
        start = callers.start_of(self.process)  # a process that has started later has only got the same PID
        ancestors = filter(None, map(callers.read_process, self.ancestors))
        return [self.process] * is_running + [ancestor.name for ancestor in ancestors if ancestor.start <= start]

    def watch_sessions(self) -> list[Session]:
        """Return the `sessions` of a script of this machine."""
        return [Session(session_id, callers.start_of(self.process)) for session_id in self.sessions]

    def running_session(self) -> int | None:
        """Return the nearest of the `sessions` of a script of this machine that has not ended, or None."""
        return next((session.id for session in self.watch_sessions() if not session.has_ended()), None)

    def has_ended(self) -> bool:
        """Return whether the script's sessions have provably ended, as after a restart of this container."""
        own_container = container_start()
        if self.container and self.container != own_container:
            return _name_of(self.container) == _name_of(own_container)  # the kubelet runs one start at a time
        if not callers.has_ended(self.process):
            return False
        return self.running_session() is None

    def gives_way(self, client: str) -> bool:
        """Return whether another member of a lease is a script whose work has ended, or this one's former name."""
        other = _of_member(client)
        return other is not None and (other.has_ended() or self._is_former_name(client))

    def _is_former_name(self, member: str) -> bool:
        """Return whether a member is this script, which may repeat its acquire but has another name by now.

        A leader's loop that `su -c 'loop &'` has started loses its outer session when su exits.
        """
        client = split_member(member)["client"]
        return client.startswith(f"{REPEATING_SCRIPT}{self.process}.") and client != self.client("", may_repeat=True)

    def describe_rival(self, client: str) -> str:
        """Return who another member is, such as `this script`, if it keeps this one from acquiring. Else return ""."""
        other = _of_member(client)
        if other is None:
            return "an unknown script"
        if self.gives_way(client):
            return ""
        if other.process == self.process:
            return "this script"
        if other.container != self.container:
            return f"a script in the container {_name_of(other.container)}"
        return other.describe_work() or "a script of another container, or of an earlier start of this one"

    def describe_keeper(self, client: str) -> str:
        """Return who another member is if it keeps this script from releasing. Else return "".

        A script may release for its own work, unless that work goes on beside it. It may also release for a script
        whose sessions have ended, and for another container.
        """
        other = _of_member(client)
        if other is None or other.container != self.container or other.has_ended():
            return ""
        if self._is_other_build(other):
            return "a build with another BUILD_TAG"
        if other.session is not None and not self.is_same_work(other):
            return other.describe_work()
        beside = other.caller_beside(self.lineage)
        if beside in {"", other.process}:
            return beside and other.describe_work()
        return f"a helper of process {callers.pid_of(beside)}, which still runs"

    def is_same_work(self, other: Script) -> bool:
        """Return whether this script belongs to the build and the `running_session` of another script of this machine.

        A common outer session is not enough: work that one `su` has left behind is not that of the next `su`.
        """
        return not self._is_other_build(other) and other.running_session() in self.sessions

    def _is_other_build(self, other: Script) -> bool:
        """Return whether both scripts have a `build`, and the two differ. sudo drops the variable of a build's step."""
        return bool(self.build and other.build) and self.build != other.build

    def caller_beside(self, lineage: tuple[str, ...]) -> str:
        """Return the nearest of the `running_callers` if it is not in the `lineage` of another process, else "".

        An orphan has lost its ancestors, and may be the script's own work. Only the script itself counts against it.
        """
        running = self.running_callers()
        if not running or running[0] in lineage:
            return ""
        is_orphan = set(running).isdisjoint(lineage)
        return "" if is_orphan and running[0] != self.process else running[0]

    def describe_work(self) -> str:
        """Describe a script whose session has not ended. Return "" if it is of another machine or container."""
        pid = callers.pid_of(self.process)
        if callers.has_ended(self.process):
            return f"process {pid}, whose session {self.running_session()} still runs"
        return f"process {pid}, which still runs" if callers.is_running(self.process) else ""

    def warn_kept(self, ref: str, holder: str) -> None:
        """Do nothing: a script's share may well end before the lease of its pod."""


def scripts_of(members: Iterable[_Member]) -> list[Script]:
    """Return the scripts among the members of a lease."""
    return [script for member in members if (script := Script.parse(member.client))]


def ended_script(members: Iterable[_Member]) -> str:
    """Return a clause that says that a script among the members of a lease has ended, or "".

    That can be seen only on the machine, and in the container, of that process.
    """
    for script in scripts_of(members):
        if callers.has_ended(script.process):
            session = "" if script.has_ended() else f", but its session {script.running_session()} still runs"
            return f"the script that acquired it, process {callers.pid_of(script.process)}, has ended{session}"
    return ""


def _trace_callers(pid: int, session: int) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Return the `ancestors` and the `outer_sessions` of a process of a session."""
    ancestors: list[int] = []
    sessions = [session]
    for name in islice(callers.lineage(pid), 1, None):
        ancestor = callers.pid_of(name)
        its_session = session_of(ancestor)
        if its_session != sessions[-1]:
            starter = callers.read_process(ancestor)
            if its_session is None or starter is None or starter.program not in USER_SWITCHERS:
                break
            sessions.append(its_session)
        ancestors.append(ancestor)
    return tuple(ancestors[:MAX_ANCESTORS]), tuple(sessions[1 : 1 + MAX_ANCESTORS])


def _join_ids(ids: tuple[int, ...]) -> str:
    return "-".join(map(str, ids))


def _split_ids(text: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(_NUMBER, text)[:MAX_ANCESTORS]))


def _of_member(member: str) -> Script | None:
    return Script.parse(split_member(member).get("client", ""))


def _name_of(container_start: str) -> str:
    return container_start.partition(":")[0]
