"""Put programs into /opt/konductor, with a Python, a loader and libraries of their own, so that any Linux runs them.

The Dockerfile runs this in the official image of Python:

    bundle.py runtime LOCK               copy Python; LOCK has the tools for that
    bundle.py packages LOCK              add the packages of LOCK
    bundle.py programs WHEEL PROGRAM...  add the code of WHEEL, and these of its programs

The programs are in /opt/konductor/bin, all else is in /opt/konductor/python. /image gets the few other files that an
image without a distribution needs. The same input gives the same bytes.
"""

import configparser
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from pathlib import Path
from typing import Final

HOME: Final = Path("/opt/konductor/python")
PYTHON: Final = HOME / "bin/python3"
LIBRARIES: Final = HOME / "lib"
STDLIB: Final = LIBRARIES / f"python{sys.version_info.major}.{sys.version_info.minor}"
PACKAGES: Final = STDLIB / "site-packages"
IMAGE: Final = Path("/image")

_UNUSED: Final = (
    *("__pycache__", "config-*", "dbm", "distutils", "ensurepip", "idlelib", "lib2to3", "pydoc_data", "site-packages"),
    *("sqlite3", "test", "tests", "tkinter", "turtle.py", "turtledemo", "venv"),
    *("_ctypes_test*", "_curses*", "_dbm*", "_gdbm*", "_sqlite3*", "_test*", "_tkinter*", "nis.*", "readline*", "*xx*"),
)
"""Parts of the standard library that no program here needs, and the modules with large libraries."""

_SCRIPT: Final = """\
#!{python} -IuS
import sys

sys.path.append("{packages}")

from {module} import {function}

sys.exit({function}())
"""
"""A program. Without Python's module `site` it hears signals sooner."""

_LAZY: Final = "import kopf, kubernetes.aio.client, kubernetes.aio.config, sys; print(*sys.modules, sep='\\n')"


def runtime(lock: Path) -> None:
    """Copy the interpreter, the standard library and what both load."""
    shutil.copytree(sysconfig.get_path("stdlib"), STDLIB, ignore=shutil.ignore_patterns(*_UNUSED))
    PYTHON.parent.mkdir()
    shutil.copy2(os.path.realpath(sys.executable), PYTHON)
    tools = Path("/tools")
    _pip(lock, tools)
    _copy_libraries()
    # glibc loads this by its name when a thread ends while Python exits; without it, the program is aborted.
    shutil.copy2(next(Path("/lib").glob("*/libgcc_s.so.1")), LIBRARIES)
    loader = next(LIBRARIES.glob("ld-*"))
    _run(tools / "bin/patchelf", "--set-interpreter", loader, "--force-rpath", "--set-rpath", LIBRARIES, PYTHON)
    # The interpreter's path holds for all that it loads, unless that has a path of its own.
    loaded = [*LIBRARIES.glob("libpython*"), *STDLIB.glob("lib-dynload/*.so")]
    _run(tools / "bin/patchelf", "--remove-rpath", *loaded)
    _compile(STDLIB)
    _drop_docstrings(STDLIB)
    _write_image()


def packages(lock: Path) -> None:
    """Add packages of others."""
    _pip(lock, PACKAGES)
    shutil.rmtree(PACKAGES / "bin", ignore_errors=True)
    _copy_libraries()
    if (PACKAGES / "kubernetes").is_dir():
        _drop_unused_models()
    _compile(PACKAGES)
    _drop_docstrings(PACKAGES / "redis", PACKAGES / "click")


def programs(wheel: Path, *names: str) -> None:
    """Add Konductor's own code, and those of its programs that are named."""
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(PACKAGES)
        folders = {name.partition("/")[0] for name in archive.namelist()}
    entries = configparser.ConfigParser()
    entries.read(PACKAGES / next(each for each in folders if each.endswith(".dist-info")) / "entry_points.txt")
    for name in names:
        module, _, function = entries["console_scripts"][name].partition(":")
        path = HOME.parent / "bin" / name
        path.parent.mkdir(exist_ok=True)
        script = _SCRIPT.format(python=PYTHON, packages=PACKAGES, module=module, function=function)
        path.write_text(script, encoding="utf-8")
        path.chmod(0o755)
    _compile(*(PACKAGES / name for name in folders))
    _drop_docstrings(PACKAGES / "konductor_core")
    _compile(PACKAGES / "konductor_core/controller")  # the docstrings of its commands are their help


def _pip(lock: Path, target: Path) -> None:
    """Install exactly the files whose hashes are in `lock`."""
    options = ["--require-hashes", "--only-binary=:all:", "--no-deps", "--no-compile", "--no-cache-dir", "--upgrade"]
    quiet = ["--quiet", "--disable-pip-version-check", "--root-user-action=ignore"]
    _run(sys.executable, "-m", "pip", "install", *quiet, *options, "--target", target, "--requirement", lock)


def _drop_unused_models() -> None:
    """Remove the classes of the Kubernetes client that it loads when they are named: nine tenths of its size."""
    loaded = {PACKAGES / f"{module.replace('.', '/')}.py" for module in _run(PYTHON, "-Bc", _LAZY).split()}
    for folder in ("client/api", "client/models", "aio/client/api", "aio/client/models"):
        for path in (PACKAGES / "kubernetes" / folder).glob("[a-z]*.py"):
            if path not in loaded:
                path.unlink()


def _copy_libraries() -> None:
    """Copy every shared library that a file of the bundle needs and that is not in it."""
    needed = _run("ldd", PYTHON, *HOME.rglob("*.so*"), check=False)  # some are linked statically
    if missing := re.findall(r"(\S+) => not found", needed):
        raise SystemExit(f"missing libraries: {missing}")
    for path in sorted({*re.findall(r"(?:=> |^\t)(/\S+) \(", needed, re.MULTILINE)}):
        if not path.startswith(str(HOME)) and not (copy := LIBRARIES / Path(path).name).exists():
            shutil.copy2(os.path.realpath(path), copy)


def _compile(*folders: Path) -> None:
    """Compile all modules. Python uses the byte code as it is: it looks neither at the source nor at its time."""
    # Without -f, the modules that compileall itself imports would keep byte code that is checked by time.
    _run(PYTHON, "-m", "compileall", "-q", "-f", "--invalidation-mode", "unchecked-hash", *sorted(folders))


def _drop_docstrings(*folders: Path) -> None:
    """Replace the byte code by that of `python -OO`. The docstrings would take 2 MB in each process."""
    _run(PYTHON, "-m", "compileall", "-q", "-o2", "--invalidation-mode", "unchecked-hash", *folders)
    for path in [path for folder in folders for path in folder.rglob("*.opt-2.pyc")]:
        path.replace(path.with_name(path.name.replace(".opt-2", "")))


def _write_image() -> None:
    """Write what programs expect of a system, and what a scanner needs to name the copied libraries."""
    (IMAGE / "etc/ssl/certs").mkdir(parents=True)
    (IMAGE / "tmp").mkdir()
    (IMAGE / "tmp").chmod(0o1777)
    for name in ("etc/ssl/certs/ca-certificates.crt", "etc/os-release"):
        shutil.copy(f"/{name}", IMAGE / name)
    (IMAGE / "etc/passwd").write_text("konductor:x:65532:65532::/tmp:/sbin/nologin\n", encoding="utf-8")
    (IMAGE / "etc/group").write_text("konductor:x:65532:\n", encoding="utf-8")
    (IMAGE / "etc/nsswitch.conf").write_text("hosts: files dns\n", encoding="utf-8")
    status = IMAGE / "var/lib/dpkg/status.d"
    status.mkdir(parents=True)
    for path in LIBRARIES.glob("*.so*"):
        for package in owners(_run("dpkg", "-S", f"*/{path.name}", check=False)):
            (status / package).write_text(_run("dpkg", "-s", package), encoding="utf-8")


def owners(listing: str) -> set[str]:
    """Return the packages in the output of `dpkg -S`, whose lines are `PACKAGE[:ARCH][, PACKAGE...]: PATH`."""
    # Lines of any other form, such as "diversion by libc6 from: PATH", name no owner.
    lists = re.findall(r"^(\S+(?:, \S+)*): /", listing, re.MULTILINE)
    return {package.partition(":")[0] for names in lists for package in names.split(", ")}


def _run(*command: str | Path, check: bool = True) -> str:
    """Return what a program prints; its errors go to the build's log."""
    environment = {**os.environ, "PYTHONHASHSEED": "0"}  # sets in byte code have an order
    return subprocess.run(command, env=environment, check=check, stdout=subprocess.PIPE, text=True).stdout


if __name__ == "__main__":
    _, verb, file, *names = sys.argv
    if verb == "runtime":
        runtime(Path(file))
    elif verb == "packages":
        packages(Path(file))
    else:
        programs(Path(file), *names)
