"""`koncli local run`: the command line of the local runner, which tries manifests without a cluster.

The runner's modules are imported inside the functions, so that `koncli local --help` does not load them.
"""

import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import click

from koncli.arguments.parameters import timeout_option
from koncli.arguments.usage import Group
from koncli.commands.apply import files_option
from koncli.ui import packages
from konductor_core.errors import InvalidInput

if TYPE_CHECKING:
    from koncli.app import App
    from koncli.local.display.view import LinesView
    from koncli.local.manifests.documents import Documents
    from koncli.local.runner import Options

local = Group("local", "Run manifests on this machine: containers become local processes.")

_FOLDERS = click.Path(path_type=Path, file_okay=False, exists=True)
_STAND_IN_HELP = "lines KEY=VALUE, or a folder with a file for each key; repeatable."
_CREDENTIAL_VARIABLES = ("KONDUCTOR_REDIS_USERNAME", "KONDUCTOR_REDIS_PASSWORD", "KONDUCTOR_REDIS_CA_FILE")
"""The variables of koncli's environment that containers get, so that they can log in to an external Redis."""


@local.command(
    "run",
    example="koncli local run examples/etl-pipeline\nkoncli local run jobs.yaml --path ./bin --timeout 10m",
)
@click.argument("paths", nargs=-1, type=click.Path(path_type=Path), metavar="[DIR|FILE]...")
@files_option
@click.option(
    "--path",
    "search",
    multiple=True,
    type=_FOLDERS,
    help="Folder with programs, searched first; repeatable.",
)
@click.option(
    "--command",
    "commands",
    multiple=True,
    metavar="CONTAINER=CMD",
    help="Command of a container, in place of its image; * is for all without a program. Repeatable.",
)
@click.option(
    "--secret", "secrets", multiple=True, metavar="NAME=FILE", help=f"Stand-in for a Secret: {_STAND_IN_HELP}"
)
@click.option("--configmap", "configs", multiple=True, metavar="NAME=FILE", help="The same for a ConfigMap.")
@click.option(
    "--view",
    type=click.Choice(["auto", "table", "lines"]),
    default="auto",
    help="Table on a terminal, else lines.",
)
@click.option("--keep", is_flag=True, help="Keep the volumes and, on an external Redis, the objects.")
@click.option("--use-existing", is_flag=True, help="Use and change objects that the Redis of --redis-url has already.")
@click.option(
    "--stay",
    is_flag=True,
    help="Leave the embedded server and unfinished pods running until Ctrl-C, also after a failure or --timeout.",
)
@click.option("--ui", is_flag=True, help="Show the run in the browser, and stay like --stay for questions afterwards.")
@click.option(
    "--then", metavar="CMD", help="Shell command to run after success, in the folder with a folder for each claim."
)
@click.option(
    "--no-namespaces", is_flag=True, help="Replace mount paths by directories, as on systems that do not allow mounts."
)
@timeout_option("End the run after this time, with exit code 3.")
@click.pass_obj
def run(
    app: App,
    paths: tuple[Path, ...],
    *,
    files: tuple[str, ...],
    search: tuple[Path, ...],
    commands: tuple[str, ...],
    secrets: tuple[str, ...],
    configs: tuple[str, ...],
    view: str,
    keep: bool,
    use_existing: bool,
    stay: bool,
    ui: bool,
    then: str | None,
    no_namespaces: bool,
    timeout: str | None,
) -> None:
    """Rehearse a pipeline: run Jobs, Deployments and Pods as local processes, with an embedded Valkey server.

    Manifests are read from files, from folders, and from stdin for -. They pass the same checks as in a cluster. A
    folder with a kustomization is built by kubectl.

    Images are not pulled. Programs are searched in --path, in a folder bin next to the manifests, in the folder of
    koncli, and on the PATH. A container without a command runs the program there that is named after it or its image.
    Volumes are directories. With --redis-url the objects are created in that Redis, and deleted after the run.

    All pods belong to the run that --run names. Without it, they belong to that of their annotations.

    The run ends when every Job is complete and every Deployment available (exit code 0), when something has failed
    (1), or with Ctrl-C. The first Ctrl-C deletes the pods with their grace, the second kills them.
    """
    paths += tuple(map(Path, files))
    if not paths:
        raise InvalidInput(
            "no manifests given: name a file, a folder, or - for stdin", hint="see koncli local run --help"
        )
    if (stay or ui) and then is not None:
        staying_option = "--ui" if ui else "--stay"
        raise InvalidInput(
            f"{staying_option} ends with Ctrl-C, and --then runs only after success: leave out one of them",
            hint="see koncli local run --help",
        )
    if ui:
        with packages():
            import koncli.local.display.page  # noqa: F401 - a missing package is reported before anything runs
    from koncli.local.manifests.documents import read_documents
    from koncli.local.manifests.standins import Programs, StandIns, read_commands, read_keys
    from koncli.local.runner import Options
    from konductor_core.values.durations import to_ms
    from konductor_core.values.names import check_key

    bin_folders = [(path if path.is_dir() else path.parent) / "bin" for path in paths]
    program_folders = dict.fromkeys(str(folder.resolve()) for folder in (*search, *bin_folders) if folder.is_dir())
    programs = Programs(tuple(program_folders), read_commands(commands))
    run = "" if app.flags.run is None else check_key(app.flags.run, "--run")
    stand_ins = StandIns(programs, read_keys(configs, "--configmap"), read_keys(secrets, "--secret"), run)
    # Only --redis-url selects an external Redis. With None, the runner starts an embedded server.
    settings = app.settings._replace(run=None) if app.flags.redis_url is not None else None
    documents = read_documents(
        list(paths), stand_ins, app.flags.namespace, settings.namespace if settings else "default"
    )
    options = Options(
        namespace=documents.namespaces.names[0],
        search=programs.folders,
        settings=settings,
        connection={} if settings is None else _connection_variables(app, settings.redis_url),
        namespaces=not no_namespaces,
        keep=keep,
        use_existing=use_existing,
        stay=stay or ui,
        ui=ui,
        timeout_ms=None if timeout is None else to_ms(timeout, what="--timeout"),
        then=then,
    )
    sys.exit(_run(app, documents, options, view))


def _run(app: App, documents: Documents, options: Options, view: str) -> int:
    """Run the manifests, print the outcome, and return the exit code. `view` is the value of `--view`."""
    import asyncio

    from koncli.local.display.view import document
    from koncli.local.open_files import raise_file_limit
    from koncli.local.runner import Runner

    raise_file_limit()

    async def perform() -> int:
        runner = Runner(documents, options, _choose_view(app, view))
        outcome = await runner.run()
        if app.out.mode in ("json", "yaml"):
            statuses = runner.objects.statuses.values() if runner.objects else ()
            app.out.show(lambda: document(outcome, runner.cluster, statuses, runner.took), lambda: "", ())
        runner.view.say(f"{outcome.text}; exit code {outcome.code}", is_failure=outcome.is_failure)
        return outcome.code

    return asyncio.run(perform())


def _choose_view(app: App, wanted: str) -> LinesView:
    """Return the view for the value of `--view`. It writes to stdout, or to stderr if stdout is for JSON or YAML."""
    from koncli.local.display.view import LinesView

    stream = sys.stderr if app.out.mode in ("json", "yaml") else sys.stdout
    is_table_by_default = wanted == "auto" and stream.isatty() and os.environ.get("TERM") != "dumb"
    if wanted == "table" or is_table_by_default:
        with suppress(ModuleNotFoundError):  # if rich is not installed, fall back to lines
            from koncli.local.display.live import LiveView

            return LiveView(stream, color=app.out.color)
    return LinesView(stream)


def _connection_variables(app: App, url: str) -> dict[str, str]:
    """Return the variables with which containers connect to the external Redis at `url`."""
    return {name: app.env[name] for name in _CREDENTIAL_VARIABLES if name in app.env} | {"KONDUCTOR_REDIS_URL": url}
