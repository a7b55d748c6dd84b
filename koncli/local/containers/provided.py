"""Gives local containers what they expect from a cluster: the names of Services, a service account, some programs.

For example, an init container that loops on `nslookup db` would wait for ever without the `nslookup` from here.
"""

from pathlib import Path
from typing import TYPE_CHECKING, Final

from konductor_core.values.process import SERVICE_ACCOUNT_NAMESPACE

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from koncli.local.containers.isolation import Mount

HOSTS: Final = "/etc/hosts"
_ACCOUNT_FOLDER: Final = str(Path(SERVICE_ACCOUNT_NAMESPACE).parent)
PROGRAMS: Final = {
    "nslookup": """\
# Knows the names of Services, which no name server has here.
for each; do
  case $each in -*) ;; *) getent hosts "$each" || grep -s -w -e "$each" '{hosts}'; exit ;; esac
done
exit 1
""",
    "sysctl": """\
# Leaves the kernel of this machine as it is.
for each; do
  case $each in *=*) exit ;; esac
done
PATH=${{PATH#*:}} exec sysctl "$@"
""",
    "chown": """\
# Only root can change owners, and users have no meaning here.
test "$(id -u)" != 0 || PATH=${{PATH#*:}} exec chown "$@"
""",
}
"""Shell scripts, by name, that replace programs which init containers often call. They are templates for
`str.format`."""


class Provided:
    """Writes these files for one namespace of a run, and says which of them a container needs."""

    def __init__(self, folder: Path, namespace: str, hosts: str) -> None:
        """Write the files into the new directory `folder`. `hosts` is the content of `/etc/hosts`, if not empty."""
        self.programs = folder / "bin"
        """A folder with programs for the beginning of the PATH."""
        self._account = folder / "serviceaccount"
        self._hosts = folder / "hosts" if hosts else None
        for directory in (self.programs, self._account):
            directory.mkdir(parents=True)
        (self._account / "namespace").write_text(namespace, encoding="utf-8")
        if self._hosts is not None:
            self._hosts.write_text(hosts, encoding="utf-8")
        for name, script in PROGRAMS.items():
            program = self.programs / name
            program.write_text(f"#!/bin/sh\n{script.format(hosts=self._hosts)}", encoding="utf-8")
            program.chmod(0o755)

    def folders(self, argv: Iterable[str]) -> tuple[str, ...]:
        """Return the folder with programs, if a container with this command line may call one."""
        mentions_program = any(name in text for text in argv for name in PROGRAMS)
        return (str(self.programs),) if mentions_program else ()

    def mounts(self, argv: Iterable[str], taken: Iterable[str]) -> Iterator[Mount]:
        """Yield the read-only mounts for a container with this command line.

        `taken` are the paths of the container's own mounts, which are not replaced.
        """
        if self._hosts is not None and HOSTS not in taken:
            yield str(self._hosts), HOSTS, True
        if _ACCOUNT_FOLDER not in taken and any(_ACCOUNT_FOLDER in text for text in argv):
            yield str(self._account), _ACCOUNT_FOLDER, True
