"""`koncli check` says beforehand what a run then does."""

from typing import TYPE_CHECKING

import pytest

from tests.local.pipelines import Maker, answer, disagreements

if TYPE_CHECKING:
    from tests.local.running import Local

pytestmark = pytest.mark.extended


SAMPLE = range(23, 27)


def test_random_pipelines_finish_if_they_are_called_fine_and_never_if_they_are_called_so(local: Local) -> None:
    assert {answer(Maker(seed).documents()) for seed in SAMPLE} >= {"fine", "never"}
    assert disagreements(local, SAMPLE) == []
