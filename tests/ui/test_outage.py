"""A page that is opened for the first time during an outage says that Redis is away, and claims nothing else."""

import pytest

from konductor_core import Konductor
from tests.ui.rendering import site, text_of


@pytest.mark.parametrize(
    "stop, path, query",
    [
        ("kill", "/etl/mutex/x", {"key": "a"}),
        ("pause", "/etl/mutex/x", {"key": "a"}),
        ("pause", "/etl/holder", {"name": "h"}),
    ],
)
def test_the_first_page_of_a_held_key_says_that_redis_is_away(fresh_server, monkeypatch, stop, path, query):
    monkeypatch.setattr("koncli.ui.page_reads.TIMEOUT_SHARE", 0.02)
    server = fresh_server()
    with Konductor(server.url, namespace="etl") as k:
        k.mutex("x").define(keyed=True, ttl="1h")
        k.mutex("x", key="a").lock(holder="h", renew=False)
        with site(k) as pages:
            getattr(server, stop)()
            text = text_of(pages.render(path, query))
            server.kill()
    assert "No connection to Redis" in text
    assert "mutex/x/a" in text
    assert "no events from before" not in text


@pytest.mark.parametrize("path", ["/other", "/other/pipeline"])
def test_a_namespace_that_was_never_read_shows_only_the_notice(fresh_server, monkeypatch, path):
    monkeypatch.setattr("koncli.ui.page_reads.TIMEOUT_SHARE", 0.02)
    server = fresh_server()
    with Konductor(server.url, namespace="etl") as k, site(k) as pages:
        server.pause()
        page = pages.render(path, {})
        server.kill()
    assert page.status == 503
    assert "No connection to Redis" in text_of(page)
    assert "so far" not in text_of(page)
