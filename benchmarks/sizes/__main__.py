"""Times each koncli command that depends on a size, at a usual size and at ten times that.

    python -m benchmarks.sizes [--only SHAPE] [--docs]

Each command runs once at each size, as a process of its own, on a private Valkey. The table has its processor time, its
peak memory and its round trips. Time and memory include the start of Python, which the first row shows by itself.

The figures of `local run` include the pods' processes. `rerun` talks to a cluster in memory, whose CPU time is left
out, and whose requests count as round trips.
"""

import argparse
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Final

from benchmarks import report
from benchmarks.harness import NAMESPACE
from benchmarks.sizes.costs import measure
from benchmarks.sizes.shapes import SHAPES, Site
from konductor_core import Konductor
from konductor_core.storage.source import read_source
from tests.support.proxy import Proxy
from tests.support.servers import Server

if TYPE_CHECKING:
    from collections.abc import Iterator

    from benchmarks.sizes.costs import Cost
    from benchmarks.sizes.shapes import Shape

FACTOR: Final = 10
HEAD: Final = (
    "| shape | N | command | CPU, s | times | memory, MB | round trips |",
    "|---|---|---|---:|---:|---:|---:|",
)
LABEL_COLUMNS: Final = (0, 2)
"""The shape and the command, which together tell the rows apart."""


def costs_of(shape: Shape, size: int) -> list[Cost]:
    """Build a shape at one size on a new server, and return the cost of each of its commands."""
    with (
        tempfile.TemporaryDirectory(prefix="konductor-bench-") as folder,
        Server("valkey", Path(folder)) as server,
        server.client() as client,
        Proxy(server) as proxy,
        Konductor(server.url, namespace=NAMESPACE) as k,
    ):
        client.function_load(read_source())
        variables = shape.build(Site(k, client, Path(folder)), size) or {}
        variables |= {"URL": proxy.url, "N": str(size)}
        return [measure(line.format_map(variables), proxy, Path(folder)) for line in shape.lines]


def rows_of(shape: Shape, size: int) -> Iterator[str]:
    """Yield a row of the table for each command of a shape."""
    usual_costs, large_costs = costs_of(shape, size), costs_of(shape, FACTOR * size)
    for line, usual, large in zip(shape.lines, usual_costs, large_costs, strict=True):
        shown_line = line.replace("{", "").replace("}", "")
        cells = (
            shape.description,
            f"{size:,} → {FACTOR * size:,}",
            f"`{shown_line}`",
            f"{usual.cpu_seconds:.2f} → {large.cpu_seconds:.2f}",
            f"{large.cpu_seconds / usual.cpu_seconds:.1f}",
            f"{usual.megabytes:.0f} → {large.megabytes:.0f}",
            f"{usual.round_trips:,} → {large.round_trips:,}",
        )
        yield f"| {' | '.join(cells)} |"


def main() -> None:
    """Measure, and print the results as Markdown."""
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.sizes", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--only", action="append", choices=SHAPES, help="run this shape; may be given several times")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    arguments = parser.parse_args()
    if arguments.docs and arguments.only:
        parser.error("--docs replaces the whole table: leave out --only")
    lines = [report.load(), "", *HEAD]
    print("\n".join(lines), flush=True)
    for name in arguments.only or SHAPES:
        for row in rows_of(SHAPES[name], SHAPES[name].usual_size):
            lines.append(row)
            print(row, flush=True)
    if arguments.docs:
        report.insert("sizes", "\n".join(lines), label_columns=LABEL_COLUMNS)


if __name__ == "__main__":
    main()
