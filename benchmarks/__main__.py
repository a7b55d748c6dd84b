"""Run the benchmarks, and print the results as Markdown."""

import argparse
import importlib
import sys
from time import monotonic
from typing import Final

from benchmarks import report
from benchmarks.harness import Options, serving

NAMES: Final = (
    "uncontended",
    "durability",
    "released",
    "instructions",
    "footprint",
    "kinds",
    "keys",
    "many_keys",
    "shared",
    "members",
    "contended",
    "handover",
    "commands",
    "expiry",
    "dead_waiters",
    "many_waiters",
    "renewed_leases",
    "barrier",
    "memory",
    "startup",
    "stopping",
    "growth",
)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__)
    parser.add_argument("--only", action="append", choices=NAMES, help="run this one; may be given several times")
    parser.add_argument("--quick", action="store_true", help="fewer rounds: for a look, not for a verdict")
    parser.add_argument("--server", choices=("redis", "valkey"), default="redis")
    parser.add_argument("--transport", choices=("tcp", "unix"), default="tcp", help="default: tcp, on the loopback")
    parser.add_argument(
        "--realtime", action="store_true", help="needs root: run before everything else on a busy machine"
    )
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    return parser.parse_args()


def main() -> int:
    """Run the chosen benchmarks. The exit code is 0 even if a target is missed."""
    arguments = _arguments()
    options = Options(arguments.server, arguments.transport == "tcp", arguments.quick, arguments.realtime)
    texts = {"machine": report.heading(options)}
    print(texts["machine"], flush=True)
    for name in arguments.only or NAMES:
        module = importlib.import_module(f"benchmarks.{name}")
        began = monotonic()
        with serving(options) as place:
            texts[name] = report.table(module.run(place))
        print(f"\n## {module.TITLE}\n\n{texts[name]}", flush=True)
        print(f"{name}: {monotonic() - began:.0f} s", file=sys.stderr)
    if arguments.docs:
        if arguments.only:
            # The page's machine still describes the tables that were not measured again.
            machine = texts.pop("machine")
            texts = {name: f"{machine}\n\n{table}" for name, table in texts.items()}
        for name, text in texts.items():
            report.insert(name, text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
