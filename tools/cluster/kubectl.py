"""A kubectl for the tests and benchmarks that ignores the default options of the developer's preferences (kuberc).

The tests also run the manual's commands in shells, and compare what those print. So this kubectl is a program on their
path. It adds kubectl's own defaults to its arguments, and runs the real kubectl in its place.
"""

import os
import shlex
import sys
from pathlib import Path

from koncli.cluster.kuberc import with_built_in_defaults

__all__ = ["write_wrapper"]


def write_wrapper(folder: Path, kubectl: str) -> None:
    """Create a folder with a program `kubectl`, which runs the real one at the path `kubectl`."""
    folder.mkdir()
    wrapper = folder / "kubectl"
    # -I keeps this module's folder, and the variables of a test, out of Python's search for modules.
    command = shlex.join([sys.executable, "-I", str(Path(__file__).resolve()), kubectl])
    wrapper.write_text(f'#!/bin/sh\nexec {command} "$@"\n', encoding="utf-8")
    wrapper.chmod(0o755)


if __name__ == "__main__":
    _, program, *arguments = sys.argv
    os.execv(program, [program, *with_built_in_defaults(arguments)])  # noqa: S606 - the caller's kubectl
