"""`koncli apply` and `koncli delete`, and the reading of manifest files, which `koncli check` shares.

Both commands write directly to Redis, not to Kubernetes. They check all input before their first write.
"""

import codecs
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from koncli.arguments.completion import object_completer
from koncli.arguments.parameters import ignore_not_found_option, selector_option
from koncli.arguments.targets import parse_selector, parse_targets
from koncli.arguments.usage import Command
from koncli.verbs.batches import resolve_all, run_by_namespace
from koncli.verbs.objects import CLI_OWNER, delete_objects, read_targets, show_actions
from konductor_core.errors import InvalidInput, KonductorError, one_line, quoted
from konductor_core.flows.protocol.gathering import unwrap
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from koncli.app import App
    from koncli.arguments.targets import Matcher
    from konductor_core.models.manifests import Manifest
    from konductor_core.values.identity import ObjectRef

SUFFIXES = (".yaml", ".yml", ".json")
MAX_FILE_BYTES: Final = 32 << 20

files_option = click.option(
    "-f",
    "--filename",
    "files",
    multiple=True,
    metavar="FILE",
    help="A manifest, a directory of manifests, or - for stdin; may be repeated.",
)


@click.command("apply", cls=Command, example="koncli apply -f barriers.yaml")
@files_option
@click.pass_obj
def apply(app: App, files: tuple[str, ...]) -> None:
    """Create or update the objects of manifests. Nothing is written if any manifest is malformed."""
    if not files:
        raise InvalidInput("nothing to apply", hint="koncli apply -f FILE, a directory, or - for stdin")
    from konductor_core.flows.opening.definitions import Definition, define_all

    manifests = load(app, files)
    refs = [app.ref(manifest.kind, manifest.name, namespace=manifest.namespace) for manifest in manifests]
    definitions = [
        Definition(ref, manifest.spec, manifest.labels) for ref, manifest in zip(refs, manifests, strict=True)
    ]
    outcomes = run_by_namespace(
        app, refs, lambda positions: define_all([definitions[at] for at in positions], CLI_OWNER)
    )
    actions = [outcome if isinstance(outcome, KonductorError) else outcome.action for outcome in outcomes]
    show_actions(app, refs, actions)


@click.command("delete", cls=Command, example="koncli delete barriers -l pipeline=etl-demo")
@click.argument("objects", nargs=-1, metavar="[KIND[/NAME]] [NAME]...", shell_complete=object_completer())
@files_option
@selector_option
@ignore_not_found_option
@click.pass_obj
def delete(
    app: App, objects: tuple[str, ...], files: tuple[str, ...], selector: str | None, *, ignore_not_found: bool
) -> None:
    """Delete the objects of manifests, named objects, or the objects of a kind that match a selector."""
    if not objects and not files:
        raise InvalidInput("nothing to delete", hint="koncli delete -f FILE, or koncli delete KIND/NAME")
    manifests = load(app, files) if files else []
    chosen = [app.ref(manifest.kind, manifest.name, namespace=manifest.namespace) for manifest in manifests]
    matches = parse_selector(selector)
    targets = parse_targets(objects, app.settings.namespace) if objects else []
    for target in resolve_all(app, targets):
        if target.name:
            chosen.append(target)
        elif selector is None:
            kind = Kind(target.kind)
            raise InvalidInput(
                f"that would delete every {kind.key}",
                hint=f"name the objects, or select them by label: koncli delete {kind.plural} -l KEY=VALUE",
            )
        else:
            chosen += _matching(app, target, matches)
    # With only `-f`, an object that is already gone is no error.
    delete_objects(app, chosen, ignore_not_found=ignore_not_found or not objects)


def _matching(app: App, target: ObjectRef, matches: Matcher) -> list[ObjectRef]:
    """Return the objects of the target's kind whose labels match a selector."""
    statuses = [unwrap(outcome) for outcome in read_targets(app, [target])]
    return [status.ref for status in statuses if matches(status.labels)]


def load(app: App, files: Iterable[str]) -> list[Manifest]:
    """Return the manifests of the files. Raises `InvalidInput` if one is invalid, or its namespace contradicts `-n`."""
    from konductor_core.models.document_limits import ValueBudget
    from konductor_core.models.manifests import parse_documents

    budget = ValueBudget()
    manifests: list[Manifest] = []
    for source, text in read_texts(files):
        manifests += parse_documents(text, source, budget)
    if not manifests:
        raise InvalidInput(f"no objects in {', '.join(files)}")
    chosen_namespace = app.flags.namespace
    for manifest in manifests:
        if chosen_namespace and manifest.namespace and manifest.namespace != chosen_namespace:
            ref = app.ref(manifest.kind, manifest.name)
            raise InvalidInput(
                f"{ref.id} is for namespace {manifest.namespace}, not for {quoted(chosen_namespace)}",
                hint="leave out -n, or the namespace in the manifest",
            )
    return manifests


def read_texts(files: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the name, for messages, and the text of each file. Raises `InvalidInput`.

    `-` means stdin. A directory means its manifests, sorted by name. If it has a `kustomization.yaml` or `Chart.yaml`,
    it means the output of kustomize or Helm instead.
    """
    for file in files:
        if file == "-":
            # One byte more than the limit shows that the input is too large, without reading all of it.
            data = sys.stdin.buffer.read(MAX_FILE_BYTES + 1) if sys.stdin is not None else b""
            yield "stdin", decoded("stdin", data)
            continue
        try:
            yield from _read_path(file)
        except (OSError, ValueError) as error:
            reason = error.strerror if isinstance(error, OSError) else str(error)
            raise InvalidInput(f"cannot read {file!r}: {reason}") from error


def _read_path(file: str) -> Iterator[tuple[str, str]]:
    """Yield what `read_texts` does, for one file or directory."""
    path = Path(file)
    if not path.is_dir():
        yield _read_file(path)
        return
    for marker, commands in _BUILDERS.items():
        if (path / marker).is_file():
            yield file, decoded(file, _build(file, commands))
            return
    for manifest_path in _manifests_in(path):
        yield _read_file(manifest_path)


def _read_file(path: Path) -> tuple[str, str]:
    with path.open("rb") as opened:
        data = opened.read(MAX_FILE_BYTES + 1)
    return str(path), decoded(str(path), data)


_KUSTOMIZE: Final = (("kubectl", "kustomize"), ("kustomize", "build"))
_BUILDERS: Final = {
    "kustomization.yaml": _KUSTOMIZE,
    "kustomization.yml": _KUSTOMIZE,
    "Kustomization": _KUSTOMIZE,
    "Chart.yaml": (("helm", "template"),),
}
"""The files that mark a directory as source, each with the commands that can build it. The first installed is used."""


def _build(directory: str, commands: Iterable[tuple[str, str]]) -> bytes:
    """Return the manifests that kustomize or Helm builds from a directory. Raises `InvalidInput`."""
    import re
    import shutil
    import subprocess

    for program, verb in commands:
        if program_path := shutil.which(program):
            result = subprocess.run([program_path, verb, directory], capture_output=True, check=False)  # noqa: S603
            if result.returncode:
                stderr = result.stderr.decode(errors="replace").strip()
                # Keep only the reason: the value of `err="…"` in a log line, or what follows "error: ".
                reason = re.sub(r'(?s)^.*?\berr="(.*)"$|^[Ee]rror: ', r"\1", stderr)
                raise InvalidInput(f"{program} {verb} {directory}: {one_line(reason)}")
            return result.stdout
    names = " or ".join(program for program, _ in commands)
    raise InvalidInput(f"{directory!r} must be built by {names}, which is not on the PATH: install it")


def _manifests_in(directory: Path) -> list[Path]:
    """Return the manifest files directly in a directory, sorted. Raises `InvalidInput` if there are none."""
    files = sorted(path for path in directory.iterdir() if path.suffix in SUFFIXES and path.is_file())
    if not files:
        subfolder = next((path.parent for path in directory.rglob("*.yaml")), None)
        hint = "names of manifests end in .yaml, .yml or .json"
        raise InvalidInput(
            f"directory {str(directory)!r} has no manifests",
            hint=hint if subfolder is None else f"folders inside it are not read: name one, such as {subfolder}",
        )
    return files


def decoded(source: str, data: bytes) -> str:
    """Return a file's text: UTF-8, or UTF-16 with a byte order mark, as PowerShell writes kubectl's output."""
    if len(data) > MAX_FILE_BYTES:
        raise InvalidInput(f"{source}: is larger than {MAX_FILE_BYTES >> 20} MiB: split it into several files")
    is_utf16 = data.startswith((codecs.BOM_UTF16_BE, codecs.BOM_UTF16_LE))
    try:
        return data.decode("utf-16" if is_utf16 else "utf-8-sig")
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise InvalidInput(f"{source}:{line}: is not UTF-8 text: save the file as UTF-8") from error
