"""Calls of koncli in manifests are read as click reads them."""

import click
import pytest

from koncli.root import root
from konductor_core.check.commands import steps_of, unseen
from konductor_core.values.identity import Kind


def steps(line):
    return list(steps_of(["koncli", *line.split()], "default"))


def as_click_reads(line):
    """Return a call in its plainest spelling, by koncli's own parser."""
    command, words, names, options = root, line.split(), [], {}
    while True:
        context = click.Context(command, **command.context_settings)
        values, words, parameters = command.make_parser(context).parse_args(words)
        for parameter in parameters:
            value = values[parameter.name]
            if isinstance(parameter, click.Option):
                name = max(parameter.opts, key=len)
                texts = value if parameter.multiple else [value]
                options[name] = " ".join(f"{name}={text}" if isinstance(text, str) else name for text in texts)
            elif parameter.name == "command":
                options["--"] = " ".join(["--", *value])
            elif isinstance(value, (str, tuple)):
                names += [value] if isinstance(value, str) else value
        if not isinstance(command, click.Group):
            return " ".join([*names, *options.values()])
        command = command.get_command(context, words.pop(0))
        names.append(command.name)


@pytest.mark.parametrize(
    "line",
    [
        "barrier arrive -ojson b",
        "-nt barrier arrive b",
        "-vv barrier arrive b",
        "bar -vvnt arrive b",
        "barriers arrive -vn t b",
        "-n a barrier --namespace=b arrive b -nc",
        "barrier wait b --timeout 1s --timeout=2s",
        "barrier arrive --wait-for-update b",
        "barrier arrive -- b id",
        "barrier arrive --arrival-id -- b --wait",
        "barrier arrive --arrival-id --help b",
        "-- barrier -- arrive b -nt",
        "barrier create -la=n b",
        "acquire --wait -- mutex/a semaphore/b=2",
        "exec --mutex a --mutex=b ./load -n other --timeout 1s",
        "-- exec --mutex a koncli exec --mutex b -- koncli barrier wait c",
        "once run o koncli barrier arrive b -nt",
        "once run -- o koncli barrier arrive b -nt",
    ],
)
def test_every_spelling_has_the_same_steps(line):
    assert steps(line) == steps(as_click_reads(line)) != []


def test_a_word_after_two_dashes_is_no_option():
    assert steps("barrier arrive -- b -id")[0].arrival == "-id"


def calls():
    """Yield each command that may have steps, with its words before and after an option."""
    for kind in Kind:
        for verb, command in root.get_command(None, kind.key).commands.items():
            yield command, f"{kind.key} {verb}", "x"
    for name, rest in (("acquire", "mutex/x"), ("release", "mutex/x"), ("exec", "--mutex x true")):
        yield root.get_command(None, name), name, rest


def test_no_option_hides_the_object():
    for command, before, after in calls():
        objects = {ref.name for step in steps(f"{before} {after}") for ref in step.objects}
        for option in command.get_params(click.Context(command, help_option_names=[])):
            for name in option.opts if isinstance(option, click.Option) else ():
                line = f"{before} {name} {'' if option.is_flag or option.count else '1'} {after}"
                assert objects <= {ref.name for step in steps(line) for ref in step.objects}, line


@pytest.mark.parametrize("line", ["barrier wait b --help", "--version -v barrier wait b", "barrier wait -n", ""])
def test_a_call_that_only_prints_has_no_steps(line):
    assert steps(line) == []


@pytest.mark.parametrize(
    "line, program",
    [("exec --mutex m ./load -v", "./load -v"), ("once run o ./load", "./load"), ("barrier wait -- b", "")],
)
def test_the_program_that_koncli_runs_may_use_the_library(line, program):
    assert unseen(["koncli", *line.split()]) == program
