"""A scenario is one value of each dimension. A seed gives scenarios that cover all pairs, and further ones."""

import random
from itertools import combinations, product

import covertable

from tests.e2e.scenarios.steps import RUN, Step
from tests.e2e.scenarios.table import TABLE, WRITE, Traits

DEFAULTS = {dimension: next(iter(values)) for dimension, values in TABLE.items()}


class Scenario:
    """`scenario["hold"]` is the name of a value. Raises `ValueError` for values that do not go together."""

    def __init__(self, values: dict[str, str]) -> None:
        self.values = DEFAULTS | values
        if reason := conflict(self.values):
            raise ValueError(reason)
        self.traits = traits = _traits(self.values)
        self.lock_name = "staging/eu" if traits.lock_spec.get("keyed") else "staging"
        self.lock = f"{traits.lock_kind.lower()}/{self.lock_name}"
        self.on_conflict = traits.lock_spec.get("onConflict", "Queue")
        self.deploy, self.test = self._step("deploy", RUN, "tested"), self._step("test", RUN, "tested")
        self.deploy = self.deploy._replace(width=traits.deploy_spec.get("completions", 1), locks_schema=False)
        if self["behind"] != "nothing":
            self.deploy = self.deploy._replace(arrives_at=f"barrier/deployed/{RUN}", arrives_on=self["arrive-on"])
            awaited = {"barrier": self.deploy.arrives_at, "gate": "gate/deployed", "wait-for": f"job/deploy-{RUN}"}
            awaited["selector"] = awaited["wait-for"]  # which `Manifests` writes as a selector of this one Job
            self.test = self.test._replace(waits_for=awaited[self["behind"]])
        # A gate's condition on a Job knows neither tasks nor `arrive-on`.
        self.has_gate_on_barrier = self["behind"] == "gate" and (
            self["work"] == "tool" or self["arrive-on"] != "success"
        )
        self.chosen = self.deploy if self["step"] == "deploy" else self.test
        self.older = [self._step("patch", run, "patched") for run in traits.older]
        self.newer = [self._step("patch", run, "patched") for run in traits.newer]
        self.steps = {step.name: step for step in (*self.older, self.deploy, self.test, *self.newer)}

    def __getitem__(self, dimension: str) -> str:
        return self.values[dimension]

    def __str__(self) -> str:
        """The values that are not defaults, as `parse` reads them."""
        words = [f"{dimension}={value}" for dimension, value in self.values.items() if value != DEFAULTS[dimension]]
        return " ".join(words) or "event=none"

    def limit(self, spec: dict) -> int:
        """Return the permits that the lock has under a spec."""
        if self.traits.lock_kind == "RWMutex":
            return WRITE
        return spec.get("permits") or len(spec.get("slots", ())) or 1

    def retries(self, step: Step) -> int:
        retries = max(1, self.traits.retries) if step == self.chosen else self.traits.retries_of_others
        is_evicted = self["event"] in {"eviction", "node-cut-off"}
        if is_evicted and (self["behind"], step.run) == ("nothing", self.chosen.run):
            retries = max(1, retries)  # without an order, the other step may be at work, and be evicted instead
        # Guarantee "A pod without a sidecar starts only on a confirmed grant": "After `schedule-timeout` or
        # `start-timeout`, the pod is deleted if others need its permits."
        if self["room"] == "full-node" and self.is_large(step) and not self.has_sidecar(step):
            retries += 2  # two other pods may take the node in turn
        return retries

    def has_sidecar(self, step: Step) -> bool:
        return step.run not in self.traits.without_sidecar

    def locked_by(self, step: Step) -> str:
        """Return the step's value of `locked-by`. The rivals always lock by annotations."""
        return self["locked-by"] if step.run == RUN else "annotation"

    def locks_itself(self, step: Step) -> bool:
        return self.locked_by(step) != "annotation"

    def is_stopped_after_loss(self, step: Step) -> bool:
        # Guarantee "A lock lasts as long as its owner": "Nothing stops a script that has lost its lock"
        # A pod with only the local API has `on-lost: continue`.
        return self["on-lost"] != "continue" and not self.locks_itself(step)

    def releases_when_ready(self, step: Step) -> bool:
        """Return whether the step's apps give up their locks as they become ready, and then run on."""
        if self["early-release"] == "ready":
            return not self.has_sidecar(step)
        return self["early-release"] == "koncli"

    def hold_of(self, step: Step) -> str:
        """Return the step's value of `hold`. Rivals without a sidecar have no hold, but compete with the run's."""
        return self["hold"] if self.has_sidecar(step) else "none"

    def is_large(self, step: Step) -> bool:
        """Tell whether the step's pods compete for the room that only one pod has."""
        return self["room"] != "enough" and (step == self.chosen or step.run != RUN)

    def _step(self, task: str, run: str, barrier: str) -> Step:
        amount = dict(zip(("v1", "v2", "v3", "v4"), self.traits.amounts, strict=True))[run]
        permits = {"": 1, "read": 1, "write": WRITE}.get(amount) or int(amount)
        end = f"barrier/{barrier}/{run}"
        return Step(f"{task}-{run}", run, 1, amount, permits, self["several"] == "yes", "", end, "success", end)


def _traits(values: dict[str, str]) -> Traits:
    traits = Traits()
    for dimension, name in values.items():
        for trait, setting in TABLE[dimension][name].traits.items():
            if isinstance(setting, dict):
                getattr(traits, trait).update(setting)
            elif trait == "retries":
                traits.retries += setting
            else:
                setattr(traits, trait, setting)
    return traits


def parse(text: str) -> dict[str, str]:
    """Read `lock=Skip hold=job`. Raises `ValueError`."""
    values = {}
    for word in text.split():
        dimension, _, name = word.partition("=")
        if dimension not in TABLE:
            raise ValueError(f"{dimension!r} is no dimension; choose from {', '.join(TABLE)}")
        if name not in TABLE[dimension]:
            raise ValueError(f"{dimension} has no value {name!r}; choose from {', '.join(TABLE[dimension])}")
        if values.setdefault(dimension, name) != name:
            raise ValueError(f"{dimension} has two values; a semicolon separates scenarios")
    return values


def conflict(values: dict[str, str]) -> str:
    """Return why some values do not go together, or nothing."""
    for dimension, name in values.items():
        for other, allowed in TABLE[dimension][name].needs.items():
            if other in values and values[other] not in allowed:
                return f"{dimension}={name} does not go with {other}={values[other]}; choose {' or '.join(allowed)}"
    return ""


def at_random(seed: int, count: int, fixed: dict[str, str]) -> list[Scenario]:
    """Return scenarios that have the fixed values. Raises `ValueError` if those do not go together."""
    if reason := conflict(fixed):
        raise ValueError(reason)
    chance = random.Random(f"further/{seed}")
    return [Scenario(_completed(fixed, chance)) for _ in range(count)]


def all_pairs(seed: int) -> list[Scenario]:
    """Return scenarios in which every two values that go together meet at least once."""
    # The two longest dimensions need a row for each of their pairs. covertable would fill most of these rows with
    # defaults, so they are given to it, with their other values spread evenly over the longest.
    chance = random.Random(seed)
    longest, second = sorted(TABLE, key=lambda dimension: -len(TABLE[dimension]))[:2]
    presets = []
    pairs = list(product(TABLE[longest], TABLE[second]))
    chance.shuffle(pairs)
    for first, other in pairs:
        if not conflict(pair := {longest: first, second: other}):
            presets.append(_completed(pair, chance, [row for row in presets if row[longest] == first]))
    factors = {dimension: list(values) for dimension, values in TABLE.items()}
    return [Scenario(row) for row in covertable.make(factors, presets=presets, constraints=_constraints(), salt=seed)]


def _completed(fixed: dict[str, str], chance: random.Random, siblings=()) -> dict[str, str]:
    """Choose the other values, first those that no sibling has."""
    values = dict(fixed)
    for dimension, choices in TABLE.items():
        if dimension not in values:
            valid = [name for name in choices if not conflict(values | {dimension: name})]
            names = [name for name in valid if all(row[dimension] != name for row in siblings)] or valid
            (values[dimension],) = chance.choices(names, [choices[name].weight for name in names])
    return values


def _constraints() -> list[dict]:
    """Return one constraint for each two dimensions. covertable evaluates them very often, so each is one lookup."""
    dimensions = [(one, other) for one, other in combinations(TABLE, 2) if _excluded_pairs(one, other)]
    return [_constraint(one, other) for one, other in dimensions]


def _excluded_pairs(one: str, other: str) -> set[tuple[str, str]]:
    return {pair for pair in product(TABLE[one], TABLE[other]) if conflict(dict(zip((one, other), pair, strict=True)))}


def _constraint(one: str, other: str) -> dict:
    excluded = _excluded_pairs(one, other)
    return {"operator": "fn", "requires": [one, other], "evaluate": lambda row: (row[one], row[other]) not in excluded}
