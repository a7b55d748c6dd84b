"""A program that gets a signal inside a finalizer, where Python drops the exception of its handler."""

import subprocess
import sys

_PROGRAM = """
import importlib, signal, sys

module, signum = sys.argv.pop(1), int(sys.argv.pop(1))

class Garbage:
    def __del__(self):
        signal.raise_signal(signum)

def strike(event, arguments):
    if event == "import" and arguments[0] == "redis.connection":
        Garbage()

sys.addaudithook(strike)
sys.exit(importlib.import_module(module).main())
"""


def struck_in_a_finalizer(module, signum, arguments, env):
    """Run the `main` of a module, and return its exit code and its stderr."""
    line = [sys.executable, "-c", _PROGRAM, module, str(int(signum)), *arguments]
    done = subprocess.run(line, env=env, capture_output=True, text=True, timeout=20, check=False)
    return done.returncode, done.stderr
