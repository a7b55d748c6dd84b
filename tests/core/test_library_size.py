"""`kubectl apply -k deploy/` stores the library of functions a second time, in an annotation of its ConfigMap."""

import json

from konductor_core.storage.library import SOURCE

ANNOTATIONS_LIMIT = 256 * 1024
OTHER_FIELDS = 1_000


def test_the_library_fits_into_the_annotation_of_kubectl_apply():
    escaped = sum(map(SOURCE.count, "<>&")) * len("u003c")  # as Go writes JSON
    assert len(json.dumps(SOURCE)) + escaped + OTHER_FIELDS <= ANNOTATIONS_LIMIT
