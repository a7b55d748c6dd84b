"""`koncli check` says what the webhook would say, at the line of the annotation."""

import pytest

from koncli.commands.check import examine
from konductor_core.check.documents import split_documents

POD = """\
    metadata:
      annotations:
        note: konductor.io/wait-for
        {annotation}
    spec:
      restartPolicy: Never
      containers: [{{name: main, command: ["true"]}}]
"""
JOB = """\
apiVersion: batch/v1
kind: Job
metadata: {name: a}
# konductor.io/wait-for: job/nothing
spec:
  template:
"""
RESOURCE = "apiVersion: example.org/v1\nkind: Task\nmetadata: {name: a}\nspec:\n"
ANNOTATIONS = {
    "konduktor.io/acquire-mutex: m": ("never", "did you mean konductor.io/acquire-mutex"),
    "konductor.io/main-container: mian": ("warning", "names mian, which the pod does not have"),
    "konductor.io/wait-for: 'job[a=b'": ("never", "lacks its closing bracket"),
    "konductor.io/wait-fro: job/a": ("never", "did you mean konductor.io/wait-for?"),
    "konductor.io/wait-for: job/nothing": ("never", "no manifest defines"),
}


def said(text):
    report = examine(split_documents(text, "f"))
    return [*map(str, report.findings), *report.warnings]


def line_of(text, annotation):
    return text.splitlines().index(next(line for line in text.splitlines() if line.strip() == annotation)) + 1


@pytest.mark.parametrize("annotation", ANNOTATIONS)
@pytest.mark.parametrize("is_listed", [False, True])
def test_a_job_gets_each_word_once_at_its_annotation(annotation, is_listed):
    label, words = ANNOTATIONS[annotation]
    text = JOB + POD.format(annotation=annotation)
    if is_listed:
        text = "apiVersion: v1\nkind: List\nitems:\n- " + text.replace("\n", "\n  ")
    (line,) = said(text)
    assert line.startswith(f"f:{line_of(text, annotation)}: {label}: ")
    assert words in line


@pytest.mark.parametrize("annotation", [*ANNOTATIONS][:4])
def test_the_second_template_of_a_custom_resource_gets_the_same_as_a_warning(annotation):
    harmless = annotation.partition(":")[0].replace("konduktor", "konductor").replace("fro", "for")
    first = POD.format(annotation=f"# {harmless}: x")
    text = f"{RESOURCE}  workers:\n  - template:\n{indented(first)}  - template:\n"
    text += indented(POD.format(annotation=annotation))
    line = said(text)[0]
    assert line.startswith(f"f:{line_of(text, annotation)}: warning: task/a: ")
    assert ANNOTATIONS[annotation][1] in line
    assert not examine(split_documents(text, "f")).findings


def indented(text):
    return "".join(f"  {line}" for line in text.splitlines(keepends=True))


def test_a_refusal_does_not_hide_the_warnings_of_other_documents():
    first, second = (JOB + POD.format(annotation=each) for each in ("konductor.io/ttl: x", "konduktor.io/ttl: 1m"))
    assert [line.split(": ")[1] for line in said(f"{first}---\n{second}")] == ["never", "warning"]


def test_a_quota_among_the_manifests_is_known():
    quota = "apiVersion: v1\nkind: ResourceQuota\nmetadata: {name: q}\nspec: {hard: {limits.memory: 1Mi}}\n---\n"
    mutex = "apiVersion: konductor.io/v1\nkind: Mutex\nmetadata: {name: m}\nspec: {}\n---\n"
    job = JOB + POD.format(annotation="konductor.io/acquire-mutex: m")
    assert said(mutex + job) == []
    assert "ResourceQuota q" in said(quota + mutex + job)[0]
