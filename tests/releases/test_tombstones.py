"""The previous release's controller reads the present webhook's tombstones, as it must in a rollout or a rollback."""

import json
from dataclasses import asdict, replace

import pytest

from konductor_core.rules.arrivals.tombstones import data_of
from tests.core.rules.bodies import job, pod
from tests.releases.running import output_of
from tools.releases import previous

pytestmark = [pytest.mark.extended, pytest.mark.server]

READ = """
import dataclasses, json, sys
from konductor_core.rules.arrivals.tombstones import Tombstone
metadata = {"namespace": "system", "name": "t", "uid": "t", "creationTimestamp": "1970-01-01T00:00:07Z"}
print(json.dumps(dataclasses.asdict(Tombstone.of({"metadata": metadata, "data": json.loads(sys.argv[1])}).deleted)))
"""
POD = replace(pod("crash"), locks=("mutex/m",), hold="barrier/b/v1", gated_for=("job/a",), is_last_try=False)
JOB = replace(job("Failed"), labels={"step": "load"}, time_ms=5_000, templates=(POD,))


@pytest.mark.parametrize("release", [previous()], indirect=True)
@pytest.mark.parametrize("deleted", [POD, JOB], ids=["pod", "Job"])
def test_it_reads_every_field(past, deleted):
    read_fields = json.loads(output_of(past, READ, json.dumps(data_of(deleted))))
    assert read_fields == json.loads(json.dumps(asdict(deleted)))
