"""Finds the calls of koncli in the command of a container, and turns them into steps.

A *step* is one thing that a pod does with an object. The command `[koncli, barrier, wait, x]` is the step "wait for
barrier/x", and is *unconditional*: it is sure to run. A shell script is not parsed, but searched for the word `koncli`,
so its calls may or may not run.
"""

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

__all__ = ["PROGRAM", "reset_by", "steps_of", "unseen"]

PROGRAM: Final = "koncli"
SHELLS: Final = frozenset({"sh", "bash", "dash", "ash", "busybox"})
_KONCLI_CALL: Final = re.compile(rf"(?<![-\w]){PROGRAM}(?![-\w])([^\n;&|()<>]*)")
"""Matches `koncli`, and captures its arguments up to the end of the shell command."""
_PROGRAM_IN_SCRIPT: Final = re.compile(
    r"(?:^|[;&|(){}\n]|\b(?:do|then|else|if|while|until|exec)\s)\s*(?:\w+=\S*\s+)*([^\s;&|(){}]+)"
)
"""Captures the first word of each command in a script, after any assignments such as `A=1`."""
_HARMLESS: Final = frozenset(
    "sh true false : sleep echo printf date test [ [[ exit cat ls mkdir touch rm seq set cd wait hostname do done then"
    f" else fi if for while until case esac export break {PROGRAM} ".split()
)
"""Programs and words of a shell that use no object of Konductor by themselves."""

_WITHOUT_VERB: Final = frozenset({"exec", "acquire", "release"})
"""The commands that do not have the form `koncli KIND VERB`."""
_LOCK_OPTIONS: Final = {f"--{kind.key}": kind.key for kind in LEASED}
"""The options of `koncli exec` that name objects, with their kinds."""
_ACQUIRING_VERBS: Final = frozenset({"acquire", "lock", "rlock"})
_STEP_OF_VERB: Final[dict[str, Verb]] = {
    "release": "release",
    "unlock": "release",
    "pause": "pause",
    "resume": "resume",
}
_OPENING_VERBS: Final = frozenset({"open", "complete", "add"})


def unseen(words: Sequence[str]) -> str:
    """Return the part of a command that may use objects through the library, without a call that is visible here.

    Return "" if there is none, as for `sleep 5`, and "?" if the command itself is unknown.
    """
    if not words:
        return "?"  # the entrypoint of the image
    script = _script(words)
    if script is not None:
        rest = _KONCLI_CALL.sub("", _plain_script(script))
        return "" if all(_program_name(program) in _HARMLESS for program in _PROGRAM_IN_SCRIPT.findall(rest)) else rest
    if _program_name(words[0]) == PROGRAM:
        command = _Arguments(words[1:]).command
        return unseen(command) if command else ""
    return "" if _program_name(words[0]) in _HARMLESS else " ".join(words)


def steps_of(words: Sequence[str], namespace: str, *, is_unconditional: bool = True) -> Iterator[PodStep]:
    """Yield the steps of one command line."""
    for call, is_in_script in _calls(words):
        yield from _steps_of_call(call, namespace, is_unconditional=is_unconditional and not is_in_script)


def reset_by(words: Sequence[str], namespace: str) -> Iterator[ObjectRef]:
    """Yield the objects that a command line may start over, with `koncli barrier reset` or `koncli waitgroup add`."""
    for call, _ in _calls(words):
        match _Arguments(call).plain:
            case [kind, "reset" | "add", name, *_]:
                with suppress(InvalidInput):
                    yield ObjectRef(Kind.parse(kind), namespace, name.partition("/")[0])


def _calls(words: Sequence[str]) -> Iterator[tuple[Sequence[str], bool]]:
    """Yield the arguments of each call of koncli in a command line, and whether the call is part of a script."""
    if not words:
        return
    script = _script(words)
    if script is not None:
        for match in _KONCLI_CALL.finditer(_plain_script(script)):
            yield _split(match[1]), True
    elif _program_name(words[0]) == PROGRAM:
        yield words[1:], False


def _program_name(program: str) -> str:
    return program.strip("\"'").rpartition("/")[2]


def _script(words: Sequence[str]) -> str | None:
    """Return the script of `sh -c SCRIPT`, None for any other command."""
    if _program_name(words[0]) not in SHELLS:
        return None
    for option, following in zip(words[1:], [*words[2:], ""], strict=False):
        if option.startswith("-") and not option.startswith("--") and option.endswith("c"):  # also `-ec`
            return following
    return None


def _plain_script(script: str) -> str:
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
        """The words that are neither options nor their values."""
        self.options: list[tuple[str, str]] = []
        rest = iter(words)
        for word in rest:
            if word == "--":
                # After a whole command, as in `koncli exec --`, the rest is plain. In `koncli -- exec`, it is not.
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


def _steps_of_call(given: Sequence[str], namespace: str, *, is_unconditional: bool) -> Iterator[PodStep]:
    """Yield the steps of `koncli` with these arguments; none for a call that names no object."""
    arguments = _Arguments(given)
    namespace = arguments.get("--namespace") or namespace
    if not arguments.plain or arguments.get("--help") is not None or arguments.get("--version") is not None:
        return
    first, *rest = arguments.plain
    try:
        if first == "exec":
            amounts = [f"{_LOCK_OPTIONS[name]}/{value}" for name, value in arguments.options if name in _LOCK_OPTIONS]
            yield from _warned_steps(amounts, amount_doubt, is_unconditional=is_unconditional)
            acquire = _acquire(amounts, namespace, arguments, None, is_unconditional=is_unconditional)
            yield from _steps_of_exec(acquire, arguments.command, namespace, is_unconditional=is_unconditional)
        elif first == "acquire" and rest:
            yield from _warned_steps(rest, amount_doubt, is_unconditional=is_unconditional)
            yield _acquire(
                rest, namespace, arguments, _default_acquire_timeout_ms(arguments), is_unconditional=is_unconditional
            )
        elif first == "release" and rest:
            yield PodStep("release", dict.fromkeys(_amounts(rest, namespace), 0), PROGRAM, is_unconditional)
        elif len(rest) >= 2:
            yield from _warned_steps([f"{first}/{rest[1]}"], target_doubt, is_unconditional=is_unconditional)
            ref = ObjectRef(Kind.parse(first), namespace, *split_key(rest[1]))
            yield from _steps_of_verb(ref, rest[0], rest[2:], arguments, is_unconditional=is_unconditional)
    except ForeignObjectError as error:
        yield PodStep("refused", {}, "", is_unconditional, reason=f"{error.message}: {error.hint}")
    except InvalidInput:
        return  # not a call for an object, or its name is in a variable


def _warned_steps(
    objects: Sequence[str], warning_of: Callable[[Kind, str], str], *, is_unconditional: bool
) -> Iterator[PodStep]:
    """Yield a `warned` step for each object whose key koncli warns of. A key with a variable is not known here."""
    for text in objects:
        kind, _, entry = text.partition("/")
        with suppress(InvalidInput):
            warning = "" if "$" in text else warning_of(Kind.parse(kind), entry)
            if warning:
                yield PodStep("warned", {}, "", is_unconditional, reason=warning)


def _default_acquire_timeout_ms(arguments: _Arguments) -> int | None:
    """Return the timeout of `acquire` without `--timeout`: none with `--wait`, else 0, because it tries only once."""
    return None if arguments.get("--wait") is not None else 0


def _amounts(texts: Sequence[str], namespace: str) -> dict[ObjectRef, int]:
    """Return the objects and permits of texts such as `semaphore/db=2`."""
    amounts = {}
    for text in texts:
        name, permits = parse_amount(text)
        amounts[ObjectRef.parse(name, namespace)] = permits
    return amounts


def _acquire(
    texts: Sequence[str],
    namespace: str,
    arguments: _Arguments,
    default_timeout_ms: int | None,
    *,
    is_unconditional: bool,
) -> PodStep:
    """Return the step that acquires objects such as `semaphore/db=2` at once, with the call's timeout."""
    return PodStep(
        "acquire", _amounts(texts, namespace), PROGRAM, is_unconditional, arguments.timeout_ms(default_timeout_ms)
    )


def _steps_of_exec(
    acquire: PodStep, command: Sequence[str], namespace: str, *, is_unconditional: bool
) -> Iterator[PodStep]:
    """Yield the steps of a command that runs while it holds permits."""
    if acquire.objects:
        yield acquire
    yield from steps_of(command, namespace, is_unconditional=is_unconditional)
    if acquire.objects:
        yield PodStep("release", dict.fromkeys(acquire.objects, 0), PROGRAM, is_unconditional)


def _steps_of_verb(
    ref: ObjectRef, verb: str, after_name: Sequence[str], arguments: _Arguments, *, is_unconditional: bool
) -> Iterator[PodStep]:
    """Yield the steps of `koncli KIND VERB NAME`."""
    name = ref.name
    if verb == "create":
        yield PodStep("define", {ref: 0}, name, is_unconditional)
    elif verb in {"arrive", "done"}:
        given_id = (
            next(iter(after_name), "")
            or arguments.get("--arrival-id")
            or arguments.get("--holder")
            or arguments.get("--member")
            or ""
        )
        arrival = "*" if "$" in given_id or "`" in given_id else given_id  # only the pod knows the value of a variable
        yield PodStep("arrive", {ref: 1}, name, is_unconditional, arrival=arrival, run=arguments.get("--run") or "")
        if arguments.get("--wait") is not None:
            yield PodStep("wait", {ref: 0}, name, is_unconditional, arguments.timeout_ms(None))
    elif verb == "wait":
        yield PodStep("wait", {ref: 0}, name, is_unconditional, arguments.timeout_ms(None))
    elif verb == "run":
        yield from steps_of(arguments.command, ref.namespace, is_unconditional=is_unconditional)
        yield PodStep("open", {ref: 0}, name, is_unconditional)
    elif verb in _OPENING_VERBS:
        yield PodStep("open", {ref: 0}, name, is_unconditional)
    elif verb in _STEP_OF_VERB:
        # A call for a limited time or for one slot neither stops all grants for good, nor ends a pause that does.
        # So it becomes a `delay`, which the search for pauses that are never resumed ignores.
        is_partial = arguments.get("--for") or arguments.get("--slot")
        yield PodStep("delay" if is_partial else _STEP_OF_VERB[verb], {ref: 0}, name, is_unconditional)
    elif verb in _ACQUIRING_VERBS and ref.kind in LEASED:
        permits = arguments.get("--permits") or "1"
        amount = int(permits) if permits.isascii() and permits.isdigit() else 1
        if ref.kind == Kind.RWMUTEX:
            amount = MODE_PERMITS["read" if verb == "rlock" else "write"]
        default_timeout_ms = _default_acquire_timeout_ms(arguments) if verb == "acquire" else None
        yield PodStep("acquire", {ref: amount}, name, is_unconditional, arguments.timeout_ms(default_timeout_ms))
