"""Parses the conditions of `wait-for`. They are those of a gate, and three further forms.

- `job[app=shop,tier=db]:3` and `cronjob/extract` are each a `JobSelector`.
- `job/work=Finished` is a `JobEnd`.
- `rollout.argoproj.io/api={.status.phase}=Healthy` is a `StatusField`.
"""

import re
from typing import Final

from konductor_core.errors import InvalidInput, did_you_mean, quoted
from konductor_core.models.gate import OTHER_NAMES, STATES, Condition
from konductor_core.values.identity import Kind
from konductor_core.values.selectors import owner_selector, selector_name, selector_text

__all__ = [
    "FINISHED",
    "JobEnd",
    "JobSelector",
    "StatusField",
    "ends_in_field_value",
    "ends_in_selector",
    "is_in_redis",
    "parse_condition",
    "split_at_commas",
]

FINISHED: Final = "Finished"
"""The state of a Job that has ended in any way."""

_OURS: Final = frozenset(Kind)
_KIND_KEYS: Final = frozenset(kind.key for kind in Kind)
_SEGMENT: Final = r"[^/\s,=:\[]+"
"""Matches a namespace, a kind or a name."""
_SELECTED_TYPE: Final = rf"(?:{_SEGMENT}/)?{_SEGMENT}"
_START: Final = r"(?:^|(?<=[,\n]))[ \t]*"
"""Matches the start of a condition in a list."""
_SELECTOR: Final = re.compile(rf"({_SELECTED_TYPE})\[([^\]]*)(\]?)(.*)", re.DOTALL)
"""The groups are the kind, the labels, the closing bracket if there is one, and the rest."""
_CRON_JOB: Final = re.compile(rf"(?:({_SEGMENT})/)?(?i:cj|cronjobs?)(?:\.v1)?(?:\.batch)?/([^\s=:]+)([^\s{{]*)")
"""The groups are the namespace, the CronJob's name, and the rest, which is no status field."""
_FIELD: Final = re.compile(r"""([^=]+)=['"]?(\{.*)""", re.DOTALL)
"""The groups are the object, and all from the opening brace on."""
_PATH_AND_VALUE: Final = re.compile(r"""\{(\.status(?:\.[-\w]+)+)\}['"]?(.*)""", re.DOTALL | re.ASCII)
"""The groups are the path between the braces, and the rest."""
_END: Final = re.compile(r"([^=:]+)=([^=:]*)(:.*)?")
"""The groups are the object, the state, and the value with its colon."""
_KUBECTL_FORMS: Final = (
    (r"""([-\w/.]+) +(?:-l|--selector)[ =]?['"]?([^\s'"]+)['"]?""", r"\1[\2]", ", with all labels in the brackets"),
    (r"([^\s=]+)(?:=| +--for[ =])(?:(?:jsonpath|condition)=)+(\S+)", r"\1=\2", ""),
    (r"(\w+) +(\w[-\w.]*)", r"\1/\2", ""),
)
"""For each way to write a condition for kubectl: its pattern, the right form, and a remark on that form."""


class _Parsed(Condition):
    """The base of the further forms. Its constructor checks nothing, because `parse_condition` has done that."""

    __slots__ = ()

    def __post_init__(self) -> None:
        pass


class JobSelector(_Parsed):
    """Requires a state of all Jobs that match the selector in `name`. `value` is the least number of such Jobs."""

    __slots__ = ()

    def __str__(self) -> str:
        text = selector_text(self.name)
        return f"{self.namespace}/{text}" if self.namespace else text


class JobEnd(_Parsed):
    """Requires that one Job has ended, whether it has succeeded or failed."""

    __slots__ = ()


class StatusField(_Parsed):
    """Requires a value of a field in an object's status. `state` has both, as in `{.status.phase}=Healthy`."""

    __slots__ = ()

    @property
    def path_and_value(self) -> tuple[str, str]:
        """The two parts of the state, such as `.status.phase` and `Healthy`."""
        path, _, value = self.wanted.partition("=")
        return path[1:-1], value


def is_in_redis(condition: Condition) -> bool:
    """Return whether a condition names an object of one of Konductor's kinds."""
    return condition.type in _OURS


def split_at_commas(text: str) -> list[str]:
    """Split a list of conditions at the commas outside of selectors. Line breaks in a selector become spaces."""
    parts = [""]
    # With a group in its pattern, `re.split` puts each selector between the texts around it.
    pieces = re.split(rf"({_START}{_SELECTED_TYPE}\[[^\]]*\])", text)
    for position, piece in enumerate(pieces):
        is_selector = position % 2 == 1
        if is_selector:
            parts[-1] += piece.replace("\n", " ")
        else:
            first, *others = piece.split(",")
            parts[-1] += first
            parts += others
    return parts


def ends_in_selector(text: str) -> bool:
    """Return whether `text`, the beginning of a list of conditions, stops between the brackets of a selector."""
    return re.search(rf"{_START}{_SELECTED_TYPE}\[[^\]]*\Z", text) is not None


def ends_in_field_value(text: str) -> bool:
    """Return whether `text`, the beginning of a list of conditions, stops in the value of a status field."""
    return re.search(rf"""{_START}{_SEGMENT}/{_SEGMENT}=['"]?\{{[^,\n]*\}}['"]?=[^,\n]*\Z""", text) is not None


def parse_condition(words: str) -> Condition:
    """Parse one condition of `wait-for`. Raises `InvalidInput`."""
    if selector := _SELECTOR.fullmatch(words):
        return _parse_selector(words, *selector.groups())
    cron_job = _CRON_JOB.fullmatch(words)
    if cron_job and (cron_job[1] or "").lower() not in _KIND_KEYS:  # in `mutex/cj/eu`, `cj` is a name and `eu` a key
        return _parse_cron_job(words, *cron_job.groups())
    field = _FIELD.fullmatch(words)
    end = _END.fullmatch(words)
    if " " in words and not field:
        _refuse_kubectl_form(words)
        raise InvalidInput(f"{quoted(words)} has a space: put commas between conditions")
    try:
        return Condition.parse(words)  # tried before the other forms, because a key may have any characters
    except InvalidInput:
        if field:
            return _parse_field(words, Condition.parse(field[1]), field[2])
        _refuse_kubectl_form(words)
        if "/[" in words:
            raise InvalidInput(f"{quoted(words)} has a slash before its selector: write job[LABEL=VALUE]") from None

        # What remains is a Job with a state that a gate does not know. For anything else, the gate's error stands.
        if end is None:
            raise
        target, state, value = end.groups()
        named = Condition.parse(target)
        if named.type != "Job":
            raise
        if did_you_mean(state, [*STATES["Job"], *OTHER_NAMES["Job"]], 0.75):
            raise  # that error corrects the state's spelling, or is about the value
    return _parse_end(words, named, state, value)


def _parse_end(words: str, named: Condition, state: str, value: str | None) -> JobEnd:
    """Parse a condition on a Job whose state is none of those that a gate knows."""
    if not did_you_mean(state, [FINISHED], 0.75):
        raise InvalidInput(
            f"condition {quoted(words)} wants an unknown state: write {named} for its success, {named}={FINISHED} for "
            "any end, =Failed or =Running"
        )
    if state != FINISHED:
        raise InvalidInput(f"condition {quoted(words)} wants an unknown state: did you mean {FINISHED}?")
    if value:
        raise InvalidInput(f"condition {quoted(words)} has a value and the state {FINISHED}: leave one of them out")
    return JobEnd("Job", named.name, named.namespace, FINISHED)


def _refuse_kubectl_form(words: str) -> None:
    """Raise `InvalidInput` with the right form if a condition is written like the arguments of `kubectl wait`."""
    for pattern, form, remark in _KUBECTL_FORMS:
        if match := re.fullmatch(pattern, words):
            meant = match.expand(form)
            parse_condition(meant)  # if that form is refused too, its error is the more useful one
            raise InvalidInput(f"condition {quoted(words)} is written as for kubectl: write {meant}{remark}")


def _parse_selector(words: str, kind: str, labels: str, bracket: str, rest: str) -> JobSelector:
    """Parse a condition with a selector. `words` is all of it; the other arguments are the groups of `_SELECTOR`."""
    what = f"condition {quoted(words)}"
    named = Condition.parse(f"{kind}/any")
    if named.type != "Job":
        raise InvalidInput(f"{what} selects by labels, which only Jobs allow: name one {named.type}")
    if not bracket:
        raise InvalidInput(f"{what} lacks its closing bracket: write job[LABEL=VALUE,…]")
    state, minimum = _state_and_minimum(words, rest)
    try:
        name = selector_name(labels)
    except InvalidInput as error:
        raise InvalidInput(f"{what}: {error.message}") from None
    return JobSelector("Job", name, named.namespace, state, minimum)


def _parse_cron_job(words: str, namespace: str | None, name: str, rest: str) -> JobSelector:
    """Parse a selector by owner. `words` is all of it; the other arguments are the groups of `_CRON_JOB`."""
    try:
        Condition("Job", name, namespace)  # checks both names
    except InvalidInput as error:
        raise InvalidInput(f"condition {quoted(words)}: {error.message}") from None
    return JobSelector("Job", owner_selector(name), namespace, *_state_and_minimum(words, rest))


def _state_and_minimum(words: str, rest: str) -> tuple[str | None, int | None]:
    """Parse `rest`, the text after the selector of the condition `words`."""
    ending = re.fullmatch(rf"(?:=(Complete|{FINISHED}))?(?::(0*[1-9][0-9]{{0,8}}))?", rest)
    if ending is None:
        raise InvalidInput(
            f"condition {quoted(words)} cannot have {quoted(rest)} after its selector: write nothing, ={FINISHED}, the "
            f"least number of Jobs as in :3, or both as in ={FINISHED}:3; other states need a name, as in "
            "job/NAME=Failed"
        )
    state, minimum = ending.groups()
    return state, int(minimum) if minimum else None


def _parse_field(words: str, named: Condition, field: str) -> StatusField:
    """Parse a condition on a status field. `named` has its object, and `field` the text from the opening brace on."""
    what = f"condition {quoted(words)}"
    # The status of a Service has nothing but lists.
    if named.type in {"Job", "Service"} or is_in_redis(named):
        raise InvalidInput(
            f"{what} reads a status field, which a {named.type} does not allow: name a state instead, as in "
            f"{named}={named.wanted}"
        )
    if named.namespace:
        raise InvalidInput(f"{what} reads a status field, which needs the pod's own namespace: leave out the namespace")
    match = _PATH_AND_VALUE.fullmatch(field)
    if match is None:
        raise InvalidInput(
            f"{what} has no plain path below .status: write names with dots between them, as in {{.status.phase}}=Ready"
        )
    path, after_path = match.groups()
    if after_path and not re.match("=(?!=)", after_path):
        raise InvalidInput(f"{what} has {quoted(after_path)} after its path: only one = and a value can follow")
    value = after_path.removeprefix("=").strip("'\"")  # kubectl also drops the quotes
    if not re.fullmatch(r"[^\s,]+", value):
        raise InvalidInput(
            f"{what} needs a value without spaces and commas, which would end it: write one after =, or wait for "
            "another field or a status condition"
        )
    return StatusField(named.type, named.name, None, f"{{{path}}}={value}")
