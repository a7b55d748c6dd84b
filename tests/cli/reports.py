"""What `koncli doctor` finds, and which modules a start of koncli imports."""

import subprocess
import sys
from typing import TYPE_CHECKING, Any

from tests.cli.conftest import cli_on

if TYPE_CHECKING:
    from pathlib import Path

    from tests.cli.running import Cli, Result

NAMES = ["connection", "server", "topology", "memory", "persistence", "replicas", "clock", "rights", "controller"]
NAMES += ["channel", "functions", "clients"]


def examined(url: str, home: Path, *flags: str, **env: str) -> tuple[Result, dict[str, Any]]:
    """Run the doctor on a server; return how it ended, and its checks by name."""
    with cli_on(url, home) as cli:
        result = cli("doctor", "-o", "json", *flags, **env)
    assert "Traceback" not in result.err, result
    assert result.out, result
    document = result.json
    assert [check["name"] for check in document["checks"]] == NAMES
    for check in document["checks"]:
        assert bool(check.get("remedy")) == (check["verdict"] != "ok"), check
    return result, {check["name"]: check for check in document["checks"]} | {"verdict": document["verdict"]}


def modules(code: str, cli: Cli) -> set[str]:
    program = f"{code}\nimport sys\nprint('\\n'.join(sys.modules), file=sys.stderr)"
    done = subprocess.run([sys.executable, "-c", program], env=cli.env, capture_output=True, text=True, check=True)
    return set(done.stderr.split())
