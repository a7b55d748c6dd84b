"""Processor time of the admission review of a large pod, beside reading and writing its JSON.

python -m benchmarks.reviews
"""

import asyncio
import io
import json
from time import process_time

from benchmarks import report
from benchmarks.figures import Line, at_most, quantile
from tests.webhook.pods import container, pod
from tests.webhook.serving import review, serving

ROUNDS = 200


def _large() -> bytes:
    """Return the review of a pod of more than 100 kB."""
    env = [{"name": f"VARIABLE_{n}", "value": "x" * 30} for n in range(60)]
    mounts = [{"name": f"volume-{n}", "mountPath": f"/mnt/{n}"} for n in range(20)]
    apps = [container(f"app-{n}", env=env, volumeMounts=mounts) for n in range(20)]
    volumes = [{"name": f"volume-{n}", "emptyDir": {}} for n in range(20)]
    asking = {"wait-barrier": "extract-complete", "acquire-semaphore": "load-concurrency"}
    return json.dumps(review(pod(asking, containers=apps, volumes=volumes))).encode()


async def run() -> list[Line]:
    """Measure client and server together. A busy machine needs more time for the same work, so both take turns."""
    body, reading, reviewing = _large(), [], []
    async with serving() as served, served.client() as session:
        for _ in range(ROUNDS):
            begun = process_time()
            json.dumps(json.loads(body))
            read = process_time()
            headers = {"Content-Type": "application/json"}
            async with session.post("/mutate", data=io.BytesIO(body), headers=headers) as answer:
                if not (await answer.json())["response"]["allowed"]:
                    raise SystemExit("the pod was refused")
            reading.append(read - begun)
            reviewing.append(process_time() - read)
    floor, ours = (quantile(each, 0.99) * 1e3 for each in (reading, reviewing))
    return [
        Line("reading and writing the JSON, 99th percentile", floor, "ms"),
        Line("the review, 99th percentile", ours, "ms"),
        Line("review / JSON", ours / floor, target=at_most(5)),
    ]


if __name__ == "__main__":
    print(report.table(asyncio.run(run())))
