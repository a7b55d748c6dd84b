"""Lists the workloads, resources and settings of a cluster that the new defaults of this release affect."""
