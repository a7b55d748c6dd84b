"""Parses the references of a manifest to values elsewhere: the pod's fields and resources, ConfigMaps and Secrets.

Variables and the files of volumes use the same references.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

    from koncli.local.fields import Fields

# The sources of values.
CONFIG, SECRET = "ConfigMap", "Secret"
FIELD, RESOURCE = "field", "resource"

Files = Mapping[str, Mapping[str, bytes]]
"""ConfigMaps or Secrets: name → key → content."""


@dataclass(frozen=True, slots=True)
class Sources:
    """The ConfigMaps and Secrets of one namespace."""

    configs: Files
    secrets: Files
    prefix: str = ""
    """What stands before their names in messages: `team-a/`, or nothing if the run has one namespace."""

    def keys(self, source: str, name: str) -> Mapping[str, bytes] | None:
        """Return the content of a ConfigMap or Secret, or None if it is missing. `source` is CONFIG or SECRET."""
        return (self.configs if source == CONFIG else self.secrets).get(name)


@dataclass(frozen=True, slots=True)
class Reference:
    """Says where one value comes from."""

    source: str
    """`FIELD`, `RESOURCE`, `CONFIG` or `SECRET`."""
    name: str
    """The field's path, the resource (such as `limits.cpu`), or the name of the ConfigMap or Secret."""
    key: str = ""
    """The key in a ConfigMap or Secret. For a resource, the divisor."""
    optional: bool = False
    container: str = ""
    """For a resource, the container whose resource is meant. Empty for the container that has the variable."""


@dataclass(frozen=True, slots=True)
class Import:
    """A reference to all keys of a ConfigMap or Secret, in `envFrom` or in a volume."""

    source: str
    name: str
    prefix: str = ""
    """In `envFrom`, what stands before each key in the name of its variable."""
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
        value_from = fields.child("valueFrom")
        reference = read_field(value_from)
        for key, source in (("configMapKeyRef", CONFIG), ("secretKeyRef", SECRET)):
            if key in value_from:
                ref = value_from.child(key)
                reference = Reference(source, ref.text("name"), ref.text("key"), ref.flag("optional"))
                ref.done()
        value_from.unsupported({"fileKeyRef": "variables cannot be read from files of a volume here"})
        value_from.done()
    fields.done()
    return Variable(name, value, reference)


def read_field(fields: Fields) -> Reference | None:
    """Parse a `fieldRef` or `resourceFieldRef`; return None if there is neither."""
    reference = None
    if "fieldRef" in fields:
        ref = fields.child("fieldRef")
        reference = Reference(FIELD, ref.text("fieldPath"))
        ref.ignore("apiVersion", note=False)
        ref.done()
    if "resourceFieldRef" in fields:
        ref = fields.child("resourceFieldRef")
        divisor = ref.quantity("divisor")
        reference = Reference(RESOURCE, ref.text("resource"), divisor, container=ref.text("containerName"))
        ref.done()
    return reference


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
