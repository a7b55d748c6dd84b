"""`koncli doctor`: checks of the Redis server, of the user's permissions, and of the installation.

The checks are in `koncli.doctor`. This module runs them, and prints their *findings* (a verdict, a message and a
remedy) by the name of the check. The finding `owner`, which says to which cluster Redis belongs, exists only for a
Redis that a controller has used or refused, and only if this user may see that. So `"owner" in findings` means that an
installation is known to be involved.
"""

import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import click

from koncli.arguments.usage import Command
from koncli.doctor.findings import Finding, Verdict, bad, doubtful, hidden, worst
from konductor_core.errors import InvalidInput, KonductorError, Unavailable

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.app import App
    from koncli.cluster.connection import Deployment
    from koncli.doctor.probe import Probe
    from koncli.doctor.upgrade.report import UpgradeReport

NOT_REACHED: Final = hidden("not checked: there is no connection", "repair the connection first")
BEFORE_UPGRADE: Final = {
    "functions": doubtful(
        "the controller is of an earlier release, so Redis does not have the functions of this one yet",
        "the upgrade loads them; until then, use this koncli only for doctor and check",
    ),
    "clients": hidden(
        "not checked: that needs the functions of this release",
        "see docs/upgrades.md#find-old-clients-and-pods",
    ),
}
"""The findings that replace those about missing functions, which are no fault under an earlier controller."""
EXIT_UNREACHABLE: Final = Unavailable.exit_code
EXIT_FAILED: Final = 6
COLORS: Final[dict[Verdict, str]] = {"ok": "green", "warn": "yellow", "fail": "red", "unknown": "yellow"}
SUMMARIES: Final[dict[Verdict, str]] = {
    "ok": "Konductor can rely on this Redis",
    "unknown": "no problem in what this user may read",
    "warn": "Konductor works with this Redis; see the warnings",
    "fail": "Konductor does not work correctly with this Redis",
}
ADMINISTRATOR_CHECKS: Final = frozenset({"memory", "persistence", "replicas", "controller"})
"""The checks that an installation does not permit to the users of its namespaces."""


def _checks() -> dict[str, Callable[[Probe], Finding]]:
    """Return the checks of Redis by name, in the order in which they run."""
    from koncli.doctor import clients, clock, controller, durability, rights, server

    return {
        "connection": server.connection,
        "server": server.server,
        "topology": server.topology,
        "memory": durability.memory,
        "persistence": durability.persistence,
        "replicas": durability.replicas,
        "clock": clock.clock,
        "rights": rights.rights,
        "controller": controller.controller,
        "channel": rights.channel,
        "functions": rights.functions,
        "clients": clients.clients,
    }


@click.command("doctor", cls=Command, example="koncli doctor -n etl")
@click.option(
    "--upgrade", "lists_always", is_flag=True, help="List what the new defaults affect, even after the upgrade."
)
@click.pass_obj
def doctor(app: App, *, lists_always: bool) -> None:
    """Check Redis and the installation in the cluster, and print a remedy for each problem.

    Of Redis, doctor checks that it answers quickly (connection), its version (server), that its role fits the URL
    (topology), its eviction policy and free memory (memory), what survives a restart (persistence), that enough
    replicas follow it (replicas), that its time runs evenly (clock), and which cluster it belongs to (owner).

    Of the Redis user, doctor checks the commands and keys that a namespace needs (rights), those that the controller
    needs (controller), that published messages arrive (channel), and that Konductor's functions run (functions).

    Of the clients, doctor checks that none is older than the previous release, by their calls of the last 24 hours
    (clients).

    Unless a URL names Redis, doctor also checks that the controller and the webhook are ready (install), and that the
    namespace has its connection Secret (namespace). If the chart's Redis is down, doctor looks for a claim that is not
    bound (volume) and for a pod that cannot start (pod). With a URL, install checks only that a controller leads.

    In a cluster, doctor also warns of the CronJobs that can start on the work of an earlier run, because their selector
    or their Barrier is the same in every run (cronjobs).

    If the installation is of an earlier release, doctor lists the workloads of all namespaces that the new defaults of
    this release affect (upgrade). It cannot see the code of your programs.

    Each check has a verdict: ok, warn (works, but less safe or slower), fail, or unknown (not permitted to this user).
    The checks write only a key of their own, and remove it.

    An installation hides memory, persistence, replicas and controller from its namespaces, and install from users who
    may not list its Deployments. One line then names these checks, and the overall verdict is that of the others.

    Exit codes: 0 no check fails, 5 Redis cannot be reached or refuses this user, 6 a check fails.
    """
    findings, reached, deployments = _examine_all(app)
    report = _examine_upgrade(app, findings, deployments, lists_always=lists_always)
    _examine_cron_jobs(app, findings)
    verdict, summary = _conclusion(findings)
    app.out.show(
        lambda: _document(findings, verdict, report),
        lambda: _text(app, findings, verdict, summary, report),
        [verdict],
    )
    if verdict == "fail":
        sys.exit(EXIT_FAILED if reached else EXIT_UNREACHABLE)


def _conclusion(findings: dict[str, Finding]) -> tuple[Verdict, str]:
    """Return the overall verdict and its sentence."""
    others = {name: finding for name, finding in findings.items() if name not in {"upgrade", "cronjobs"}}
    verdict, summary = _health(others)
    if verdict == "fail":
        return verdict, summary
    if upgrade := findings.get("upgrade"):
        if findings["functions"] is BEFORE_UPGRADE["functions"]:
            summary = "the installation is of an earlier release"
        else:
            verdict = worst([Finding(verdict, summary), upgrade])
        summary += f"; {upgrade.message}"
    if "cronjobs" in findings:
        return "warn", f"{summary}; some CronJobs can start early"
    return verdict, summary


def _health(findings: dict[str, Finding]) -> tuple[Verdict, str]:
    """Return the verdict on Redis and the installation, and its sentence. What is hidden on purpose does not count."""
    redis_findings = {name: finding for name, finding in findings.items() if name != "install"}
    verdict = worst(redis_findings.values())
    summary = SUMMARIES[verdict]
    unknown = {name for name, finding in redis_findings.items() if finding.verdict == "unknown"}
    is_namespace_sound = verdict == "unknown" and "owner" in findings and unknown <= ADMINISTRATOR_CHECKS
    if is_namespace_sound:
        verdict, summary = "ok", "Redis works for this namespace"
    if "install" not in findings or verdict == "fail":
        return verdict, summary
    install_verdict = findings["install"].verdict
    if install_verdict == "unknown":
        return verdict, f"{summary}; the controller and the webhook were not checked"
    if install_verdict != "ok":
        return install_verdict, "Redis works, but a part of the installation is not ready"
    return verdict, "Konductor works in this namespace" if is_namespace_sound else summary


def _examine_all(app: App) -> tuple[dict[str, Finding], bool, list[Deployment] | None]:
    """Check Redis and the installation to which it belongs.

    Return the findings, whether Redis was reached, and the installation's Deployments, or None if they were not read.
    """
    from koncli.doctor.installation import installation, namespace, refused, why_redis_is_down

    findings, reached = _examine_redis(app)
    # The controllers' namespace if none of them is the leader, else "".
    vacancy = _leaderless_namespace(app) if reached and "owner" in findings else ""
    cluster = app.cluster
    if cluster is None or (reached and not cluster.has_redis):  # this Redis was not found through a cluster
        if "owner" in findings:  # else no controller uses this Redis
            findings["install"] = installation(None, None, vacancy)
        return findings, reached, None
    deployments = cluster.deployments()
    if cluster.lacks_secret:
        if deployments:
            # This namespace has no connection Secret, so check Redis through the installation's own namespace.
            findings, reached = _examine_redis(app, deployments[0].namespace)
            findings = {"namespace": namespace(app.settings.namespace), **findings}
        # A controller that may not use its Redis makes no Secret, and says why in an Event.
        report = "" if reached else cluster.refusal()
        if report:
            findings["owner"] = refused(report)
    findings["install"] = installation(cluster, deployments, vacancy)
    if not reached:
        findings = {**why_redis_is_down(cluster), **findings}
    return findings, reached, deployments


def _examine_upgrade(
    app: App, findings: dict[str, Finding], deployments: list[Deployment] | None, *, lists_always: bool
) -> UpgradeReport | None:
    """If an upgrade lies ahead, or `lists_always`, add the check `upgrade` to `findings`, and return its list."""
    cluster = app.cluster
    if cluster is None:
        if lists_always:
            raise InvalidInput("--upgrade needs a cluster", hint="name one with --context, and name no Redis URL")
        return None

    from koncli.doctor.upgrade.inventory import read_inventory
    from koncli.doctor.upgrade.report import UpgradeReport, has_former_defaults

    is_earlier = has_former_defaults(deployments or ())
    # A user who may not read the Deployments can still see that no controller has loaded this release's functions.
    seems_earlier = deployments is None and cluster.has_redis and findings["functions"].lacks_functions
    if not (is_earlier or seems_earlier or lists_always):
        return None
    if is_earlier:
        findings |= {name: finding for name, finding in BEFORE_UPGRADE.items() if findings[name].lacks_functions}
    system_namespace = deployments[0].namespace if deployments else cluster.system_namespace
    report = UpgradeReport.of(read_inventory(cluster, system_namespace, app.settings.namespace))
    findings["upgrade"] = report.finding
    return report


def _examine_cron_jobs(app: App, findings: dict[str, Finding]) -> None:
    """Add the check `cronjobs` to `findings` if Redis was found through a cluster in which CronJobs start early."""
    if app.cluster is None or not app.cluster.has_redis:
        return

    from koncli.doctor.cron_jobs import cron_jobs

    if finding := cron_jobs(app.cluster, app.settings.namespace):
        findings["cronjobs"] = finding


def _leaderless_namespace(app: App) -> str:
    """Return the controllers' namespace if none of them is the leader, else "". Any namespace's user may read that."""
    from konductor_core.flows.maintenance.election import read_vacancy
    from konductor_core.flows.reading.namespace_snapshots import read_wait_notes

    client = app.client()
    with suppress(KonductorError):  # the checks of Redis report why
        now_ms = client.driver.run(read_wait_notes(client.namespace)).now_ms
        return client.driver.run(read_vacancy(now_ms))
    return ""


def _examine_redis(app: App, namespace: str | None = None) -> tuple[dict[str, Finding], bool]:
    """Run the checks of Redis; return their findings, and whether the server answered until the end."""
    from koncli.doctor.installation import owner
    from koncli.doctor.probe import Probe, RefusedError

    findings: dict[str, Finding] = {}
    reached = True
    probe: Probe | None = None
    for name, check in _checks().items():
        if not reached:
            findings[name] = NOT_REACHED
            continue
        try:
            probe = probe or Probe(app.client(namespace))
            findings[name] = check(probe)
        except KonductorError as error:
            findings[name] = bad(error.message, error.hint or "try again in a moment")
            reached = False
        except RefusedError as error:
            findings[name] = bad(error.failure.message, error.failure.hint or "see the server's log")
    with suppress(KonductorError):  # the checks above report a connection that fails
        finding = owner(probe, app.cluster) if reached and probe else None
        if finding:
            findings["owner"] = finding
    return findings, reached


def _document(findings: dict[str, Finding], verdict: Verdict, report: UpgradeReport | None) -> dict[str, Any]:
    """Return the whole result as it appears in JSON and YAML."""
    document = {"verdict": verdict, "checks": [_check_document(name, finding) for name, finding in findings.items()]}
    return {**document, "upgrade": report.document()} if report else document


def _check_document(name: str, finding: Finding) -> dict[str, str]:
    """Return a finding as it appears in JSON and YAML."""
    document = {"name": name, "verdict": finding.verdict, "message": finding.message}
    return document | ({"remedy": finding.remedy} if finding.remedy else {})


def _hidden_on_purpose(findings: dict[str, Finding]) -> list[str]:
    """Return the checks that were not possible because the user is an installation's user for a namespace.

    That is how it should be, so their remedies do not apply. A user for the controller does need those permissions.
    """
    unknown = [
        name for name, finding in findings.items() if finding.verdict == "unknown" and finding is not NOT_REACHED
    ]
    is_namespace_user = "owner" in findings and "controller" in unknown
    if not is_namespace_user:
        return []
    return [name for name in unknown if name in ADMINISTRATOR_CHECKS or name == "install"]


def _text(app: App, findings: dict[str, Finding], verdict: Verdict, summary: str, report: UpgradeReport | None) -> str:
    """Return a line for each check with its remedy below, what an upgrade affects, and the overall verdict."""
    unchecked = _hidden_on_purpose(findings)
    rows = {name: finding for name, finding in findings.items() if finding is not NOT_REACHED and name not in unchecked}
    if unchecked:
        rows["not checked"] = Finding("unknown", f"{', '.join(unchecked)}: hidden from a namespace, as intended")
    lines = []
    for name, finding in rows.items():
        painted_verdict = app.out.paint(f"{finding.verdict:<7}", COLORS[finding.verdict])
        lines.append(f"{painted_verdict}  {name:<11}  {finding.message}")
        if finding.remedy:
            lines.append(f"{'':22}→ {finding.remedy}")
    if report:
        lines += ["", report.text(), ""]
    skipped = sum(finding is NOT_REACHED for finding in findings.values())
    if skipped:
        summary += f"; {skipped} checks were skipped"
    return "\n".join([*lines, f"{app.out.paint(verdict, COLORS[verdict])}: {summary}"])
