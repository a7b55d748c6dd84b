"""`koncli doctor`: checks of the Redis server, of the user's permissions, and of the installation.

The checks are in `koncli.doctor`. This module runs them, and prints their *findings* (a verdict, a message and a
remedy) by the name of the check. The finding `owner`, which says to which cluster Redis belongs, exists only for a
Redis that a controller has used or refused, and only if this user may see that. So `"owner" in findings` means that an
installation is known to be involved.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import click

from koncli.arguments.usage import Command
from koncli.doctor.findings import Finding, Verdict, bad, hidden, worst
from konductor_core.errors import KonductorError, Unavailable

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.app import App
    from koncli.doctor.probe import Probe

NOT_REACHED: Final = hidden("not checked: there is no connection", "repair the connection first")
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
    from koncli.doctor import clock, controller, durability, rights, server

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
    }


@click.command("doctor", cls=Command, example="koncli doctor -n etl")
@click.pass_obj
def doctor(app: App) -> None:
    """Check Redis and the installation in the cluster, and print a remedy for each problem.

    Of Redis, doctor checks that it answers quickly (connection), its version (server), that its role fits the URL
    (topology), its eviction policy and free memory (memory), what survives a restart (persistence), that enough
    replicas follow it (replicas), that its time runs evenly (clock), and which cluster it belongs to (owner).

    Of the Redis user, doctor checks the commands and keys that a namespace needs (rights), those that the controller
    needs (controller), that published messages arrive (channel), and that Konductor's functions run (functions).

    Unless a URL names Redis, doctor also checks that the controller and the webhook are ready (install), and that the
    namespace has its connection Secret (namespace). If the chart's Redis is down, doctor looks for a claim that is not
    bound (volume) and for a pod that cannot start (pod). With a URL, install checks only that a controller leads.

    Each check has a verdict: ok, warn (works, but less safe or slower), fail, or unknown (not permitted to this user).
    The checks write only a key of their own, and remove it.

    An installation hides memory, persistence, replicas and controller from its namespaces, and install from users who
    may not list its Deployments. One line then names these checks, and the overall verdict is that of the others.

    Exit codes: 0 no check fails, 5 Redis cannot be reached or refuses this user, 6 a check fails.
    """
    findings, reached = _examine_all(app)
    verdict, summary = _conclusion(findings)
    # JSON also has the check `functions` under its former name, for programs that look for that.
    checks = findings | {"scripts": findings["functions"]}
    app.out.show(
        lambda: {"verdict": verdict, "checks": [_document(name, finding) for name, finding in checks.items()]},
        lambda: _text(app, findings, verdict, summary),
        [verdict],
    )
    if verdict == "fail":
        sys.exit(EXIT_FAILED if reached else EXIT_UNREACHABLE)


def _conclusion(findings: dict[str, Finding]) -> tuple[Verdict, str]:
    """Return the overall verdict and its sentence. What an installation hides on purpose does not count."""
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


def _examine_all(app: App) -> tuple[dict[str, Finding], bool]:
    """Check Redis and the installation to which it belongs; return the findings, and whether Redis was reached."""
    from koncli.doctor.installation import installation, namespace, refused, why_redis_is_down

    findings, reached = _examine_redis(app)
    # The controllers' namespace if none of them is the leader, else "".
    vacancy = _leaderless_namespace(app) if reached and "owner" in findings else ""
    cluster = app.cluster
    if cluster is None or (reached and not cluster.has_redis):  # this Redis was not found through a cluster
        if "owner" in findings:  # else no controller uses this Redis
            findings["install"] = installation(None, None, vacancy)
        return findings, reached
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
    return findings, reached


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


def _document(name: str, finding: Finding) -> dict[str, str]:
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


def _text(app: App, findings: dict[str, Finding], verdict: Verdict, summary: str) -> str:
    """Return a line for each check with its remedy below, and the overall verdict."""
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
    skipped = sum(finding is NOT_REACHED for finding in findings.values())
    if skipped:
        summary += f"; {skipped} checks were skipped"
    return "\n".join([*lines, f"{app.out.paint(verdict, COLORS[verdict])}: {summary}"])
