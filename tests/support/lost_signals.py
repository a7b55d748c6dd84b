"""A program that gets a signal at a moment at which Python loses the exception of its handler."""

import subprocess
import sys

_PROGRAM = """
import importlib, signal, sys, types

module, signum, moment = sys.argv.pop(1), int(sys.argv.pop(1)), sys.argv.pop(1)

class Garbage:
    def __del__(self):
        signal.raise_signal(signum)

class Name(str):
    def __repr__(self):
        signal.raise_signal(signum)
        return "name"

class Descriptor:
    def __set_name__(self, owner, name):
        signal.raise_signal(signum)

def finalizer():
    Garbage()

def failed_import():  # the signal comes while Python writes the ImportError's message
    sys.modules["empty"] = types.ModuleType(Name("empty"))
    try:
        from empty import optional
    except ImportError:
        pass

def class_creation():
    class Owner:
        attribute = Descriptor()

def careless_module():
    try:
        signal.raise_signal(signum)
    except BaseException:
        pass

def strike(frame, event, _):
    if moment == "finalizer":
        is_due = frame.f_code.co_name == "run_into"
    else:
        is_due = frame.f_globals.get("__name__") == "redis.connection"
    if is_due:
        sys.setprofile(None)
        globals()[moment]()

sys.setprofile(strike)
sys.exit(importlib.import_module(module).main())
"""

MOMENTS = ("finalizer", "failed_import", "class_creation", "careless_module")
"""The first is while the program calls Redis, and the others are while it imports redis-py."""


def struck(module, signum, moment, arguments, env):
    """Run the `main` of a module, and return its exit code and its stderr."""
    line = [sys.executable, "-c", _PROGRAM, module, str(int(signum)), moment, *arguments]
    done = subprocess.run(line, env=env, capture_output=True, text=True, timeout=20, check=False)
    return done.returncode, done.stderr
