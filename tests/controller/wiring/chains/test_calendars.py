"""Generated nights of one export for each customer, and a report: on ordinary days, and on those that differ."""

import random
from datetime import UTC, date, datetime, time, timedelta
from typing import NamedTuple
from zoneinfo import ZoneInfo

import pytest

from konductor_core.rules.schedules import SCHEDULED
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.chains.night import POD_SPEC, SEEDS, Night
from tests.controller.wiring.waiting.revisions import create, owned_by

pytestmark = pytest.mark.skipping_loop

ZONE = ZoneInfo("Europe/Berlin")
DAYS = {
    "added customer": date(2026, 12, 14),
    "suspended": date(2026, 12, 14),
    "weekday": date(2026, 12, 11),
    "weekend": date(2026, 12, 12),
    "clocks go forward": date(2026, 3, 29),
    "clocks go back": date(2026, 10, 25),
}
EVERY_HOUR = tuple(range(24))


class Customer(NamedTuple):
    """The CronJob of one export, which starts at half past some hours."""

    name: str
    hours: tuple[int, ...]
    only_weekdays: bool = False
    first_hour: int = 0
    """Before this hour, the CronJob was suspended or did not exist."""
    is_suspended: bool = False

    def cron_job(self, wait_for=""):
        annotations = {"konductor.io/run": "$(scheduled:%Y-%m-%d)"}
        if wait_for:
            annotations["konductor.io/wait-for"] = wait_for
        spec = {"backoffLimit": 0, "template": {"metadata": {"annotations": annotations}, "spec": POD_SPEC}}
        template = {"metadata": {"labels": {"stage": "report" if wait_for else "export"}}, "spec": spec}
        schedule = f"30 {','.join(map(str, self.hours))} * * {'1-5' if self.only_weekdays else '*'}"
        return {
            "apiVersion": "batch/v1",
            "kind": "CronJob",
            "spec": {"schedule": schedule, "timeZone": ZONE.key, "suspend": self.is_suspended, "jobTemplate": template},
        }

    def job(self, moment, wait_for=""):
        template = self.cron_job(wait_for)["spec"]["jobTemplate"]
        metadata = owned_by("CronJob", self.name, **template["metadata"]["labels"])["metadata"]
        metadata |= {"name": self.job_name(moment), "annotations": {SCHEDULED: moment.isoformat()}}
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": template["spec"]}

    def job_name(self, moment):
        return f"{self.name}-{int(moment.timestamp()) // 60}"

    def ticks(self, day):
        """Return the times of a day at which a clock on the wall shows one of the schedule's times."""
        if self.only_weekdays and day.weekday() > 4:
            return []
        first = datetime.combine(day, time(0, 30), ZONE).astimezone(UTC)
        moments = [(first + timedelta(hours=hours)).astimezone(ZONE) for hours in range(26)]
        return [moment for moment in moments if moment.date() == day and moment.hour in self.hours]

    def missed(self, day):
        """Return the times whose Jobs the report needs, and Kubernetes does not make."""
        times = [moment for moment in self.ticks(day) if moment.hour < self.first_hour]
        # docs/wait-for.md: "When the clocks skip a scheduled time, … that Job is due an hour later."
        if day == DAYS["clocks go forward"] and 2 in self.hours and 3 not in self.hours:
            times.append(datetime.combine(day, time(3, 30), ZONE))
        return times


def customers_of(kind_of_day, choose):
    """Return some customers, of which the first makes the day differ, and the last has the day's last Job."""
    first = {
        "added customer": Customer("first", (1, 13), first_hour=12),
        "suspended": Customer("first", (1, 13), first_hour=24, is_suspended=True),
        "weekday": Customer("first", (1,), only_weekdays=True),
        "weekend": Customer("first", (1,), only_weekdays=True),
    }.get(kind_of_day, Customer("first", (2,)))
    hours = [choose.choice([(0,), (2, 3), (2, 14)]) for _ in range(choose.randint(0, 2))]
    others = [Customer(f"other{number}", each) for number, each in enumerate(hours)]
    return [first, *others, Customer("last", EVERY_HOUR if kind_of_day.startswith("clocks") else (23,))]


@pytest.mark.parametrize("seed", SEEDS[: len(SEEDS) // 12])
@pytest.mark.parametrize("kind_of_day", DAYS)
async def test_the_report_follows_each_due_job_and_the_tools_name_the_missed_ones(
    world, monkeypatch, kind_of_day, seed
):
    day = DAYS[kind_of_day]
    customers = customers_of(kind_of_day, random.Random(f"{kind_of_day} {seed}"))
    # A selector by owner is blocked on its CronJob's day off, so it suits only the CronJobs that work on every day.
    by_owner = ", ".join(
        f"cronjob/{customer.name}" for customer in customers if customer.ticks(day) or customer.missed(day)
    )
    wait_for = by_owner if seed % 2 else "job[stage=export]"
    night = Night(world, monkeypatch)
    kubernetes = night.kubernetes
    await night.install()
    report = Customer("report", (4,))
    for customer in (*customers, report):
        create(world, ObjectRef("CronJob", "etl", customer.name), customer.cron_job(wait_for * (customer is report)))
    (report_time,) = report.ticks(day)
    report_job = report.job_name(report_time)
    kubernetes.add_job(report.job(report_time, wait_for), seconds=1, exit_code=0)

    async def run(customer, moment):
        assert report_job not in kubernetes.outcomes, (customer, moment)
        kubernetes.add_job(customer.job(moment), seconds=1, exit_code=0)
        await night.until(lambda: customer.job_name(moment) in kubernetes.outcomes, 3)

    ticks = [(each, moment) for each in customers for moment in each.ticks(day) if moment.hour >= each.first_hour]
    for customer, moment in sorted(ticks, key=lambda tick: tick[1].timestamp()):
        await run(customer, moment)

    missed = [(customer, moment) for customer in customers for moment in customer.missed(day)]
    if missed:
        await world.wait(5)
        causes = night.causes()
        said = " ".join(cause["text"] for cause in causes)
        assert all(f"cronjob/{customer.name} for {moment.isoformat()}" in said for customer, moment in missed), said
        assert (said.count("the Job of"), "suspended" in said) == (len(missed), kind_of_day == "suspended"), said
        commands = {remedy["command"] for cause in causes for remedy in cause["remedies"] if "command" in remedy}
        assert commands == {f"koncli rerun --run {day} -n etl"}
        assert night.jobs_of_rerun(str(day)) == {customer.job_name(moment) for customer, moment in missed}
    for customer, moment in missed:
        await run(customer, moment)
    await night.until(lambda: report_job in kubernetes.outcomes, 3)
    assert (kubernetes.outcomes[report_job], night.causes()) == ("Complete", [])
