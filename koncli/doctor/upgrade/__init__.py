"""Lists the workloads of a cluster that the new defaults of this release affect."""
