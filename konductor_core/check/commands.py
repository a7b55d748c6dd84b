"""Calls of koncli in the commands of containers, as steps.

A command `[koncli, barrier, wait, x]` is certain. Calls in a shell script may or may not run.
"""

from __future__ import annotations

import re
import shlex
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from konductor_core.check.koncli_options import FLAGS, LONG_NAMES, OPTIONS_FIRST
from konductor_core.check.steps import PodStep
from konductor_core.errors import InvalidInput
from konductor_core.values.amounts import LEASED, MODE_PERMITS, parse_amount
from konductor_core.values.durations import to_ms
from konductor_core.values.guests import ForeignObjectError
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import split_key
from konductor_core.values.references import amount_doubt, target_doubt

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from konductor_core.check.steps import Verb

__all__ = ["PROGRAM", "steps_of", "unseen"]

PROGRAM: Final = "koncli"
SHELLS: Final = frozenset({"sh", "bash", "dash", "ash", "busybox"})
_CALL: Final = re.compile(rf"(?<![-\w]){PROGRAM}(?![-\w])([^\n;&|()<>]*)")
_COMMAND: Final = re.compile(
    r"(?:^|[;&|(){}\n]|\b(?:do|then|else|if|while|until|exec)\s)\s*(?:\w+=\S*\s+)*([^\s;&|(){}]+)"
)
_HARMLESS: Final = frozenset(
    "sh true false : sleep echo printf date test [ [[ exit cat ls mkdir touch rm seq set cd wait hostname do done then"
    f" else fi if for while until case esac export break {PROGRAM} ".split()
)
"""Programs and words of a shell that use no object of Konductor by themselves."""

_WITHOUT_VERB: Final = frozenset({"exec", "acquire", "release"})
_HOLDING: Final = {f"--{kind.key}": kind.key for kind in LEASED}
"""The options of `koncli exec` that name objects, with their kinds."""
_TAKING: Final = frozenset({"acquire", "lock", "rlock"})
_OWN_STEPS: Final[dict[str, Verb]] = {"release": "release", "unlock": "release", "pause": "pause", "resume": "resume"}
_OPENING: Final = frozenset({"open", "complete", "add"})


def unseen(words: Sequence[str]) -> str:
    """Return the part of a command that may use objects through the library, without a call that is visible here."""
    if not words:
        return "?"  # the entrypoint of the image
    script = _script(words)
    if script is not None:
        rest = _CALL.sub("", _joined(script))
        return "" if all(_base(each) in _HARMLESS for each in _COMMAND.findall(rest)) else rest
    if _base(words[0]) == PROGRAM:
        command = _Arguments(words[1:]).command
        return unseen(command) if command else ""
    return "" if _base(words[0]) in _HARMLESS else " ".join(words)


def steps_of(words: Sequence[str], namespace: str, *, is_unconditional: bool = True) -> Iterator[PodStep]:
    """Yield the steps of one command line."""
    if not words:
        return
    script = _script(words)
    if script is not None:
        for match in _CALL.finditer(_joined(script)):
            yield from _call(_split(match[1]), namespace, is_unconditional=False)
    elif _base(words[0]) == PROGRAM:
        yield from _call(words[1:], namespace, is_unconditional=is_unconditional)


def _base(program: str) -> str:
    return program.strip("\"'").rpartition("/")[2]


def _script(words: Sequence[str]) -> str | None:
    """Return the script of `sh -c SCRIPT`, None for any other command."""
    if _base(words[0]) not in SHELLS:
        return None
    for option, following in zip(words[1:], [*words[2:], ""], strict=False):
        if option.startswith("-") and not option.startswith("--") and option.endswith("c"):
            return following
    return None


def _joined(script: str) -> str:
    """Return a script without comments and continued lines."""
    return re.sub(r"(?m)(^|\s)#.*$", "", script.replace("\\\n", " "))


def _split(text: str) -> list[str]:
    try:
        return shlex.split(text)
    except ValueError:  # a quote that is closed elsewhere
        return text.split()


class _Arguments:
    """The arguments of one call, split as click does: the options, and the `plain` words.

    click itself would refuse a variable as a value, and an option of another release.
    """

    def __init__(self, words: Sequence[str]) -> None:
        self.plain: list[str] = []
        self.options: list[tuple[str, str]] = []
        rest = iter(words)
        for word in rest:
            if word == "--":
                # Before the name of a command, it ends only the options of the group.
                if len(self.plain) > 1 or _WITHOUT_VERB.intersection(self.plain):
                    break
            elif word.startswith("--"):
                name, equals, value = word.partition("=")
                self.options.append((name, value if equals or name in FLAGS else next(rest, "")))
            elif word.startswith("-") and word != "-":
                self._add_short_options(word, rest)
            else:
                self.plain.append(word)
                if len(self.plain) > 1 and self.plain[0] in OPTIONS_FIRST:
                    break
        self.plain += rest

    def _add_short_options(self, word: str, rest: Iterator[str]) -> None:
        """Add `-vvojson` or `-vn etl`: flags, then an option whose value is the rest of the word, or the next word."""
        for end, letter in enumerate(word[1:], start=2):
            name = LONG_NAMES.get(f"-{letter}", f"-{letter}")
            if name not in FLAGS:
                self.options.append((name, word[end:] or next(rest, "")))
                return
            self.options.append((name, ""))

    @property
    def command(self) -> list[str]:
        """The command that `koncli exec` or `koncli once run NAME` runs; empty for other calls."""
        match self.plain:
            case ["exec", *command] | ["once" | "onces", "run", _, *command]:
                return command
        return []

    def get(self, name: str) -> str | None:
        """Return the last value of an option: empty for a flag, and None if the option is not given."""
        return dict(self.options).get(name)

    def timeout_ms(self, otherwise: int | None) -> int | None:
        """Return the timeout, `otherwise` without the option."""
        given = self.get("--timeout")
        try:
            return otherwise if given is None else to_ms(given)
        except InvalidInput:  # a variable
            return None


def _call(given: Sequence[str], namespace: str, *, is_unconditional: bool) -> Iterator[PodStep]:
    """Yield the steps of `koncli` with these arguments; none for a call that names no object."""
    words = _Arguments(given)
    namespace = words.get("--namespace") or namespace
    if not words.plain or words.get("--help") is not None or words.get("--version") is not None:
        return
    first, *rest = words.plain
    try:
        if first == "exec":
            amounts = [f"{_HOLDING[name]}/{value}" for name, value in words.options if name in _HOLDING]
            yield from _slips(amounts, amount_doubt, is_unconditional=is_unconditional)
            acquire = _acquire(amounts, namespace, words, None, is_unconditional=is_unconditional)
            yield from _around(acquire, words.command, namespace, is_unconditional=is_unconditional)
        elif first == "acquire" and rest:
            yield from _slips(rest, amount_doubt, is_unconditional=is_unconditional)
            yield _acquire(rest, namespace, words, _tries_once(words), is_unconditional=is_unconditional)
        elif first == "release" and rest:
            yield PodStep("release", dict.fromkeys(_amounts(rest, namespace), 0), PROGRAM, is_unconditional)
        elif len(rest) >= 2:
            yield from _slips([f"{first}/{rest[1]}"], target_doubt, is_unconditional=is_unconditional)
            ref = ObjectRef(Kind.parse(first), namespace, *split_key(rest[1]))
            yield from _verb(ref, rest[0], rest[2:], words, is_unconditional=is_unconditional)
    except ForeignObjectError as error:
        yield PodStep("refused", {}, "", is_unconditional, reason=f"{error.message}: {error.hint}")
    except InvalidInput:
        return  # not a call for an object, or its name is in a variable


def _slips(
    objects: Sequence[str], warning_of: Callable[[Kind, str], str], *, is_unconditional: bool
) -> Iterator[PodStep]:
    """Yield a step for each key that koncli warns of. Those with a variable are not known here."""
    for text in objects:
        kind, _, entry = text.partition("/")
        with suppress(InvalidInput):
            if "$" not in text and (warning := warning_of(Kind.parse(kind), entry)):
                yield PodStep("warned", {}, "", is_unconditional, reason=warning)


def _tries_once(words: _Arguments) -> int | None:
    return None if words.get("--wait") is not None else 0


def _amounts(texts: Sequence[str], namespace: str) -> dict[ObjectRef, int]:
    found = {}
    for text in texts:
        name, permits = parse_amount(text)
        found[ObjectRef.parse(name, namespace)] = permits
    return found


def _acquire(
    texts: Sequence[str], namespace: str, words: _Arguments, otherwise: int | None, *, is_unconditional: bool
) -> PodStep:
    return PodStep("acquire", _amounts(texts, namespace), PROGRAM, is_unconditional, words.timeout_ms(otherwise))


def _around(acquire: PodStep, command: Sequence[str], namespace: str, *, is_unconditional: bool) -> Iterator[PodStep]:
    """Yield the steps of a command that runs while it holds permits."""
    if acquire.objects:
        yield acquire
    yield from steps_of(command, namespace, is_unconditional=is_unconditional)
    if acquire.objects:
        yield PodStep("release", dict.fromkeys(acquire.objects, 0), PROGRAM, is_unconditional)


def _verb(
    ref: ObjectRef, verb: str, more: Sequence[str], words: _Arguments, *, is_unconditional: bool
) -> Iterator[PodStep]:
    """Yield the steps of `koncli KIND VERB NAME`."""
    name = ref.name
    if verb == "create":
        yield PodStep("define", {ref: 0}, name, is_unconditional)
    elif verb in {"arrive", "done"}:
        own = next(iter(more), "") or words.get("--arrival-id") or words.get("--holder") or words.get("--member") or ""
        arrival = "*" if "$" in own or "`" in own else own  # only the pod knows the value of a variable
        yield PodStep("arrive", {ref: 1}, name, is_unconditional, arrival=arrival, run=words.get("--run") or "")
        if words.get("--wait") is not None:
            yield PodStep("wait", {ref: 0}, name, is_unconditional, words.timeout_ms(None))
    elif verb == "wait":
        yield PodStep("wait", {ref: 0}, name, is_unconditional, words.timeout_ms(None))
    elif verb == "run":
        yield from steps_of(words.command, ref.namespace, is_unconditional=is_unconditional)
        yield PodStep("open", {ref: 0}, name, is_unconditional)
    elif verb in _OPENING:
        yield PodStep("open", {ref: 0}, name, is_unconditional)
    elif verb in _OWN_STEPS:
        is_partial = words.get("--for") or words.get("--slot")  # it neither stops all grants for good, nor ends that
        yield PodStep("delay" if is_partial else _OWN_STEPS[verb], {ref: 0}, name, is_unconditional)
    elif verb in _TAKING and ref.kind in LEASED:
        permits = words.get("--permits") or "1"
        amount = int(permits) if permits.isascii() and permits.isdigit() else 1
        if ref.kind == Kind.RWMUTEX:
            amount = MODE_PERMITS["read" if verb == "rlock" else "write"]
        yield PodStep(
            "acquire",
            {ref: amount},
            name,
            is_unconditional,
            words.timeout_ms(_tries_once(words) if verb == "acquire" else None),
        )
