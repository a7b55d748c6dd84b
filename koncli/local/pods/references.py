"""References of a manifest to values elsewhere: fields and resources of the pod, ConfigMaps and Secrets.

Variables and the files of volumes use the same references.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

    from koncli.local.fields import Fields

CONFIG, SECRET = "ConfigMap", "Secret"
FIELD, RESOURCE = "field", "resource"

Files = Mapping[str, Mapping[str, bytes]]
"""ConfigMaps or Secrets: name → key → content."""


@dataclass(frozen=True, slots=True)
class Sources:
    """The ConfigMaps and Secrets of one namespace. In messages, their names begin with `prefix`."""

    configs: Files
    secrets: Files
    prefix: str = ""

    def keys(self, source: str, name: str) -> Mapping[str, bytes] | None:
        """Return the content of one ConfigMap or Secret, None if it is missing."""
        return (self.configs if source == CONFIG else self.secrets).get(name)


@dataclass(frozen=True, slots=True)
class Reference:
    """The source of one value.

    `source` is FIELD with the field's path as `name`; RESOURCE with `limits.cpu` as `name`, the divisor as `key` and
    perhaps another `container`; or CONFIG or SECRET with a name and a key.
    """

    source: str
    name: str
    key: str = ""
    optional: bool = False
    container: str = ""


@dataclass(frozen=True, slots=True)
class Import:
    """All keys of a ConfigMap or Secret, in `envFrom` with a prefix."""

    source: str
    name: str
    prefix: str = ""
    optional: bool = False


@dataclass(frozen=True, slots=True)
class Variable:
    """One entry of `env`: a value in which `$(NAME)` is expanded, or a reference."""

    name: str
    value: str = ""
    reference: Reference | None = None


def read_variable(fields: Fields) -> Variable:
    """Parse one entry of `env`."""
    name, value = fields.text("name"), fields.text("value")
    if not name or "=" in name:
        fields.refuse("name", "a variable needs a name without =")
    reference = None
    if "valueFrom" in fields:
        given = fields.child("valueFrom")
        reference = read_field(given)
        for key, source in (("configMapKeyRef", CONFIG), ("secretKeyRef", SECRET)):
            if key in given:
                ref = given.child(key)
                reference = Reference(source, ref.text("name"), ref.text("key"), ref.flag("optional"))
                ref.done()
        given.unsupported({"fileKeyRef": "variables cannot be read from files of a volume here"})
        given.done()
    fields.done()
    return Variable(name, value, reference)


def read_field(fields: Fields) -> Reference | None:
    """Parse a `fieldRef` or `resourceFieldRef`; return None if there is neither."""
    found = None
    if "fieldRef" in fields:
        ref = fields.child("fieldRef")
        found = Reference(FIELD, ref.text("fieldPath"))
        ref.ignore("apiVersion", note=False)
        ref.done()
    if "resourceFieldRef" in fields:
        ref = fields.child("resourceFieldRef")
        divisor = ref.quantity("divisor")
        found = Reference(RESOURCE, ref.text("resource"), divisor, container=ref.text("containerName"))
        ref.done()
    return found


_IMPORTS: Final = (("configMapRef", CONFIG), ("secretRef", SECRET))


def read_imports(fields: Fields) -> Iterator[Import]:
    """Parse one entry of `envFrom`."""
    prefix = fields.text("prefix")
    for key, source in _IMPORTS:
        if key in fields:
            ref = fields.child(key)
            yield Import(source, ref.text("name"), prefix, ref.flag("optional"))
            ref.done()
    fields.done()
