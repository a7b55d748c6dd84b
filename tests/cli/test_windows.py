"""koncli on Windows, which is played by a Python without the modules and signals of Unix."""

import subprocess
import sys

import pytest

AS_ON_WINDOWS = """
import signal, sys
sys.platform = "win32"
del signal.SIGHUP, signal.SIGPIPE
sys.modules.update(dict.fromkeys(["fcntl", "resource", "termios"]))
from koncli.main import main
sys.exit(main())
"""


@pytest.mark.server
def test_it_names_wsl_in_one_line():
    done = subprocess.run([sys.executable, "-c", AS_ON_WINDOWS, "--help"], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (1, "error: koncli needs Linux or macOS; on Windows, run it in WSL\n")
