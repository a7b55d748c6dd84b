"""When the Sentinels confirm a master whose replica does not acknowledge."""

import math

import pytest
import redis

from konductor_core.drivers._sync.promotions import is_replaced
from konductor_core.drivers._sync.sentinels import Sentinels
from konductor_core.drivers.credentials import fixed
from konductor_core.drivers.options import Options

MASTER = ("10.0.0.1", 6379)
HEALTHY = {"name": "m", "ip": "10.0.0.1", "port": "6379", "flags": "master", "num-slaves": "1"}
ANSWERS = {
    "yes": {},
    "failover": {"flags": "master,failover_in_progress,force_failover"},
    "replaced": {"flags": "master,failover_in_progress", "failover-state": "reconf_slaves"},
    "promoted": {"ip": "10.0.0.2", "flags": "s_down,master,failover_in_progress", "failover-state": "reconf_slaves"},
    "down": {"flags": "s_down,master"},
    "condemned": {"flags": "s_down,o_down,master"},
    "unreached": {"last-ok-ping-reply": "4000"},
    "another": {"ip": "10.0.0.2"},
    "unknown": {"name": "other"},
}


def sentinels_that_say(*answers):
    """Return Sentinels with these answers, and the list of the answers that were asked for."""
    asked = []

    def ask(host, *_, until):
        answer = answers[host[1]]
        asked.append(answer)
        if answer == "silent":
            raise redis.TimeoutError
        fields = {**HEALTHY, "num-other-sentinels": "2", "last-ok-ping-reply": "900", **ANSWERS[answer]}
        return [[word for pair in fields.items() for word in pair]]

    hosts = [("sentinel", number) for number in range(len(answers))]
    sentinels = Sentinels(hosts, "m", Options(fixed(None, None), 1, 1, {}))
    sentinels.ask = ask
    return sentinels, asked


@pytest.mark.parametrize(
    "answers, is_confirmed",
    [
        ("yes", True),
        ("yes yes yes", True),
        ("silent yes yes", True),
        ("yes silent silent", False),
        ("yes silent", False),
        ("silent", False),
        ("promoted yes yes", True),
        *[(f"yes yes {answer}", False) for answer in ANSWERS if answer not in {"yes", "promoted"}],
    ],
)
def test_a_majority_must_answer_and_none_may_doubt(answers, is_confirmed):
    sentinels, _ = sentinels_that_say(*answers.split())
    assert sentinels.confirm(MASTER, math.inf) is is_confirmed


@pytest.mark.parametrize(
    "answers, is_confirmed",
    [
        ("down yes yes", True),
        ("yes unreached yes", True),
        ("yes down unreached", False),
        ("yes down silent", False),
        *[(f"yes yes {answer}", False) for answer in ("failover", "replaced", "condemned", "another", "unknown")],
    ],
)
def test_while_a_replica_follows_a_minority_may_be_cut_off_from_the_master(answers, is_confirmed):
    sentinels, _ = sentinels_that_say(*answers.split())
    assert sentinels.confirm(MASTER, math.inf, has_replica=True) is is_confirmed


def test_a_silent_sentinel_does_not_delay_every_call(monkeypatch):
    monkeypatch.setattr("konductor_core.drivers._sync.witnesses.SILENT_FOR", 3600)
    sentinels, asked = sentinels_that_say("silent", "yes", "yes")
    assert all(sentinels.confirm(MASTER, math.inf) for _ in range(3))
    assert asked.count("silent") == 1


def replicas_of(*answers):
    """Return Sentinels that answer SENTINEL REPLICAS with an error, or with a replica for each dict of its fields."""

    def ask(host, *_, until):
        if isinstance(answers[host[1]], Exception):
            raise answers[host[1]]
        usual = {
            "ip": "10.0.0.2",
            "port": "6379",
            "flags": "slave",
            "last-ok-ping-reply": "9",
            "master-link-down-time": 0,
        }
        return [[word for pair in (usual | fields).items() for word in pair] for fields in answers[host[1]]]

    sentinels, _ = sentinels_that_say(*answers)
    sentinels.ask = ask
    return sentinels


@pytest.mark.parametrize(
    "answers, acks, expected",
    [
        pytest.param([[{}, {"last-ok-ping-reply": "4000"}]], 1, False, id="a dead replica"),
        pytest.param([[{"ip": MASTER[0]}]], 1, True, id="the master is a replica now"),
        pytest.param([[{"ip": MASTER[0], "flags": "slave,promoted"}]], 0, False, id="the failover to it goes on"),
        pytest.param([redis.TimeoutError(), [{"ip": MASTER[0]}]], 1, True, id="the first Sentinel is silent"),
    ],
)
def test_the_list_of_replicas_can_decide_without_asking_one(answers, acks, expected):
    assert is_replaced(MASTER, acks, replicas_of(*answers), None, math.inf) is expected


def test_silent_sentinels_do_not_rule_out_a_promotion():
    with pytest.raises(redis.TimeoutError):
        is_replaced(MASTER, 1, replicas_of(redis.TimeoutError()), None, math.inf)
