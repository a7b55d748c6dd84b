"""The kubectl commands of the manual and of the chart's notes work with the user's default options (kuberc).

Those may make `delete` ask, give `get` an output format, and make `apply` server-side. A command that a person types
and reads is left to those preferences.
"""

import re

import pytest

from tests.docs.blocks import PAGES, ROOT, blocks

_CALL = re.compile(r"kubectl (?:-n \S+ )?(\w+)((?:'[^']*'|\"[^\"]*\"|[^\n|;&)>'\"])*)")
"""Captures kubectl's command and its arguments."""
_BODY = re.compile(r"(?s)\b(?:for|while|until)\b.*?\bdone\b|\w+\(\) \{.*?\n\}")
"""Matches a loop or the definition of a function."""


def mistakes(script):
    """Yield each call in a script that depends on the preferences, with the option that it lacks."""
    script = script.replace("\\\n", " ")
    bodies = [range(*body.span()) for body in _BODY.finditer(script)]
    for call in _CALL.finditer(script):
        command, arguments = call.groups()
        before, after = script[: call.start()].rstrip(), script[call.end() :]
        is_in_body = any(call.start() in body for body in bodies)
        is_output_read = before.endswith("$(") or after.startswith(("|", ">"))
        is_input_taken = before.endswith(("|", "xargs", "xargs -r"))
        needed = {
            # kubectl refuses --raw with any output format.
            "--output= ": "--raw" in arguments,
            "-o ": command == "get" and "--raw" not in arguments and (is_in_body or is_output_read),
            # The question would go unseen, or take its answer from the pipe.
            "--interactive=false": command == "delete" and (is_in_body or is_output_read or is_input_taken),
            # A server-side apply conflicts with later changes: those by Helm, and those that a backup is to undo.
            "--server-side": command == "apply" and ("-k " in arguments or "objects.yaml" in arguments),
        }
        for option, is_needed in needed.items():
            if is_needed and option not in f"{arguments} ":
                yield f"{call[0].strip()}: add {option.strip()}"


@pytest.mark.parametrize(
    "script, option",
    [
        ("kubectl get pods\nkubectl delete job a\nsed s/a/b/ a.yaml | kubectl apply -f -", None),
        ('kubectl delete pod "$(koncli lease holders a | cut -d/ -f1)"', None),
        ("kubectl get pods -o 'jsonpath={.a}' | base64 -d", None),
        ("kubectl get pods | wc -l", "-o"),
        ("kubectl -n a get pods > pods.txt", "-o"),
        ("pods=$(kubectl get pods)", "-o"),
        ("names() {\n  kubectl get pods\n}", "-o"),
        ("kubectl get --raw /metrics \\\n  | grep a", "--output="),
        ('names | while read -r pod; do\n  kubectl -n "$NS" delete pod "$pod"\ndone', "--interactive=false"),
        ("cat a.yaml |\n  kubectl delete -f -", "--interactive=false"),
        ("names | xargs kubectl delete", "--interactive=false"),
        ("kubectl apply -k deploy/", "--server-side"),
    ],
)
def test_a_mistake_is_recognised(script, option):
    assert [mistake.rpartition("add ")[2] for mistake in mistakes(script)] == ([option] if option else [])


@pytest.mark.parametrize("page", PAGES)
def test_no_command_of_a_page_depends_on_the_preferences(page):
    scripts = [block.text for block in blocks(page) if block.language in {"sh", "bash"}]
    scripts += [command.text for block in blocks(page) if block.language == "console" for command in block.commands()]
    scripts += re.findall(r"`(kubectl [^`]* -[fk] [^`]*)`", (ROOT / page).read_text(encoding="utf-8"))
    assert [mistake for script in scripts for mistake in mistakes(script)] == []


def test_no_command_of_the_charts_notes_depends_on_the_preferences():
    assert list(mistakes((ROOT / "deploy/chart/templates/NOTES.txt").read_text(encoding="utf-8"))) == []
