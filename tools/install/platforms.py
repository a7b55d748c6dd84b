"""Which processor `make deploy` builds for. Pure."""

import argparse
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = ["Choice", "choose_platform"]


class Choice(NamedTuple):
    """The `platform` to add to each build, if any, and a `warning` if the images may not run on every node."""

    platform: str = ""
    warning: str = ""


def choose_platform(nodes: Sequence[str], build_args: Sequence[str], env: Mapping[str, str]) -> Choice:
    """Choose the platform that the user has named, or else the one of the `nodes`, such as linux/amd64."""
    needed = sorted({platform for platform in nodes if platform.startswith("linux/")})
    if named := _named_in(build_args):
        return Choice(warning=_uncovered(needed, named))
    if default := env.get("DOCKER_DEFAULT_PLATFORM"):  # podman does not read this variable itself
        return Choice(default, _uncovered(needed, default))
    if len(needed) == 1:
        return Choice(needed[0])
    # Neither case is refused: a cluster may add nodes on demand, or keep pods off some nodes with taints.
    if not needed:
        return Choice(
            warning="kubectl lists no Linux node, so the images are for this machine's processor. "
            "If the nodes have another, name it, as in BUILD_ARGS=--platform=linux/amd64"
        )
    return Choice(
        warning=f"the nodes are {' and '.join(needed)}, but the images are only for this machine's processor. "
        f"To build for all nodes, add BUILD_ARGS=--platform={','.join(needed)}, which needs Docker with its "
        "containerd image store; see docs/install.md#processor-architectures"
    )


def _named_in(build_args: Sequence[str]) -> str:
    """Return the platforms in the options of Docker or podman, separated by commas."""
    parser = argparse.ArgumentParser(prog="BUILD_ARGS", add_help=False, allow_abbrev=False)
    parser.add_argument("--platform", action="append", default=[])
    parser.add_argument("--arch", dest="platform", action="append", type="linux/{}".format)
    return ",".join(parser.parse_known_args(build_args)[0].platform)


def _uncovered(needed: Sequence[str], named: str) -> str:
    """Return a warning if the nodes need a platform that is not named. A variant, as in linux/arm64/v8, counts."""
    parts = named.replace(",", "/").split("/")
    missing = [platform for platform in needed if platform.removeprefix("linux/") not in parts]
    if not missing:
        return ""
    return f"images for {named} do not run on the cluster's {' and '.join(missing)} nodes"
