"""A generated holder is shown as its pod or process, and any other holder as it is."""

import pytest

from konductor_core.values.programs import program_of


@pytest.mark.parametrize(
    "holder, pod, process, shown",
    [
        ("laptop/7-100-5d0c/3f2a9c01de", "", "", "laptop/7-100-5d0c"),
        ("laptop/7-100-5d0c/3f2a9c01de/0123456789", "", "", "laptop/7-100-5d0c"),
        ("laptop/7-100-5d0c", "", "", "laptop/7-100-5d0c"),
        ("laptop/3f2a9c01de", "", "laptop/7-100-5d0c", "laptop/7-100-5d0c"),
        ("laptop/3f2a9c01de", "", "", "laptop/3f2a9c01de"),
        ("load-1/3f2a9c01de", "load-1", "", "load-1"),
        ("@team-a/load-1/3f2a9c01de", "load-1", "", "@team-a/load-1"),
        ("@team-a/3f2a9c01de", "team-a", "", "@team-a/3f2a9c01de"),
        ("backup/1799513822", "load-1", "", "backup/1799513822"),
        ("shard-1", "", "laptop/7-100-5d0c", "shard-1"),
    ],
)
def test_only_a_generated_holder_is_shown_as_its_program(holder, pod, process, shown):
    assert program_of(holder, {pod}, process) == shown
