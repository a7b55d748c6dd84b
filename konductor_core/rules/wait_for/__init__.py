"""The objects of Kubernetes that conditions name, and the revisions that remember them."""
