"""`make scenarios`: plays generated scenarios on the cluster of KONDUCTOR_E2E_KUBECONFIG, and judges them."""

import os
import shlex
import time
from pathlib import Path
from typing import TYPE_CHECKING

import click

from tests.e2e.cluster import install
from tests.e2e.scenarios import runner
from tests.e2e.scenarios.known_faults import EXAMPLES, KNOWN_FAULTS, REPAIRED
from tests.e2e.scenarios.scenario import Scenario, all_pairs, at_random, parse
from tools.binaries import MissingProgramError, find

if TYPE_CHECKING:
    from tests.e2e.scenarios.verdicts import Verdict

REPORTS = Path("build/scenarios")


def choose(seed: int, only: str, fixed: str, more: int | None) -> list[Scenario]:
    """Return the scenarios that the options ask for. Raises `ValueError`."""
    if only and (fixed or more):
        raise ValueError("ONLY names its scenarios; leave out WITH and MORE")
    examples = [Scenario(parse(text)) for text in dict.fromkeys(EXAMPLES.values())]
    if only == "known":
        return examples
    if only == "repaired":
        return [Scenario(parse(text)) for text in dict.fromkeys(REPAIRED.values())]
    if only:
        return [_named(text.strip()) for text in only.split(";") if text.strip()]
    if fixed:
        return at_random(seed, 12 if more is None else more, parse(fixed))
    # The examples do not depend on the seed.
    return all_pairs(seed) + at_random(seed, more or 0, {}) + (examples if seed == 1 else [])


def _named(text: str) -> Scenario:
    if "=" in text:
        return Scenario(parse(text))
    if text not in EXAMPLES:
        raise ValueError(f"{text!r} is neither DIMENSION=VALUE nor a known fault: {', '.join(EXAMPLES)}")
    return Scenario(parse(EXAMPLES[text]))


@click.command(help=__doc__)
@click.option("--seed", default=1)
@click.option("--only", default="", help="Scenarios or known faults, separated by semicolons; `known` or `repaired`.")
@click.option("--with", "fixed", default="", help="Values of random scenarios, which take the place of the pairs.")
@click.option("--more", type=click.IntRange(0), help="The number of random scenarios.")
@click.option("--at-once", type=click.IntRange(1), default=runner.AT_ONCE)
@click.option("--repeat-with", multiple=True, help="A variable of make, for the command that repeats a scenario.")
@click.option("--list", "only_lists", is_flag=True, help="Print the scenarios. This needs no cluster.")
def main(*, seed, only, fixed, more, at_once, repeat_with, only_lists):
    try:
        scenarios = choose(seed, only, fixed, more)
    except ValueError as error:
        raise click.ClickException(str(error)) from None
    if not scenarios:
        raise click.ClickException("no scenario is chosen; name one in ONLY, or raise MORE")
    try:
        find("promtool")
    except MissingProgramError:
        raise click.ClickException("the judge needs promtool for the alerts: apt-get install prometheus") from None
    if only_lists:
        click.echo("\n".join(f"{number:3} {scenario}" for number, scenario in enumerate(scenarios, 1)))
        return
    if not os.environ.get("KONDUCTOR_E2E_KUBECONFIG"):
        raise click.ClickException("KONDUCTOR_E2E_KUBECONFIG names no cluster; run `make scenarios`")
    for name in ("KONDUCTOR_REDIS_URL", "KONDUCTOR_CONTEXT"):
        os.environ.pop(name, None)
    os.environ["KUBECONFIG"] = os.environ["KONDUCTOR_E2E_KUBECONFIG"]
    install()
    options = shlex.join(variable for variable in repeat_with if not variable.endswith("="))
    verdicts = _play(scenarios, at_once, "chosen" if only else f"{'random' if fixed else 'pairs'}-seed-{seed}", options)
    raise SystemExit(int(any(verdict.has_failed for verdict in verdicts)))


def _play(scenarios: list[Scenario], at_once: int, origin: str, options: str) -> list[Verdict]:
    start = time.monotonic()
    folder = REPORTS / origin
    folder.mkdir(parents=True, exist_ok=True)
    for report in [*folder.glob("scenario-*.txt"), *folder.glob("verdicts.txt")]:
        report.unlink()

    def tell(verdict: Verdict) -> None:
        (folder / f"scenario-{verdict.number}.txt").write_text(verdict.report(origin, options), encoding="utf-8")
        click.echo(f"{time.monotonic() - start:5.0f} s  scenario {verdict.number}: {verdict}")

    click.echo(f"scenarios: {len(scenarios)}; their reports go to {folder}")
    verdicts = runner.play(scenarios, tell, at_once)
    (folder / "verdicts.txt").write_text("".join(f"{v.number} {v}: {v.scenario}\n" for v in verdicts), encoding="utf-8")
    failed = [verdict for verdict in verdicts if verdict.has_failed]
    for verdict in failed:
        click.echo(verdict.report(origin, options))
    groups = {f"known fault {name}": [v for v in verdicts if name in v.known_faults] for name in KNOWN_FAULTS}
    groups["the event found nothing to hit"] = [verdict for verdict in verdicts if verdict.has_missed_event]
    for label, group in (groups | {"FAILED": failed}).items():
        if group:
            click.echo(f"{label}: in {', '.join(str(verdict.number) for verdict in group)}")
    passed = sum(not verdict.findings and not verdict.has_failed for verdict in verdicts)
    expected = len(verdicts) - passed - len(failed)
    click.echo(
        f"{passed} passed, {expected} failed as expected, {len(failed)} failed in {time.monotonic() - start:.0f} s"
    )
    return verdicts


if __name__ == "__main__":
    main()
