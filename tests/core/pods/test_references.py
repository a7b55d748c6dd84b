"""Keys, lists and switches as people write them in annotations and conditions."""

import pytest

from koncli.commands.check import examine
from konductor_core.check.documents import split_documents
from konductor_core.errors import InvalidInput
from konductor_core.models import Condition
from konductor_core.models.manifests import parse_documents
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.variables import Variables
from konductor_core.values.amounts import leased_object
from konductor_webhook.admit import review
from konductor_webhook.injection.containers import Defaults


def pod(annotation, value, command=("true",)):
    spec = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i", "command": [*command]}]}
    metadata = {"name": "p", "labels": {"day": "20261224"}, "annotations": {f"konductor.io/{annotation}": value}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def parsed(annotation, value):
    metadata = pod(annotation, value)["metadata"]
    return ParsedAnnotations.from_annotations(Variables(metadata["labels"], metadata["annotations"], "none").replaced())


def verdict(document):
    return review(document, Defaults(image="i"), {})


@pytest.mark.parametrize(
    "annotation,value,key,rest",
    [
        ("wait-barrier", "b/2026-12-24T02:30", "2026-12-24T02:30", None),
        ("wait-barrier", "b/2026-12-24T02:30:00+01:00", "2026-12-24T02:30:00+01:00", None),
        ("wait-barrier", "b/2026-12-24T02:30:1h", "2026-12-24T02:30", 3_600_000),
        ("wait-barrier", "b/dt=2026-12-24:1 hour", "dt=2026-12-24", 3_600_000),
        ("wait-barrier", "b/x:0", "x", 0),
        ("wait-barrier", "b/dt=$(label:day)", "dt=20261224", None),
        ("acquire-mutex", "m/dt=2026-12-24", "dt=2026-12-24", 1),
        ("acquire-mutex", "m/dt=$(label:day)", "dt=20261224", 1),
        ("acquire-mutex", "m/year=2026/day=1", "year=2026/day=1", 1),
        ("acquire-rwmutex", "m/dt=2026-12-24=read", "dt=2026-12-24", 1),
        ("acquire-rwmutex", "m/region=eu", "region=eu", 1_000_000),
        ("acquire-semaphore", "s/dt=2026-12-24", "dt=2026-12-24", 1),
        ("acquire-semaphore", "s/dt=2026-12-24=3", "dt=2026-12-24", 3),
        ("acquire-semaphore", "s/acme=3", "acme", 3),
        ("acquire-semaphore", "s/year=2026/month=12", "year=2026/month=12", 1),
    ],
)
def test_a_key_ends_only_where_a_timeout_or_an_amount_follows(annotation, value, key, rest):
    wanted = parsed(annotation, value)
    (found,) = (*wanted.waits, *wanted.acquires)
    assert (found.key, found.timeout_ms if wanted.waits else found.permits) == (key, rest)


@pytest.mark.parametrize(
    "annotation,value,meant,literal",
    [
        ("acquire-mutex", "table/orders:10m", "write table/orders and", "table/orders%3A10m"),
        ("acquire-semaphore", "api/acme:1h=2", "write api/acme and", "api/acme%3A1h"),
        ("arrive-barrier", "done/a:1h", "write done/a and", "done/a%3A1h"),
        ("acquire-mutex", "part/a part/b", "part/a, part/b", "part/a%20part/b"),
        ("wait-barrier", "part/a;part/b:1h", "part/a, part/b", "part/a%3Bpart/b"),
        ("acquire-mutex", "part/${CUSTOMER}", "part/$(label:NAME)", "part/%24%7BCUSTOMER%7D"),
        ("acquire-mutex", "part/{{ .id }}", "part/$(label:NAME)", "part/%7B%7B%20.id%20%7D%7D"),
        ("acquire-mutex", "file/Sales 2026/q1.csv", "looks like several objects", "file/Sales%202026/q1.csv"),
        ("acquire-mutex", "file/SYS$USERS", "has a variable", "file/SYS%24USERS"),
    ],
)
def test_a_typo_is_refused_with_both_spellings(annotation, value, meant, literal):
    found = verdict(pod(annotation, value))
    assert (meant in found.refusal, literal in found.refusal) == (True, True)
    assert literal in str(checked(str(pod(annotation, value))).findings)
    assert verdict(pod(annotation, literal)) == type(found)()


@pytest.mark.parametrize(
    "annotation,value,meant,literal",
    [
        ("wait-barrier", "b/2026-12-14:30", "write 30s", "b/2026-12-14%3A30"),
        *(
            ("acquire-rwmutex", f"m/x={mode}", "neither read nor write", f"m/x%3D{mode}")
            for mode in ("reed", "ro", "RW", "W", "readonly", "read-only", "shared", "exclusive", "writer")
        ),
        *(("acquire-semaphore", f"s/x={amount}", "permits", f"s/x%3D{amount}") for amount in ("two", "all", "2x")),
    ],
)
def test_a_misspelled_amount_or_timeout_is_refused_with_both_spellings(annotation, value, meant, literal):
    refusal = verdict(pod(annotation, value)).refusal
    assert meant in refusal
    assert literal in refusal
    assert verdict(pod(annotation, literal)) == type(verdict(pod(annotation, literal)))()


def test_the_annotations_of_a_pod_that_runs_with_a_slip_are_still_read():
    assert parsed("acquire-mutex", "table/orders:10m").acquires[0].key == "orders:10m"


@pytest.mark.parametrize(
    "value,spelling",
    [
        ("m/2026-12-24T02:30", "m/2026-12-24T02%3A30"),
        ("m/a b", "m/a%20b"),
        ("m/id=2", "m/id%3D2"),
        ("m/id=1", "m/id%3D1"),
    ],
)
def test_what_can_be_a_real_key_gets_a_warning(value, spelling):
    found = verdict(pod("acquire-mutex", value))
    assert (found.refusal, [spelling in each for each in found.warnings]) == (None, [True])


@pytest.mark.parametrize(
    "annotation,value,warns",
    [
        ("acquire-rwmutex", "m/dt=2026-12-24", True),
        ("acquire-semaphore", "m/dt=2026-12-24", True),
        ("acquire-semaphore", "m/dt=2026/orders", True),
        ("acquire-rwmutex", "m/dt=2026/orders=read", True),
        ("acquire-rwmutex", "m/dt=2026-12-24=read", False),
        ("acquire-semaphore", "m/year=2026/month=12", False),
        ("acquire-semaphore", "m/acme=2", False),
        ("acquire-semaphore", "m=2", False),
        ("acquire-mutex", "m/dt=2026-12-24", False),
    ],
)
def test_an_equals_sign_that_is_read_as_part_of_the_key_gets_a_warning(annotation, value, warns):
    found = verdict(pod(annotation, value))
    assert (found.refusal, bool(found.warnings)) == (None, warns)


def test_the_library_logs_a_typo_and_takes_the_key(caplog):
    assert leased_object("mutex/file/BTC-USD:5m")[2] == "BTC-USD:5m"
    assert "BTC-USD%3A5m" in caplog.text


@pytest.mark.parametrize("value", ["a,b,", "a\nb\n", "a,\nb,\n", "a\r\n\r\n  b"])
def test_a_list_may_have_lines_and_a_trailing_comma(value):
    assert [each.name for each in parsed("wait-barrier", value).waits] == ["a", "b"]


def test_a_switch_is_read_in_any_case():
    assert (parsed("api", "True").api, parsed("inject", "FALSE").inject) == (True, False)


@pytest.mark.parametrize(
    "text,key,state,value",
    [
        ("barrier/b/2026-12-24T02:30", "2026-12-24T02:30", None, None),
        ("etl/barrier/b/dt=2026-12-24=Failed", "dt=2026-12-24", "Failed", None),
        ("barrier/b/dt=2026-12-24:3", "dt=2026-12-24", None, 3),
    ],
)
def test_a_condition_takes_the_same_keys(text, key, state, value):
    found = Condition.parse(text)
    assert (found.key, found.state, found.value) == (key, state, value)


def checked(text):
    return examine(split_documents(text, "f"))


MUTEX = "{apiVersion: konductor.io/v1, kind: Mutex, metadata: {name: m}, spec: {keyed: true}}\n---\n"


def test_check_reports_slips_of_annotations_and_of_commands():
    assert "m/x%3A10m" in str(checked(MUTEX + str(pod("acquire-mutex", "m/x:10m"))).findings)
    command = ("koncli", "exec", "--mutex", "m/x:10m", "--", "true")
    assert "m/x%3A10m" in str(checked(MUTEX + str(pod("api", "false", command))).findings)
    doubted = checked(MUTEX + str(pod("acquire-mutex", "m/02:30")))
    assert (doubted.answer, ["m/02%3A30" in each for each in doubted.warnings]) == ("fine", [True])


def manifest(kind, spec, version="konductor.io/v1"):
    return {"kind": kind, "apiVersion": version, "metadata": {"name": "a"}, "spec": spec}


def test_a_duration_that_the_crd_refuses_is_answered_with_the_form_that_it_takes():
    assert "write 36h" in verdict(manifest("Mutex", {"ttl": "1.5 days"})).refusal


@pytest.mark.parametrize("kind,spec", [("Lease", {"priority": 3}), ("WaitGroup", {"ttl": "1h"})])
def test_fields_of_the_go_system_are_accepted_with_a_warning(kind, spec, caplog):
    (warning,) = verdict(manifest(kind, spec)).warnings
    assert "has no effect" in warning
    assert parse_documents(str(manifest(kind, spec)), "f")[0].kind == kind
    assert "has no effect" in caplog.text


def test_for_the_group_of_the_go_system_the_line_to_change_is_named():
    text = "kind: Mutex\nmetadata: {name: a}\napiVersion: sync.konductor.io/v1\n"
    with pytest.raises(InvalidInput, match=r"^f:3: .*write apiVersion: konductor.io/v1"):
        parse_documents(text, "f")
    (found,) = checked(text).findings
    assert (found.line, found.text.endswith("write apiVersion: konductor.io/v1")) == (3, True)
