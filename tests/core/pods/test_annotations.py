"""Names that resemble an annotation of Konductor."""

import re

import pytest

from konductor_core.pods.annotations import RESEMBLING, Annotation, resembled


@pytest.mark.parametrize(
    "name",
    [
        *("konduktor.io/wait-barrier", "konductor.com/wait-barrier", "konducter.io/wait-barrier"),
        *("condukter.io/wait-barrier", "conducter.io/wait-barrier"),
        *("www.konductor.io/wait-barrier", "Konductor.IO/Wait-Barrier", "conductor.io/wait_barrier"),
        *("konductor/wait-barrier", "knoductor.io/wait-barier", "konductor.io.wait-barrier", "wait-barrier"),
    ],
)
def test_a_misspelt_domain_still_names_the_annotation(name: str) -> None:
    assert resembled(name) is Annotation.WAIT_BARRIER


@pytest.mark.parametrize(
    "name",
    [
        *("konductor.io/wait-barrier", "konductor.io/wait-barier"),
        *("linkerd.io/inject", "sidecar.istio.io/inject", "conductor.io/team", "conduktor.io/description"),
        *("example.org/wait-barrier", "production.example.org/holder", "priority", "image", "wait-for-it"),
    ],
)
def test_names_of_others_and_those_that_are_checked_anyway_resemble_none(name: str) -> None:
    assert resembled(name) is None


def test_the_api_server_sends_every_annotation_by_the_pattern_for_what_resembles_one() -> None:
    assert all(re.search(RESEMBLING, each) for each in Annotation)
