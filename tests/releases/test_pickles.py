"""The present code loads the results that each release has pickled."""

import dataclasses
import pickle
from pathlib import Path

import pytest

from konductor_core.explain.live.remedies import Remedy
from tests.releases.pickling import field_names
from tests.releases.running import output_of
from tools.releases import FIRST, FOURTH, since

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

DATACLASSES_OF_FIRST = {
    "Arrived",
    "Completed",
    "Counted",
    "Defined",
    "Done",
    "Finished",
    "Opened",
    "Overridden",
    "Passed",
}
"""These are named tuples now, which pickle cannot fill after it has created them."""


def default_of(result, name):
    if isinstance(result, tuple):
        return result._field_defaults[name]
    if name == "causes":  # it has no default
        return ()
    field = result.__dataclass_fields__[name]
    return field.default_factory() if field.default is dataclasses.MISSING else field.default


def test_each_value_of_a_result_returns_to_its_field_and_later_fields_get_their_defaults(release, past):
    program = Path(__file__).with_name("pickling.py").read_text(encoding="utf-8")
    pickles = pickle.loads(output_of(past, program))
    assert {"Explanation", "Holder", "Remedy"} <= {class_name for class_name, _, _ in pickles}

    for class_name, former_fields, pickled in pickles:
        if release == FIRST and class_name in DATACLASSES_OF_FIRST:
            continue
        result = pickle.loads(pickled)
        names = field_names(type(result))
        loaded = {name: getattr(result, name, "is not set") for name in names}
        expected = {name: name if name in former_fields else default_of(result, name) for name in names}
        assert loaded == expected, f"list the new fields of {class_name} in konductor_core/values/pickles.py"


@pytest.mark.parametrize("release", since(FOURTH), indirect=True)
def test_the_explanations_of_a_real_wait_work(past, any_server, release):
    program = """\
import os, pickle, sys, threading, time
from konductor_core import Konductor
k = Konductor(sys.argv[1], namespace=sys.argv[2])
mutex = k.mutex("schema")
mutex.define()
mutex.lock(holder="first", ttl="1h", renew=False)
threading.Thread(target=lambda: k.mutex("schema").lock(holder="second", timeout="1m"), daemon=True).start()
while not mutex.status().waiters:
    time.sleep(0.01)
sys.stdout.buffer.write(pickle.dumps((k.explain("second"), k.stuck(), mutex.status())))
sys.stdout.flush()
os._exit(0)
"""
    namespace = f"pickles-{release}".replace(".", "-")
    explanation, overview, status = pickle.loads(output_of(past, program, any_server.url, namespace))
    assert explanation.omitted_causes == overview.omitted_causes == 0
    assert explanation.to_dict()["causes"]
    assert overview.to_dict()["stuck"]
    assert [holder["holder"] for holder in status.to_dict()["holders"]] == ["first"]


@pytest.mark.parametrize("count", [0, 100])
def test_a_pickle_with_fields_of_no_known_release_is_refused(count):
    with pytest.raises(pickle.UnpicklingError, match=f"a Remedy with {count} fields"):
        object.__new__(Remedy).__setstate__([""] * count)
