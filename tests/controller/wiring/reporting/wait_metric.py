"""Reads the metric `konductor_wait_for_seconds` of a replica."""

from prometheus_client.parser import text_string_to_metric_families


def samples(replica, metric="konductor_wait_for_seconds"):
    families = text_string_to_metric_families(replica.controller.metrics_text().decode())
    return [sample for family in families for sample in family.samples if sample.name == metric]


def states(replica):
    return {sample.labels["name"]: sample.labels["state"] for sample in samples(replica)}
