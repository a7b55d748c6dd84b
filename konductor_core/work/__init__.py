"""The rules by which pods and Jobs count at barriers and wait groups, in a cluster and in a local run. No I/O."""
