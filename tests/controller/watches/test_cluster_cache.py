"""The controller's cache of the cluster: which namespaces use Konductor."""

from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace, Resource
from konductor_core.values.identity import Kind, ObjectRef

LABEL = "konductor.io/enabled"


def resource(namespace: str, name: str) -> Resource:
    metadata = {"namespace": namespace, "name": name, "uid": name}
    return Resource.of(Kind.BARRIER, {"metadata": metadata})


def test_a_namespace_is_in_use_by_its_label_or_until_its_last_resource_is_gone() -> None:
    cache = ClusterCache()
    for name, labels in (("empty", {}), ("labelled", {LABEL: "true"}), ("used", {})):
        cache.namespaces.put(name, Namespace.of({"metadata": {"name": name, "labels": labels}}))
    assert cache.namespaces_in_use(LABEL) == {"labelled"}
    for name in ("a", "b"):
        cache.resources.put(ObjectRef(Kind.BARRIER, "used", name), resource("used", name))
    cache.resources.put(ObjectRef(Kind.BARRIER, "used", "a"), resource("used", "a"), silently=True)
    cache.resources.put(ObjectRef(Kind.BARRIER, "unknown", "a"), resource("unknown", "a"))
    assert cache.namespaces_in_use(LABEL) == {"labelled", "used"}
    cache.resources.put(ObjectRef(Kind.BARRIER, "used", "a"), None)
    assert cache.is_in_use("used", LABEL)
    cache.resources.put(ObjectRef(Kind.BARRIER, "used", "b"), None)
    cache.resources.put(ObjectRef(Kind.BARRIER, "used", "b"), None)
    assert not cache.is_in_use("used", LABEL)
