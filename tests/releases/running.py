"""Runs a Python program on the code of a release."""

import os
import subprocess
import sys


def output_of(past, program, *arguments):
    command = [sys.executable, "-P", "-c", program, *arguments]
    return subprocess.run(command, env={**os.environ, "PYTHONPATH": past}, capture_output=True, check=True).stdout
