"""Kinds of the Kubernetes API as kubectl spells them: `NAME[.VERSION].GROUP`."""

import re
from typing import Final, NamedTuple, Self

VERSION_PATTERN: Final = r"v[0-9][a-z0-9]{0,30}"
GROUP_PATTERN: Final = r"[a-z0-9][-a-z0-9.]{0,159}"
QUALIFIED_PATTERN: Final = rf"[A-Za-z][-A-Za-z0-9]{{0,62}}\.{GROUP_PATTERN}"


class ApiKind(NamedTuple):
    """A kind of the Kubernetes API."""

    name: str
    """Any of its names: `Certificate`, `certificates` or `cert`."""
    version: str = ""
    """Empty for the version that the API server prefers."""
    group: str = ""
    """Empty for the core group."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse `certificate.cert-manager.io`, `certificate.v1.cert-manager.io`, or `pvc.v1.` of the core group."""
        name, _, rest = text.partition(".")
        version, _, group = rest.partition(".")
        if re.fullmatch(VERSION_PATTERN, version):
            return cls(name, version, group)
        return cls(name, "", rest)

    @property
    def api_version(self) -> str:
        """The group and the version as a manifest has them."""
        return "/".join(part for part in (self.group, self.version) if part)

    @property
    def is_secret(self) -> bool:
        """True for Secrets."""
        return not self.group and self.name.lower() in {"secret", "secrets"}

    @property
    def instead_of_waiting(self) -> str:
        """The advice for a user who waits for a kind that never becomes ready, such as a ConfigMap. Else empty."""
        name = self.name.lower()
        if self.group in {"", "batch"} and name in {"cronjob", "cronjobs", "cj"}:
            return "wait for its Jobs in a pod's wait-for, as in cronjob/NAME"
        if self.is_secret or (not self.group and name in {"configmap", "configmaps", "cm"}):
            return "mount it, so that the pod starts once it exists, or name the object that makes it, as in job/NAME"
        return ""

    def __str__(self) -> str:
        if self.version:
            return f"{self.name}.{self.version}.{self.group}"
        return f"{self.name}.{self.group}" if self.group else self.name
