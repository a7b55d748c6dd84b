"""Replaces the variables in annotations: `$(label:customer)`, `$(annotation:branch)`, `$(scheduled-6h:%Y-%m-%d)`.

The webhook replaces them when it admits a pod, so the controller and the pod's containers find plain values. A value
must not change the structure of its annotation: `a,b` in a key stays one key. So values are escaped or refused.

A *key* picks one of an object's independent copies. It follows the name: `table/$(label:customer)`.
"""

import re
from dataclasses import dataclass, field
from datetime import timedelta
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, quoted
from konductor_core.models.wait_conditions import ends_in_field_value, ends_in_selector
from konductor_core.pods.added_metadata import is_added
from konductor_core.pods.annotation_values import AnnotationValues
from konductor_core.pods.annotations import ACQUIRES, ARRIVES, WAITS, Annotation
from konductor_core.values.durations import to_ms
from konductor_core.values.kube_objects import JOB_INDEX
from konductor_core.values.names import join_key

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from konductor_core.values.shapes import Json

__all__ = ["TemplateVariables", "Variables", "missing_values", "need_schedule"]

_VARIABLE: Final = re.compile(r"\$\(([^()]*)(\)?)")
"""Matches the content of a variable, and its closing parenthesis if it has one."""
_SCHEDULED: Final = re.compile(r"scheduled(?:([-+])([^:]*))?:(.*)", re.DOTALL)
"""Matches the content of `$(scheduled…)`: the sign of the shift, the shift, and the time format."""
_FORMAT: Final = re.compile(r"(?:[^%]|%[YmdHMSjGVuy])+")
_FORMAT_PART: Final = re.compile(r"%(.)|([^%]+)")
"""Matches the letter of a directive in a time format, or the text between two directives."""
_BEFORE_KEY: Final = re.compile(r"[^/:=]*/(?:[^:]*/)?[^:=]*")
"""The part of an entry that a variable may follow: a name, a slash, and perhaps a part of the key."""

_TEXTS: Final = (Annotation.RUN, Annotation.ARRIVAL_ID)
"""The annotations that may have variables anywhere."""

_LISTS: Final = frozenset((*WAITS.values(), *ACQUIRES.values(), *ARRIVES.values(), Annotation.HOLD_UNTIL))
"""The annotations that name objects, with variables in their keys."""
_REPLACED: Final = (*_TEXTS, *_LISTS, Annotation.WAIT_FOR)
"""All annotations that may have variables."""
_WITH_AMOUNTS: Final = (Annotation.ACQUIRE_SEMAPHORE, Annotation.ACQUIRE_RWMUTEX)
"""The annotations in whose entries `=` may begin a number of permits or a mode, as in `db=2`."""


def need_schedule(annotations: Mapping[str, object]) -> bool:
    """Return whether the annotations of a pod have the variable `$(scheduled…)`."""
    return any("$(scheduled" in str(annotations.get(name)) for name in _REPLACED)


def missing_values(labels: Json, annotations: Json, kind: str, parent_spec: Json) -> list[str]:
    """Return the labels and annotations that a template's variables name and its pods lack, as in `label version`.

    The webhook would refuse such pods. `kind` is the workload's kind, and `parent_spec` the spec that has the template.
    """
    sources = {"label": labels, "annotation": annotations}
    missing = set()
    for annotation in _REPLACED:
        for variable in _VARIABLE.finditer(str(annotations.get(annotation, ""))):
            source, _, name = variable[1].partition(":")
            if source in sources and not sources[source].get(name) and not is_added(source, name, kind, parent_spec):
                missing.add(f"{source} {name}")
    return sorted(missing)


@dataclass(frozen=True, slots=True)
class Variables:
    """The values that the variables of one pod can have."""

    labels: Mapping[str, str]
    annotations: Mapping[str, str]
    scheduled: datetime | str
    """The time for which the pod's Job was scheduled, or a text on why there is none."""

    def replaced(self) -> dict[str, str]:
        """Return the annotations with values in place of variables. Raises `InvalidInput`."""
        values = AnnotationValues(self.annotations)
        if not values.flag(Annotation.INJECT, default=True):
            return dict(self.annotations)
        present = [name for name in _REPLACED if name in values]
        return {**self.annotations, **{str(name): self._replace(name, values[name]) for name in present}}

    def value_of(self, annotation: Annotation) -> str:
        """Return one of the pod's annotations with values in place of variables. Raises `InvalidInput`."""
        return self._replace(annotation, AnnotationValues(self.annotations)[annotation])

    def run_parts(self) -> list[str | tuple[timedelta, str]]:
        """Return the pod's run for any scheduled time, in parts. Raises `InvalidInput`.

        A part is a text, or stands for one number of the time: the shift of its variable, and its directive's letter.
        """
        text = AnnotationValues(self.annotations)[Annotation.RUN].strip()
        parts: list[str | tuple[timedelta, str]] = []
        position = 0
        for variable in _VARIABLE.finditer(text):
            parts.append(text[position : variable.start()])
            position = variable.end()
            content, closing_parenthesis = variable.groups()
            scheduled = _SCHEDULED.fullmatch(content)
            if scheduled and closing_parenthesis:
                sign, shift, form = scheduled.groups()
                shift_by = _checked_shift(sign, shift, form)
                parts += [(shift_by, letter) if letter else literal for letter, literal in _FORMAT_PART.findall(form)]
            else:
                parts.append(self._value(variable))
        return [*parts, text[position:]]

    def _replace(self, annotation: Annotation, text: str) -> str:
        """Return the text of one annotation with values in place of variables."""

        def value(match: re.Match[str]) -> str:
            """Return what takes the place of one variable."""
            try:
                if annotation in _TEXTS:
                    return self._value(match)
                if annotation is Annotation.WAIT_FOR:
                    return self._value_in_condition(match)
                _check_place(match, annotation)
                return _escaped_for_key(self._value(match))
            except InvalidInput as error:
                raise InvalidInput(f"annotation {annotation}: {quoted(match[0])} {error.message}") from None

        def equals_sign(match: re.Match[str]) -> str:
            """Return an `=` before a variable: escaped if it is part of a key, and else as it is."""
            before = _VARIABLE.sub("x", match.string[: match.end()])
            is_no_key = ends_in_selector(before) or ends_in_field_value(before)
            return "=" if annotation is Annotation.WAIT_FOR and is_no_key else "%3D"

        if annotation not in _TEXTS:
            # In `table/day=$(label:day)`, the `=` belongs to the key, and is escaped. For a semaphore or an RWMutex,
            # `=` may also begin an amount, so there it is escaped only before `$(scheduled…)`.
            begin = "$(scheduled" if annotation in _WITH_AMOUNTS else "$("
            text = re.sub(f"=(?={re.escape(begin)})", equals_sign, text)
        return _VARIABLE.sub(value, text.strip())

    def _value_in_condition(self, variable: re.Match[str]) -> str:
        """Return the value of a variable in `wait-for`, in a form that cannot end its condition or add another."""
        value = self._value_in_name(variable)
        before = _VARIABLE.sub("x", variable.string[: variable.start()])
        if ends_in_selector(before) and not re.fullmatch(r"[-\w.]+", value, re.ASCII):
            raise InvalidInput(f"has the value {quoted(value)}, which no label can have: use another variable")
        if not ends_in_field_value(before):
            return _escaped_for_key(value)
        if re.search(r"""[\s,'"]""", value):
            raise InvalidInput(f"has the value {quoted(value)}: a status field's takes no spaces, commas or quotes")
        return value

    def _value_in_name(self, variable: re.Match[str]) -> str:
        """Return the value of a variable that may stand in the name of an object. A subclass overrides this."""
        return self._value(variable)

    def _value(self, variable: re.Match[str]) -> str:
        """Return the value of a variable. Errors continue a sentence that begins with the variable."""
        content, closing_parenthesis = variable.groups()
        source, _, name = content.partition(":")
        if closing_parenthesis and name and source in {"label", "annotation"}:
            return self._text(source, name)
        scheduled = _SCHEDULED.fullmatch(content)
        if closing_parenthesis and scheduled:
            return self._moment(*scheduled.groups())
        raise InvalidInput("is unknown: use $(label:NAME), $(annotation:NAME) or $(scheduled:%Y-%m-%d)")

    def _text(self, source: str, name: str) -> str:
        """Return the value of the pod's label or annotation `name`. `source` says which of the two."""
        value = (self.labels if source == "label" else self.annotations).get(name)
        if not isinstance(value, str) or not value.strip():
            remedy = "its Job completionMode: Indexed" if name == JOB_INDEX else f"the pod the {source} {name}"
            raise InvalidInput(f"has no value: give {remedy}")
        if "$(" in value:
            raise InvalidInput(f"has the value {quoted(value)}, which is a variable itself: use that one")
        return value.strip()

    def _moment(self, sign: str | None, shift: str | None, form: str) -> str:
        """Return the scheduled time, shifted by the duration `shift`, in the time format `form`."""
        shift_by = _checked_shift(sign, shift, form)
        if isinstance(self.scheduled, str):
            raise InvalidInput(f"has no value: {self.scheduled}")
        try:
            return (self.scheduled + shift_by).strftime(form)  # shifts the local time, whatever the zone does
        except OverflowError:
            raise InvalidInput("is outside the years 1 to 9999: correct the Job's scheduled time") from None


def _checked_shift(sign: str | None, shift: str | None, form: str) -> timedelta:
    """Return the shift of a variable `$(scheduled…)`. Raises `InvalidInput`, also for a wrong time format `form`."""
    shift_ms = to_ms(shift or "", what="shift") if sign else 0
    if "%" not in form or not _FORMAT.fullmatch(form):
        raise InvalidInput("has no valid time format: use %Y %m %d %H %M %S %j %y, or %G %V %u for weeks")
    return timedelta(milliseconds=-shift_ms if sign == "-" else shift_ms)


def _escaped_for_key(value: str) -> str:
    """Return a value as it is written in a key, so that none of its characters ends the key."""
    return join_key("", value).removeprefix("/")


def _check_place(variable: re.Match[str], annotation: Annotation) -> None:
    """Raise `InvalidInput` unless a variable stands in the key of a list's entry, and not in a name or an amount."""
    before = _VARIABLE.sub("", variable.string[: variable.start()])
    entry = re.split("[,\n]", before)[-1]  # the part of the variable's own entry that precedes it
    without_kind = entry.partition("/")[2] if annotation is Annotation.HOLD_UNTIL else entry
    if not _BEFORE_KEY.fullmatch(without_kind):
        escapes = ", and in a key write = as %3D and : as %3A" if "/" in entry else ""
        raise InvalidInput(f"is not in a key: write it like name/{variable[0]}{escapes}")


@dataclass(frozen=True)
class TemplateVariables(Variables):
    """The variables of a pod template, for checking its annotations before any pod exists.

    Only pods have the real values. So each variable gets a placeholder as its value, and `restored` puts the variables
    back into error messages.
    """

    _variables: dict[str, str] = field(default_factory=dict)
    """Placeholder → the variable that it stands for."""

    def restored(self, message: str) -> str:
        """Return a message about the annotations with the variables in place of their placeholders."""
        for placeholder, variable in self._variables.items():
            message = message.replace(placeholder, variable)
        return message

    def _value(self, variable: re.Match[str]) -> str:
        super()._value(variable)  # only to raise for a malformed variable
        placeholder = f"_variable{len(self._variables)}_"
        self._variables[placeholder] = variable[0]
        return placeholder

    def _value_in_name(self, variable: re.Match[str]) -> str:
        placeholder = self._value(variable).replace("_", "0x")  # a name has no underscores
        self._variables[placeholder] = variable[0]
        return placeholder

    def _text(self, source: str, name: str) -> str:  # noqa: ARG002 - `missing_values` looks the name up
        return name
