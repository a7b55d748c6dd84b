"""When `koncli doctor` and `make deploy` advise deleting a pod of Redis."""

import pytest

from koncli.doctor.redis_pods import stuck_redis
from tests.cli.redis_pods import pod, stateful_set

DELETE = "run kubectl -n system delete pod konductor-redis-0"
CORRECT = "correct the chart value redis.image or image.pullSecrets"


@pytest.mark.parametrize(
    "owner, server, remedy",
    [
        (stateful_set(), pod("old", "ImagePullBackOff"), DELETE),
        (stateful_set(), pod("old", "CrashLoopBackOff"), DELETE),
        (stateful_set(), pod("old") | {"status": {"phase": "Pending"}}, DELETE),
        (stateful_set(), pod("new", "InvalidImageName"), f"{CORRECT}, and then {DELETE}"),
        (stateful_set(), pod("new", "PodInitializing"), None),
        (stateful_set(), pod("old"), None),
        (stateful_set(), pod("old", "ErrImagePull", deletionTimestamp="2026-01-01T00:00:00Z"), None),
        (stateful_set(), pod("old", "ErrImagePull", ownerReferences=[{"uid": "other", "controller": True}]), None),
        (stateful_set(observed=1), pod("old", "ErrImagePull"), None),
        (stateful_set("Parallel"), pod("new", "ErrImagePull"), CORRECT),
        (stateful_set("Parallel"), pod("old", "CrashLoopBackOff"), None),
    ],
)
def test_only_a_pod_that_kubernetes_would_never_replace_is_to_be_deleted(owner, server, remedy):
    finding = stuck_redis([owner, pod("new", name="healthy"), server], "kubectl")
    assert (finding and finding.remedy) == remedy
