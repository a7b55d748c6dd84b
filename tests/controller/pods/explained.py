"""What Events and `koncli explain` say about pods."""

from contextlib import suppress

from konductor_core.errors import NotFound
from tests.controller.stage import eventually


async def message(stage, name, words):
    def told():
        return [event["message"] for event in stage.api.events(name) if words in event["message"]]

    await eventually(told, f"an Event says {words}")
    return told()[0]


QUOTA = "exceeded quota: q, requested: requests.cpu=2, used: requests.cpu=4, limited: requests.cpu=4"


async def explained(stage, what, words):
    """Wait until the explanation has these words, and return it."""
    found = []

    async def says_so():
        with suppress(NotFound):
            found.append(await stage.konductor.explain(what))
        return found and words in str(found[-1].to_dict())

    await eventually(says_so, f"explain {what} says {words}")
    return found[-1]
