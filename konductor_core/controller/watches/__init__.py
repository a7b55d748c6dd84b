"""The cluster as the controller sees it: watches of the Kubernetes API keep a `ClusterCache` current."""
