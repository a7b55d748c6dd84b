"""Markdown reference of the annotations, generated from their declarations."""

from __future__ import annotations

from textwrap import fill
from typing import Final

from konductor_core.gates.evaluate import GATES_FROM
from konductor_core.pods.annotations import ENABLED_LABEL, Annotation
from konductor_core.values.guests import SHARED_WITH

HEAD: Final = """<!-- Made by `make generate` from konductor_core/pods/annotations.py. Do not edit. -->

# Annotations

Put these annotations on a pod. In a Job that is `spec.template.metadata.annotations`, in a CronJob
`spec.jobTemplate.spec.template.metadata.annotations`. [How injection works](how-injection-works.md)
shows their effect.

- Quote values such as `"true"` and `"2"`; `"True"` works too.
- A list has up to 32 entries, separated by commas or line breaks.
- Names refer to objects in the pod's namespace, except with `acquire-namespace`. A [key](keys.md)
  follows its name: `table/customers`. Keys and runs can contain variables such as
  `$(label:customer)`.
- [Durations](library.md#durations) look like `30s`, `1h30m` or `1d`.
- The webhook refuses a pod or workload if an annotation is unknown, is malformed, has no effect, or
  stands above the pod template or among the labels. It warns of misspellings such as
  `konduktor.io/ttl`."""
ENABLED: Final = (
    f'The label `{ENABLED_LABEL}: "true"` gives all pods of a namespace the Redis connection and identity variables '
    'that `koncli` and the library need. With `"false"`, Konductor ignores the annotations of its pods.'
)
GATES: Final = (
    f'The annotation `{GATES_FROM}: "team-a, team-b"` names the other namespaces whose [gates](gate.md) may read '
    "this namespace's objects and show their state. The default is none, and `*` allows all."
)
SHARED: Final = (
    f'The annotation `{SHARED_WITH}: "team-a, team-b"` names the other namespaces whose pods may '
    "[use](semaphore.md#sharing-between-namespaces) this namespace's objects. There is no wildcard."
)
SEVERAL: Final = ", several with commas"
"""Marks the form of a list. The head of the page describes lists once."""


def annotation_reference() -> str:
    """Return the page."""
    blocks = [HEAD]
    for each in Annotation:
        facts = [f"{'List' if SEVERAL in each.form else 'Value'}: {each.form.replace(SEVERAL, '')}."]
        if each is not Annotation.STATUS:
            facts.append(f'Example: `{each}: "{each.example}"`')
        blocks += [f"## {each.word}", _wrapped(each.meaning), "\n".join(_wrapped(fact) for fact in facts)]
    blocks += ["## On a namespace", _wrapped(ENABLED), _wrapped(GATES), _wrapped(SHARED)]
    return "\n\n".join(blocks) + "\n"


def _wrapped(text: str) -> str:
    return fill(text, 100, break_long_words=False, break_on_hyphens=False)
