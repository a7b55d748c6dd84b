"""Reviews over TLS, as the API server sends them and as others might."""

import asyncio
import json
from typing import Any

import aiohttp
import pytest

from konductor_webhook.server.app import MAX_BODY
from tests.webhook.pods import admitted, container, init_names, pod
from tests.webhook.serving import applied, material, review, serving

pytestmark = pytest.mark.server

ASKING = {"wait-barrier": "extract-complete", "acquire-semaphore": "load-concurrency"}


async def test_a_pod_is_changed_by_a_patch_without_a_warning() -> None:
    sent = pod(ASKING | {"acquire-for": "app"}, initContainers=[container("own")])
    async with serving() as served:
        response = await served.ask("/mutate", review(sent))
    assert response["allowed"] is True
    assert "warnings" not in response
    assert applied(sent, response) == admitted(sent).pod


async def test_a_second_review_of_the_same_pod_changes_nothing() -> None:
    sent = dict(admitted(pod(ASKING)).pod)
    async with serving() as served:
        response = await served.ask("/mutate", review(sent))
    assert response["allowed"] is True
    assert "patch" not in response


async def test_a_dry_run_is_answered_alike() -> None:
    async with serving() as served:
        answers = [await served.ask("/mutate", review(pod(ASKING), dryRun=dry)) for dry in (False, True)]
    assert answers[0] == answers[1]


async def test_a_mistake_is_refused_in_a_sentence_that_kubectl_shows() -> None:
    async with serving() as served:
        response = await served.ask("/mutate", review(pod({"wait-barier": "a"})))
    assert response["allowed"] is False
    assert "patch" not in response
    sentence = "annotation 'konductor.io/wait-barier' is unknown: did you mean konductor.io/wait-barrier?"
    assert response["status"] == {"code": 400, "reason": "BadRequest", "message": sentence}


@pytest.mark.parametrize(
    "request_",
    [
        {"operation": "UPDATE"},
        {"operation": "DELETE", "object": None},
        {"subResource": "ephemeralcontainers"},
        {"kind": ("", "Service")},
    ],
)
async def test_what_is_no_creation_of_a_pod_passes_unchanged(request_: dict[str, Any]) -> None:
    async with serving() as served:
        for path in ("/mutate", "/validate"):
            response = await served.ask(path, review(pod({"wait-barier": "a"}), **request_))
            assert response == {"uid": response["uid"], "allowed": True}


async def test_a_warning_is_never_longer_than_the_api_server_takes() -> None:
    async with serving() as served:
        response = await served.ask("/mutate", review(pod({"wait-barrier": "x", "init-first": "y" * 250})))
    assert [len(each) <= 256 for each in response["warnings"]] == [True]


DEEP = b'{"a":' * 200_000 + b"1" + b"}" * 200_000
NESTED = b"[" * 900 + b"]" * 900


def with_object(text: bytes) -> bytes:
    return json.dumps(review("HERE")).encode().replace(b'"HERE"', text)


MALFORMED = [
    b"",
    b"null",
    b"[]",
    b"{}",
    b"\xff\xfe",
    b"{'a': 1}",
    b'{"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1"}',
    b'{"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1beta1", "request": {"uid": "a"}}',
    b'{"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1", "request": {"uid": 5}}',
    b'{"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1", "request": []}',
    DEEP,
    b"[" * 1_000_000,
    with_object(DEEP),
    with_object(b"NaN"),
    with_object(b"1" * 10_000),
    with_object(b"7"),
    json.dumps(review(pod())).encode()[:-1],
    with_object(b'{"x":[' + b"[]," * 1_000_000 + b"1]}"),
]


@pytest.mark.parametrize("body", MALFORMED, ids=range(len(MALFORMED)))
async def test_what_is_no_review_costs_an_error_reply_and_nothing_else(body: bytes) -> None:
    async with serving() as served:
        for path in ("/mutate", "/validate"):
            status, document = await served.post(path, body)
            assert status == 400
            assert document["code"] == "invalid-input"
            assert document["error"]
        assert (await served.ask("/mutate", review(pod())))["allowed"] is True


HOSTILE: list[Any] = [
    {"metadata": 5},
    {"metadata": {"annotations": []}},
    {"metadata": {"annotations": {"konductor.io/wait-barrier": {"a": "b"}}}},
    {"metadata": {}, "spec": {"containers": [7]}},
    {"metadata": {}, "spec": {"containers": [{}]}},
    {"metadata": {}, "spec": {"containers": [{"name": ["a"], "env": 7}]}},
    {**pod(ASKING), "spec": {"containers": [{"name": "a", "volumeMounts": [{"mountPath": {}}]}]}},
    {**pod(ASKING), "spec": {"containers": [{"name": "a", "env": {}}]}},
    {**pod(ASKING), "spec": {"initContainers": [{"name": "konductor-acquire", "args": 3}], "containers": []}},
    {**pod(ASKING), "spec": {"initContainers": [{"name": "x", "args": "konductor-sidecar"}], "containers": []}},
]


@pytest.mark.parametrize("sent", HOSTILE, ids=range(len(HOSTILE)))
async def test_a_pod_of_a_shape_that_no_api_server_sends_is_refused_in_one_line(sent: Any) -> None:
    async with serving() as served:
        response = await served.ask("/mutate", review(sent))
    assert response["allowed"] is False
    assert "\n" not in response["status"]["message"]
    assert len(response["status"]["message"]) < 300


@pytest.mark.parametrize("kind", [("", "Pod"), ("batch", "Job"), ("konductor.io", "Barrier")])
async def test_a_pod_nested_to_the_limit_of_the_parser_gets_an_answer(kind: tuple[str, str]) -> None:
    sent = review({"metadata": {"annotations": {"konductor.io/api": "true"}}, "spec": "HERE"}, kind=kind)
    async with serving() as served:
        for path in ("/mutate", "/validate"):
            status, _ = await served.post(path, json.dumps(sent).encode().replace(b'"HERE"', NESTED))
            assert status in {200, 400}


async def test_a_review_that_is_too_large_or_no_json_by_its_type_is_failed_waits() -> None:
    async with serving() as served:
        status, document = await served.post("/mutate", b" " * (MAX_BODY + 1))
        assert (status, document["code"]) == (413, "invalid-input")
        status, document = await served.post("/mutate", review(pod()), content_type="text/plain")
        assert (status, document["code"]) == (415, "invalid-input")


async def test_other_paths_and_methods_do_not_exist() -> None:
    async with serving() as served, served.client() as session:
        for method, path, status in (("GET", "/mutate", 405), ("POST", "/", 404), ("GET", "/metrics", 404)):
            async with session.request(method, path) as answer:
                assert answer.status == status


async def test_a_client_that_trusts_another_authority_does_not_connect() -> None:
    async with serving() as served:
        served.ca_bundle = material().ca_bundle
        with pytest.raises(aiohttp.ClientConnectorCertificateError):
            await served.post("/mutate", review(pod()))


async def test_probes_and_metrics_say_how_it_is() -> None:
    async with serving() as served:
        served.server.certificate.looked_at = asyncio.get_running_loop().time()
        assert await served.get("/healthz") == (200, "ok\n")
        assert await served.get("/readyz") == (200, "ok\n")
        await served.ask("/mutate", review(pod(ASKING)))
        await served.ask("/mutate", review(pod({"zzz": "a"})))
        await served.ask("/validate", review(pod()))
        await served.post("/mutate", b"")
        _, text = await served.get("/metrics")
        for path, outcome in (
            ("mutate", "changed"),
            ("mutate", "refused"),
            ("validate", "allowed"),
            ("mutate", "malformed"),
        ):
            assert f'konductor_webhook_reviews_total{{outcome="{outcome}",path="/{path}"}} 1.0' in text
        assert "konductor_webhook_certificate_expires_timestamp_seconds 1" in text
        served.server.state = "ending"
        assert await served.get("/readyz") == (503, "ending\n")
        served.server.certificate.looked_at -= served.server.stall_s + 1
        assert await served.get("/healthz") == (503, "stalled\n")


async def test_reviews_at_once_get_their_own_answers() -> None:
    async with serving() as served, served.client() as session:

        async def ask(number: int) -> None:
            sent = review(pod({"wait-barrier": f"b{number}"}), uid=f"uid-{number}")
            async with session.post("/mutate", json=sent) as answer:
                response = (await answer.json())["response"]
            assert response["uid"] == f"uid-{number}"
            assert init_names(applied(sent["request"]["object"], response)) == [f"konductor-wait-barrier-b{number}"]

        await asyncio.gather(*(ask(number) for number in range(50)))
