"""`koncli check`: finds what can never finish in manifests, without running anything.

A *finding* is such a mistake, and fails the command. A *warning* is only printed. The searches are in
`konductor_core/check`.
"""

import sys
from typing import TYPE_CHECKING, Final

import click

from koncli.arguments.usage import Command
from koncli.commands.apply import files_option, read_texts
from koncli.output.formats import message
from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from koncli.app import App
    from konductor_core.check.check import CheckReport
    from konductor_core.check.documents import Document

EXIT_CODES: Final = {"never": 6, "unknown": 4}
"""The exit code for each answer of a report that has findings."""
_NO_MANIFEST: Final = "the input has no manifest: see whether the command that renders it has failed"


@click.command("check", cls=Command, example="koncli check examples/etl-pipeline")
@click.argument("paths", nargs=-1, metavar="[DIR|FILE]...")
@files_option
@click.option("--strict", is_flag=True, help="Take the input for a whole release, so that what it lacks is a finding.")
@click.pass_obj
def check(app: App, paths: tuple[str, ...], files: tuple[str, ...], *, strict: bool) -> None:
    """Find what can never finish in manifests, before anything runs. No output means that nothing was found.

    Reads files, folders, and stdin for -. Finds barriers that expect more than the manifests can bring, objects that
    none of them defines, cycles of waits, requests for more permits than there are, locks that are held forever, and
    waits that are longer than a deadline. Give all manifests of a pipeline together.

    With --strict, it also finds an input without manifests, a selector that too few Jobs meet, a wait for a hook that
    is deleted before the waiting workload is applied, a label that pods need and only their workload has, and pods that
    start in turn under the lock of an app that they wait for.

    With -o json, `answer` is never, fine, or unknown: the commands of a shell script may or may not run.

    Exit codes: 0 nothing was found, 4 something may never finish, 6 something can never finish.
    """
    from konductor_core.check.check import CheckReport
    from konductor_core.check.documents import split_files
    from konductor_core.check.findings import Finding

    if not paths and not files:
        raise InvalidInput("no manifests given: name a file, a folder, or - for stdin", hint="see koncli check --help")
    sources = paths + files
    texts = list(read_texts(sources))
    documents = split_files(texts)
    if strict and not any(document.body.get("kind") for document in documents):
        names = [name for name, _ in texts] or sources
        report = CheckReport((Finding(names[0], 1, _NO_MANIFEST),))
    else:
        report = examine(documents, app.flags.namespace, is_whole=strict)
    for warning in report.warnings:
        message(warning)
    app.out.show(report.to_dict, lambda: "\n".join(str(finding) for finding in report.findings), [report.answer])
    if report.findings:
        sys.exit(EXIT_CODES[report.answer])


def examine(documents: list[Document], namespace: str | None = None, *, is_whole: bool = False) -> CheckReport:
    """Return the report on these documents. If a cluster would refuse some, the searches do not run.

    `namespace` is the value of `-n`, and `is_whole` that of `--strict`.
    """
    from dataclasses import replace

    from koncli.reviews import reviews_of
    from konductor_core.check.check import CheckReport, check
    from konductor_core.check.reader import home_of, read_pipeline
    from konductor_core.check.warnings import once_per_cause

    # Read the manifests' objects and workloads, and review each manifest as the webhook and the API server would.
    default_namespace = home_of(documents, namespace)
    pipeline = read_pipeline(documents, default_namespace)
    pipeline.is_whole = is_whole
    reviews = reviews_of(documents, pipeline)
    report = CheckReport(tuple(reviews.refusals)) if reviews.refusals else check(pipeline)
    if reviews.findings:
        report = replace(report, findings=tuple(sorted({*report.findings, *reviews.findings})), fine=False)
    warnings = (*once_per_cause(reviews.warnings), *report.warnings)
    return replace(report, warnings=tuple(dict.fromkeys(warnings)))
