"""The scenarios of a seed, and the options of `make scenarios` that choose others."""

from itertools import combinations

import pytest
from click.testing import CliRunner

from konductor_core.pods.parsed_annotations import ParsedAnnotations
from tests.e2e.scenarios.__main__ import choose, main
from tests.e2e.scenarios.manifests import Manifests
from tests.e2e.scenarios.runner import waves
from tests.e2e.scenarios.scenario import all_pairs, at_random, conflict
from tests.e2e.scenarios.table import TABLE


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.extended
@pytest.mark.weekly
def test_every_two_values_that_go_together_meet(seed):
    values = [(dimension, name) for dimension in TABLE for name in TABLE[dimension]]
    valid = {pair for pair in combinations(values, 2) if len(dict(pair)) == 2 and not conflict(dict(pair))}
    assert {pair for scenario in all_pairs(seed) for pair in combinations(scenario.values.items(), 2)} == valid


def test_values_need_only_values_that_exist():
    for value in (value for values in TABLE.values() for value in values.values()):
        for dimension, names in value.needs.items():
            assert set(names) <= set(TABLE[dimension])


def test_the_seed_alone_chooses_the_scenarios():
    first, again, other = ([str(scenario) for scenario in at_random(seed, 5, {})] for seed in (1, 1, 2))
    assert first == again != other


def test_the_printed_values_repeat_a_scenario():
    scenarios = at_random(1, 30, {})
    repeated = choose(2, "; ".join(map(str, scenarios)), "", None)
    assert [scenario.values for scenario in repeated] == [scenario.values for scenario in scenarios]


def test_random_scenarios_have_the_fixed_values():
    scenarios = choose(1, "", "hold=job lock=Skip", 20)
    assert [(scenario["hold"], scenario["lock"]) for scenario in scenarios] == [("job", "Skip")] * 20


def test_wait_for_is_the_only_wait_of_the_second_step():
    (scenario,) = choose(1, "behind=wait-for", "", None)
    job = Manifests(scenario, "ns", "ns", "recorder", "node", "batch").job(scenario.test)
    annotations = job["spec"]["template"]["metadata"]["annotations"]
    waits = {name: value for name, value in annotations.items() if "wait" in name}
    assert waits == {"konductor.io/wait-for": f"job/{scenario.deploy.name}"}


@pytest.mark.parametrize(
    "values, name, of_run, of_rival",
    [
        ("sidecar=not-in-run", "sidecar", "false", None),
        ("sidecar=not-in-rivals", "sidecar", None, "false"),
        ("sidecar=not-in-rivals hold=job", "hold-until", "job", None),
        ("sidecar=not-in-rivals on-lost=signal", "on-lost", "signal", None),
        ("sidecar=not-in-rivals acquire-for=init", "acquire-for", "work", None),
        ("sidecar=not-in-run early-release=ready", "early-release", "ready", None),
        ("sidecar=not-in-rivals early-release=ready", "early-release", None, "ready"),
        ("sidecar=not-in-run early-release=ready", "sidecar", None, None),
        ("early-release=koncli", "early-release", None, None),
        ("sidecar=not-in-rivals early-release=koncli", "sidecar", None, "false"),
        ("acquire-for=init on-lost=continue", "on-lost", "continue", "continue"),
        ("locked-by=api", "api", "true", None),
        ("locked-by=api", "acquire-mutex", None, "staging"),
        ("locked-by=script", "api", None, None),
        ("locked-by=script", "acquire-mutex", None, "staging"),
        ("acquire-for=init on-lost=delete-pod", "on-lost", None, None),
    ],
)
def test_annotations_fit_the_containers_of_each_run(values, name, of_run, of_rival):
    (scenario,) = choose(1, values, "", None)
    manifests = Manifests(scenario, "ns", "ns", "recorder", "node", "batch")
    for step, expected in ((scenario.deploy, of_run), (scenario.newer[0], of_rival)):
        annotations = manifests.job(step)["spec"]["template"]["metadata"]["annotations"]
        assert annotations.get(f"konductor.io/{name}") == expected


@pytest.mark.parametrize("owner", ["api", "script"])
def test_the_pods_of_an_app_that_locks_itself_have_valid_annotations(owner):
    for scenario in at_random(1, 40, {"locked-by": owner}):
        manifests = Manifests(scenario, "ns", "host" if scenario["shared"] == "yes" else "ns", "", "node", "batch")
        for step in (scenario.deploy, scenario.test):
            annotations = manifests.job(step)["spec"]["template"]["metadata"]["annotations"]
            assert not ParsedAnnotations.from_annotations(annotations).acquires


def test_each_scenario_is_in_one_wave_of_its_own_outage_that_fits_the_cluster():
    planned = list(waves(at_random(1, 50, {}), 4))
    assert sorted(number for wave in planned for number in wave.members) == list(range(1, 51))
    assert all(len(wave.members) <= 4 for wave in planned)
    assert all(member.traits.outage is wave.outage for wave in planned for member in wave.members.values())


@pytest.mark.parametrize(
    "options, message",
    [
        (["--only", "lok=Skip"], "'lok' is no dimension; choose from work,"),
        (["--only", "lock=skip"], "lock has no value 'skip'; choose from Queue, Skip,"),
        (["--only", "work=tool hold=job"], "hold=job does not go with work=tool"),
        (["--with", "work=tool hold=job"], "hold=job does not go with work=tool"),
        (["--only", "hold=job", "--more", "3"], "leave out WITH and MORE"),
        (["--only", "typo"], "neither DIMENSION=VALUE nor a known fault"),
        (["--only", "lock=Skip lock=Queue"], "lock has two values"),
        (["--only", ";"], "no scenario is chosen"),
    ],
)
def test_wrong_options_are_refused_before_a_cluster_starts(options, message):
    result = CliRunner().invoke(main, ["--list", *options])
    assert (result.exit_code, message in result.output) == (1, True)
