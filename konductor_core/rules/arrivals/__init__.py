"""The rules by which pods and Jobs count at barriers and wait groups."""
