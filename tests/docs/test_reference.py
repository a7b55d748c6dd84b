"""docs/cli.md has every command, argument and option, and the examples of all commands work."""

import re
import shutil
from collections import Counter
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
import pytest

from koncli.root import root
from konductor_core.client import Konductor
from tests.docs.blocks import ROOT, blocks
from tools.annotation_reference import annotation_reference
from tools.cli_reference import reference

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.docs.conftest import Runner

RUN_ELSEWHERE = "koncli local run examples/etl-pipeline"
"""Command that `make demo` of the README runs."""

IN_A_CLUSTER = "koncli rerun "
"""Commands that tests/e2e/test_bad_night.py runs."""

SURROUNDINGS = {
    "jobs.yaml": """
apiVersion: batch/v1
kind: Job
metadata: {name: hello}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: hello, image: any, command: [greet]}]
""",
    "bin/greet": "#!/bin/sh\necho hello\n",
    "bin/curl": "#!/bin/sh\necho got $2\n",
    "migrate.sh": "#!/bin/sh\necho migrated $1\n",
    "scheduler": "#!/bin/sh\necho scheduling\n",
    "load.sh": "#!/bin/sh\necho loaded $1\n",
}
"""Files and programs that the examples are about."""


def commands(group: click.Group = root, path: str = "koncli") -> Iterator[tuple[str, click.Command]]:
    """Yield every command that is not a group, with its words."""
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        assert command is not None
        if isinstance(command, click.Group):
            yield from commands(command, f"{path} {name}")
        else:
            yield f"{path} {name}", command


@cache
def example_lines() -> list[str]:
    """Return the examples of all commands, also those that the page shows for only one kind."""
    return [line for _, command in commands() for line in getattr(command, "example", "").splitlines()]


def examples() -> dict[str, list[str]]:
    """Return the examples to run here, by the second word of each."""
    found: dict[str, list[str]] = {}
    for text in example_lines():
        if text != RUN_ELSEWHERE and not text.startswith(IN_A_CLUSTER):
            found.setdefault(text.split()[1], []).append(text)
    return found


def test_the_reference_is_what_the_commands_say() -> None:
    for path, text in {"docs/cli.md": reference(root, "koncli"), "docs/annotations.md": annotation_reference()}.items():
        assert (ROOT / path).read_text(encoding="utf-8") == text, f"{path} is out of date: run make generate"


def test_every_command_is_documented_with_an_example() -> None:
    missing = []
    for path, command in commands():
        example: Any = getattr(command, "example", "")
        section = _section_of(path)
        if not command.help:
            missing.append(f"{path}: a help text")
        if not any(f"\n$ {line}\n" in section for line in example_lines()):
            missing.append(f"{path}: an example on the page")
        if path not in example and f"status {path.split()[1]}" not in example:
            missing.append(f"{path}: an example of itself")
    assert missing == []


def test_every_command_leads_to_its_help_arguments_and_options() -> None:
    assert [f"{path}: {what}" for path, command in commands() for what in _missing_on_the_page(path, command)] == []


def _missing_on_the_page(path: str, command: click.Command) -> Iterator[str]:
    section = _section_of(path)
    if _flat((command.help or "").partition("\f")[0]) not in _flat(section):
        yield "its help text"
    usage = next((line for line in section.splitlines() if "[OPTIONS]" in line), "")
    if not usage:
        yield "its usage"
    rows = _option_rows(_section("koncli")) + _option_rows(section) + _shared_rows_named_in(section)
    for param in command.params:
        if isinstance(param, click.Argument):
            if (param.metavar or param.human_readable_name.upper()).removesuffix("...") not in usage:
                yield f"the argument {param.name}"
        elif isinstance(param, click.Option) and not param.hidden:
            names = [f"`{name}`" for name in (*param.opts, *param.secondary_opts)]
            found = [meaning for label, meaning in rows if all(name in label for name in names)]
            if len(found) != 1 or not found[0].startswith(_flat(param.help or "")):
                yield f"exactly one row with the help of {names}, instead of {found}"


def test_no_option_is_described_twice() -> None:
    assert [row for row, count in Counter(_option_rows(_reference())).items() if count > 1] == []


def test_a_table_has_two_cells_in_each_row() -> None:
    rows = [line for line in _reference().splitlines() if line.startswith("|")]
    assert [row for row in rows if len(re.findall(r"(?<!\\)\|", row)) != 3] == []


def test_the_values_of_a_choice_are_shown() -> None:
    assert "`Strict\\|Backfill`" in _section("koncli semaphore create")
    assert "`bash`" in _section("koncli completion")


def test_every_example_of_the_page_is_one_of_a_command() -> None:
    shown = {command.text for block in blocks("docs/cli.md") for command in block.commands()}
    assert {text for text in shown if "[OPTIONS]" not in text} <= set(example_lines())


def _reference() -> str:
    return (ROOT / "docs/cli.md").read_text(encoding="utf-8")


def _section(heading: str) -> str:
    """Return the text between a heading and the next one; empty if the page has no such heading."""
    found = re.search(rf"^#+ {heading}\n(.*?)(?=^#|\Z)", _reference(), re.MULTILINE | re.DOTALL)
    return found[1] if found else ""


def _section_of(path: str) -> str:
    """Return the section of a command: its own, or the shared one to which its group links, or nothing."""
    if own := _section(path):
        return own
    group, _, verb = path.rpartition(" ")
    if f"[`{path}`](#koncli-kind-{verb})" not in _section(group):
        return ""
    return _section(f"koncli KIND {verb}")


def _option_rows(text: str) -> list[tuple[str, str]]:
    """Return the label and the meaning of each option in the tables of a text."""
    rows = re.findall(r"^\| (`-.*?) \| (.*) \|$", text, re.MULTILINE)
    return [(label, meaning.replace("\\|", "|")) for label, meaning in rows]


def _shared_rows_named_in(section: str) -> list[tuple[str, str]]:
    """Return the rows of the shared options that a section names, each by its name and its number if it has one."""
    line = _flat(section.partition("[Shared options](#shared-options):")[2].partition("\n\n")[0])
    return [
        (label, meaning)
        for name, number in re.findall(r"(`-[\w-]+`)( \(\d\))?", line)
        for label, meaning in _option_rows(_section("Shared options"))
        if name in label and label.endswith(number)
    ]


def _flat(text: str) -> str:
    return " ".join(text.replace("\b", "").split())


def test_the_demo_is_the_example_of_a_local_run() -> None:
    assert RUN_ELSEWHERE.removeprefix("koncli ") in (ROOT / "Makefile").read_text(encoding="utf-8")


@pytest.mark.parametrize("about", examples())
def test_the_examples_of_the_reference_work(pages: Runner, about: str) -> None:
    shell = pages.shell
    for path, text in SURROUNDINGS.items():
        file = Path.cwd() / path
        file.parent.mkdir(exist_ok=True)
        file.write_text(text, encoding="utf-8")
        file.chmod(0o755)
    shell.run("cp examples/etl-pipeline/barriers.yaml .; PATH=$PWD/bin:$PATH; export KONDUCTOR_HOLDER=laptop")
    with Konductor() as k:
        for example in examples()[about]:
            _prepare(k, example)
            command, wanted = _with_an_end(example)
            printed = shell.run(command)
            code = shell.run("echo $?")
            assert code == [str(wanted)], f"$ {example}: exit code {code}, {printed}"
            assert printed or example.startswith(("source", "koncli check")), f"$ {example} printed nothing"


def _prepare(k: Konductor, example: str) -> None:
    """Make what the example is about, as if nothing had happened yet."""
    labels = {"pipeline": "etl-demo"}
    _prepare_locks(k, example, labels)
    _prepare_gates(k, example, labels)
    for name in ("extract-complete", "my-barrier"):
        k.barrier(name).define(expected=1, labels=labels)
        k.barrier(name).reset()
        if " barrier fail " not in example:
            k.barrier(name).arrive("a")
    for name in ("schema-migration", "my-once"):
        once = k.once(name)
        once.define(ttl="1m", labels=labels)
        once.reset()
        if not re.search(r" once (run|begin) ", example):
            run = once.begin(holder="laptop")
            if not re.search(r" once (renew|complete|fail) ", example):
                run.complete("version 7")
    for name in ("workers", "my-waitgroup"):
        group = k.waitgroup(name)
        group.define(labels=labels)
        if "wait workers" not in example:
            group.add("loader-1")
            group.add(count=4)
        else:
            group.reset()
            group.add()
            group.done()
    for name in ("load-concurrency", "my-semaphore", *re.findall(r"--semaphore ([a-z-]+)", example)):
        semaphore = k.semaphore(name)
        semaphore.define(permits=4, labels=labels)
        semaphore.reset()
        for holder in ("laptop", "worker-7") if "koncli acquire" not in example else ():
            semaphore.acquire(holder=holder)


def _prepare_gates(k: Konductor, example: str, labels: dict[str, str]) -> None:
    """Make the gates that the example is about: open where it waits for that."""
    for name in ("ready-to-load", "my-gate"):
        gate = k.gate(name)
        gate.define(labels=labels)
        gate.reset()
        if " gate wait " in example:
            gate.open()


def _prepare_locks(k: Konductor, example: str, labels: dict[str, str]) -> None:
    """Make the leases and locks that the example is about: held where it ends that, else free."""
    named = {"scheduler-leader": k.lease, "schema-migration": k.mutex, "index": k.mutex, "warehouse": k.rwmutex}
    for name, make in {**named, "my-lease": k.lease, "my-mutex": k.mutex, "my-rwmutex": k.rwmutex}.items():
        handle = make(name)
        handle.define(labels=labels)
        handle.reset()
        if re.search(r" (renew|release|force-release|unlock|holders) ", example):
            other = re.search(r" force-release \S+ (\S+)", example)
            handle.take(1, holder=other[1] if other else "laptop")


INTERRUPT = "(until [ -s .output ]; do sleep 0.05; done; kill -INT $(cat .pid))"
"""Interrupts a command as soon as it has printed something; `.output` is the shell's file."""


def _with_an_end(example: str) -> tuple[str, int]:
    """Return the command and its exit code: what goes on until it is interrupted is interrupted."""
    if " | jq " in example and shutil.which("jq") is None:
        return example.partition(" | jq ")[0], 0
    if example.startswith("koncli ui"):
        example, wanted = f"{example} --port=0", 0  # another test may use its port; an interrupted server succeeds
    elif " watch " in example or example.endswith((" -f", " top")):
        wanted = 130
    else:
        return example, 0
    return f"{INTERRUPT} & sh -c 'echo $$ > .pid; exec \"$@\"' sh {example}", wanted
