"""docs/tutorial.md, on a cluster that has Konductor already. tests/tools has the tests of `make tutorial`."""

import pytest


@pytest.mark.core
def test_tutorial(follow):
    with follow("../tutorial") as reader:
        reader.skips("make tutorial")
        reader.skips("CONTEXT=")
        reader.runs("notify.yaml")
        reader.sees("get pods")

        reader.runs("upload.yaml")
        reader.sees("get semaphore")
        reader.starts("upload", 2)
        reader.ends("upload", 0, 0, 0, 0)
        reader.runs("wait")
        reader.sees("logs")
        reader.ran_at_most(2)
        reader.ran_in_order("upload", "notify")

        reader.runs("tuesday")
        reader.ends("upload")
        reader.runs("Failed")
        reader.sees("explain")
        reader.sees("logs")

        reader.runs("rerun")
        reader.ends("upload", 0, 0, 0, 0)
        reader.runs("wait")
        reader.ran_in_order("upload", "notify")
        reader.skips("kind delete")
