"""The first process of every container: namespaces, its own root directory, and the program in it.

It starts the program, forwards signals, and ends all processes of the container with it. The *runner*, the process of
`koncli local run`, starts it in `process.py` with two inherited descriptors:

    control   eight hex digits (a size) and a marshalled spec of that size, then one byte for each signal to forward;
              its end means: kill the container
    status    a marshalled dict back: code, signal (or None), and error if the program never started

The runner holds the only other end of `control`, so it closes however the runner ends. With namespaces the kernel
protects twice: this process is PID 1 of its PID namespace, and dies with its parent.

The host's directories stay unchanged: the container's root is a small tmpfs that binds each entry of `/`, so that
`/data` can be created although the host has none.
"""
# ruff: noqa: PTH102, PTH103, PTH110, PTH112, PTH115, PTH118, PTH120, PTH123, PTH211, S302
# pathlib and json take longer to import than the work here; the marshalled spec comes from our own parent

import ctypes
import errno
import marshal
import os
import select
import signal
from contextlib import suppress

from koncli.execution import processes

TYPE_CHECKING = False  # type checkers know the name; importing `typing` takes longer than the work here
if TYPE_CHECKING:
    from typing import Any

# The modes of isolation. The runner uses the first one that the system allows.
PLAIN = "plain"
"""Mount and PID namespaces, created as root."""
USER = "user"
"""Mount and PID namespaces inside a user namespace, for users other than root."""
MOUNTS = "mounts"
"""A user and a mount namespace only: in many containers a new PID namespace may not mount a /proc of its own."""
NONE = "none"
"""No namespaces: mount paths are replaced, and the first process kills the remaining descendants."""

Mount = tuple[str, str, bool]
"""A bind mount: source (a path of the host), target (an absolute path of the container), read-only."""

_CLONE_NEWNS = 0x00020000
_CLONE_NEWUTS = 0x04000000
_CLONE_NEWUSER = 0x10000000
_CLONE_NEWPID = 0x20000000

_MS_RDONLY = 1
_MS_REMOUNT = 32
_MS_BIND = 4096
_MS_MOVE = 8192
_MS_REC = 16384
_MS_UNBINDABLE = 1 << 17
_MS_PRIVATE = 1 << 18
_LOCKED_FLAGS = 2 | 4 | 8
"""nosuid, nodev and noexec, the same bits in statvfs and mount; a user namespace may not drop them in a remount."""

_libc = ctypes.CDLL(None, use_errno=True)

NOT_FOUND, NOT_RUNNABLE = 127, 126
"""Exit codes of a program that does not exist, and of one that cannot be executed."""

Report = dict[str, object]
"""What is written to the status pipe: `code`, and `signal` or `error`."""


def main(control_fd: str, status_fd: str) -> None:
    """Run one container; never returns. This process's own exit code means nothing: read the status."""
    control, status = _renumber(int(control_fd)), _renumber(int(status_fd))
    try:
        spec_size = int(_read_exactly(control, 8), 16)
        spec = marshal.loads(_read_exactly(control, spec_size))
        mode = spec["mode"]
        os.setsid()
        if has_own_pids(mode):
            _become_first_process(mode)
        else:
            processes.adopt_orphans()  # so that descendants whose parent has ended can still be found and killed
            if mode != NONE:
                _enter_namespaces(mode)
        if mode != NONE:
            _change_root(mode, spec["hostname"], spec["mounts"], spec["staging"], spec["cwd"])
        report = _run(spec, control)
    except OSError as error:
        report = {"code": NOT_RUNNABLE, "error": f"the container could not be set up: {error}"}
    with suppress(OSError):  # the runner has ended
        os.write(status, marshal.dumps(report))
    os._exit(0)


def _renumber(fd: int) -> int:
    """Move a descriptor to the lowest free number. In a large run it may be above 1023, the limit of `select`."""
    low = os.dup(fd)
    os.close(fd)
    return low


def _read_exactly(fd: int, size: int) -> bytes:
    data = b""
    while len(data) < size:
        part = os.read(fd, size - len(data))
        if not part:
            os._exit(0)  # the runner has ended already
        data += part
    return data


def _become_first_process(mode: str) -> None:
    """Fork into a new PID namespace, and return in the child. The outer process, the runner's child, only waits."""
    _enter_namespaces(mode)
    processes.die_with(os.getppid())
    outer_pid = os.getpid()
    inner_pid = os.fork()
    if inner_pid:  # this is the outer process
        os.closerange(0, 4096)  # or its copies would keep the pipes to the runner open
        os.waitpid(inner_pid, 0)
        os._exit(0)
    processes.die_with(outer_pid)


def _run(spec: dict[str, Any], control: int) -> Report:
    """Run the program until it ends, or until the runner closes `control`; its descendants end with it."""
    # SIGCHLD is written to a pipe, so that one `select` waits for both the program and the runner.
    wake_read, wake_write = processes.nonblocking_pipe()
    processes.write_signals_to(wake_write, [signal.SIGCHLD])
    for ignored in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(ignored, signal.SIG_IGN)
    argv, cwd = spec["argv"], spec["cwd"]
    program = processes.Program(argv[0], argv, new_session=True)
    failing_part = f"working directory {cwd}"
    try:
        os.chdir(cwd)
        failing_part = argv[0]
        program.start(spec["env"])
    except OSError as error:
        if error.errno == errno.ENOENT:
            return {"code": NOT_FOUND, "error": f"{failing_part}: not found"}
        return {"code": NOT_RUNNABLE, "error": f"{failing_part}: {error.strerror}"}

    # Forward signals until the program has ended. An empty read means that the runner has closed the pipe, and the
    # program is then killed.
    watched_fds = [wake_read, control]
    while program.status is None:
        readable, _, _ = select.select(watched_fds, [], [])
        if control in readable:
            signals = os.read(control, 64)
            for number in signals or (signal.SIGKILL,):
                program.send(number)
            if not signals:
                watched_fds.remove(control)
        if processes.read_signals(wake_read):
            program.collect()
    if not has_own_pids(spec["mode"]):  # else the kernel kills the rest when this process ends
        program.kill()
    return {"code": program.code, "signal": program.ended_by}


def has_own_pids(mode: str) -> bool:
    """Return whether `mode` has a PID namespace: the kernel then ends all processes with the first one."""
    return mode in (PLAIN, USER)


def _enter_namespaces(mode: str) -> None:
    """Enter the namespaces of `mode`; the PID namespace begins with the next fork."""
    flags = _CLONE_NEWNS | _CLONE_NEWUTS | (_CLONE_NEWPID if has_own_pids(mode) else 0)
    if mode == PLAIN:
        _unshare(flags)
        return
    uid, gid = os.geteuid(), os.getegid()
    _unshare(flags | _CLONE_NEWUSER)
    _write("/proc/self/setgroups", "deny")  # required by the kernel before an unprivileged gid_map
    _write("/proc/self/uid_map", f"{uid} {uid} 1")
    _write("/proc/self/gid_map", f"{gid} {gid} 1")


def _change_root(mode: str, hostname: str, mounts: list[Mount], staging: str, workdir: str) -> None:
    """Set up this process's new namespaces: own root, /proc and host name. `staging` is an empty host directory."""
    _mount(None, "/", flags=_MS_REC | _MS_PRIVATE)  # or the mounts below could propagate to the host
    _NewRoot(staging).build(mounts, workdir)
    if has_own_pids(mode):
        _mount("proc", "/proc", "proc")
    with suppress(OSError):
        name = os.fsencode(hostname[:64])
        _raise_on_error(_libc.sethostname(name, ctypes.c_size_t(len(name))), "sethostname")


class _NewRoot:
    """A root file system that mirrors the host's and contains the mount points."""

    def __init__(self, top: str) -> None:
        self.top = top
        """The host directory on which the new root is built."""

    def build(self, mounts: list[Mount], workdir: str) -> None:
        """Create the root, bind the mounts from the top down, and move this process into it."""
        # Resolve symbolic links in the targets first. Below `top`, an absolute link would lead out of the new root.
        binds = sorted((os.path.realpath(target), source, read_only) for source, target, read_only in mounts)
        # Each mount point, and whether it is a directory or a file.
        is_directory = {path: os.path.isdir(source) for path, source, _ in binds}
        is_directory.setdefault(os.path.realpath(workdir), True)
        self._make_mount_points(
            [path for path in is_directory if not _is_below_another(path, is_directory)], is_directory
        )
        for path, source, read_only in binds:
            # The mount point exists already, unless it is inside another volume.
            _make_mount_point(self.top + path, directory=is_directory[path])
            _bind(source, self.top + path, read_only=read_only)

        # Make the new tree the root of this process.
        os.chdir(self.top)
        _mount(None, ".", flags=_MS_PRIVATE)
        _mount(".", "/", flags=_MS_MOVE)
        os.chroot(".")
        os.makedirs(workdir, exist_ok=True)

    def _make_mount_points(self, paths: list[str], is_directory: dict[str, bool]) -> None:
        """Create the mount points that the host lacks, without changing the host's directories.

        For `/var/data`, both `/` and `/var` are mirrored on a tmpfs, from the top down, and `data` is created there.
        """
        missing = [path for path in paths if not os.path.exists(path)]
        parents = {_nearest_directory(path) for path in missing}
        for directory in sorted({"/"} | parents):
            _mirror(directory, self.top + directory)
        for path in missing:
            _make_mount_point(self.top + path, directory=is_directory[path])


def _is_below_another(place: str, points: dict[str, bool]) -> bool:
    """Return whether `place` is below one of the mount points `points`, other than `/`."""
    return any(place.startswith(point.rstrip("/") + "/") for point in points if point != "/")


def _nearest_directory(place: str) -> str:
    """Return the nearest existing directory above a path."""
    while not os.path.isdir(place):
        place = os.path.dirname(place)
    return place


def _make_mount_point(place: str, *, directory: bool) -> None:
    if directory:
        os.makedirs(place, exist_ok=True)
    elif not os.path.exists(place):
        os.makedirs(os.path.dirname(place), exist_ok=True)
        _write(place, "")


def _mirror(source: str, place: str) -> None:
    """Put a tmpfs on `place` whose entries are those of the host's directory `source`."""
    entries = list(os.scandir(source))
    _mount("tmpfs", place, "tmpfs", data="mode=755")
    _mount(None, place, flags=_MS_UNBINDABLE)  # else binding /tmp would copy this tree into itself
    for entry in entries:
        copy = os.path.join(place, entry.name)
        with suppress(OSError):  # a directory that this user may not read stays empty; others have just been deleted
            if entry.is_symlink():
                os.symlink(os.readlink(entry.path), copy)
                continue
            if entry.is_dir():
                os.mkdir(copy)
            else:
                _write(copy, "")
            _bind(entry.path, copy)


def _write(path: str, text: str) -> None:
    with open(path, "w", encoding="ascii") as file:
        file.write(text)


def _raise_on_error(result: int, call: str) -> None:
    """Raise `OSError` with `errno` if a call of libc has failed."""
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{call}: {os.strerror(number)}")


def _unshare(flags: int) -> None:
    _raise_on_error(_libc.unshare(flags), "unshare")


def _mount(source: str | None, target: str, fstype: str | None = None, flags: int = 0, data: str | None = None) -> None:
    encoded = [None if text is None else os.fsencode(text) for text in (source, target, fstype, data)]
    c_source, c_target, c_fstype, c_data = encoded
    result = _libc.mount(c_source, c_target, c_fstype, ctypes.c_ulong(flags), c_data)
    _raise_on_error(result, f"mount on {target}")


def _bind(source: str, target: str, *, read_only: bool = False) -> None:
    """Bind `source` with everything mounted below it onto `target`, which must exist and be of the same type."""
    _mount(source, target, flags=_MS_BIND | _MS_REC)
    if read_only:
        locked_flags = os.statvfs(target).f_flag & _LOCKED_FLAGS
        _mount(None, target, flags=_MS_REMOUNT | _MS_BIND | _MS_RDONLY | locked_flags)
