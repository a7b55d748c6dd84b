"""Markdown reference of the annotations, generated from their declarations."""

from textwrap import fill
from typing import Final

from konductor_core.conditions.evaluate import GATES_FROM
from konductor_core.pods.annotations import ENABLED_LABEL, Annotation
from konductor_core.values.guests import SHARED_WITH

HEAD: Final = """<!-- Made by `make generate` from konductor_core/pods/annotations.py. Do not edit. -->

# Annotations

Put these annotations on a pod or a pod template. In a Job, that is
`spec.template.metadata.annotations`. In a CronJob, it is
`spec.jobTemplate.spec.template.metadata.annotations`. [How injection works](how-injection-works.md)
shows what Konductor then adds to the pod.

- Annotation values are strings, so put quotes around `"true"` and `"2"`. `"True"` works too.
- A list in an annotation can have up to 32 entries, separated by commas or line breaks.
- A name refers to a resource in the pod's namespace, unless you set `acquire-namespace`.
- For a [keyed resource](keys.md), write the key after the name, as in `table/customers`. Keys and
  runs can contain variables such as `$(label:customer)`.
- [Durations](library.md#durations) look like `30s`, `1h30m` or `1d`.

Konductor's webhook refuses a pod or workload with a `konductor.io/` annotation that is unknown, is
malformed or would have no effect. The webhook also refuses an annotation in the wrong place: on the
workload instead of its pod template, or among the labels. It refuses the change that adds a
[misspelled prefix or a typo](refused-pods.md#the-annotation-has-a-slip)."""
ENABLED: Final = (
    f'The label `{ENABLED_LABEL}: "true"` gives all pods of a namespace the Redis connection and identity variables '
    'that `koncli` and the library need. With `"false"`, Konductor ignores the annotations of its pods.'
)
GATES: Final = (
    f'The annotation `{GATES_FROM}: "team-a, team-b"` lets [gates](gate.md) in `team-a` and `team-b` wait for '
    "this namespace's resources and show their state. By default, no other namespace may do so. `*` allows all."
)
SHARED: Final = (
    f'The annotation `{SHARED_WITH}: "team-a, team-b"` lets pods in `team-a` and `team-b` '
    "[use](semaphore.md#sharing-between-namespaces) this namespace's locks and semaphores. There is no wildcard."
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
        paragraphs = map(_wrapped, each.meaning.split("\n\n"))
        blocks += [f"## {each.word}", *paragraphs, "\n".join(_wrapped(fact) for fact in facts)]
    blocks += ["## On a namespace", _wrapped(ENABLED), _wrapped(GATES), _wrapped(SHARED)]
    return "\n\n".join(blocks) + "\n"


def _wrapped(text: str) -> str:
    return fill(text, 100, break_long_words=False, break_on_hyphens=False)
