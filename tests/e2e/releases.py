"""Pods that record their fencing tokens, for the tests of competing releases."""

import re

NOW = "$(cut -d' ' -f1 /proc/uptime)"
"""All pods share one kernel."""
ENDS_AT_7 = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [7]}}]}
TOKEN = "$(cat /var/run/konductor/grants/mutex-staging/token)"


def records(namespace):
    """Return release, step and token of each record of the pods that exist, in the order of their times."""
    printed = namespace("logs", "-l", "job-name", "-c", "main", "--tail=-1", "--ignore-errors", check=False)
    rows = re.findall(r"^record (\S+) (\S+) (\S+) (\d+)$", printed, re.MULTILINE)
    return sorted((float(moment), *rest) for moment, *rest in rows)
