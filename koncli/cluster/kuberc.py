"""Makes a kubectl command independent of the user's default options. Does no I/O.

Since 1.34, kubectl takes default options for its commands from the user's preferences, the file `~/.kube/kuberc`. These
suit a person at a terminal, and break a program: `delete` may ask a question, and `get --raw` fails if `get` has a
default `--output`. `KUBERC=off` is no remedy, because the file also has the user's allowlist of credential plugins.

kubectl ignores the preference for an option that is on the command line. So each call names kubectl's own defaults.
"""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = ["BUILT_IN_DEFAULTS", "with_built_in_defaults"]

BUILT_IN_DEFAULTS: Final[Mapping[str, tuple[str, ...]]] = {
    "apply": ("--output=", "--dry-run=none", "--server-side=false", "--force-conflicts=false"),
    "create": ("--output=",),
    "delete": ("--output=", "--dry-run=none", "--interactive=false", "--wait=true", "--cascade=background"),
    "exec": ("--stdin=false", "--tty=false"),
    "get": (
        "--output=",
        "--all-namespaces=false",
        "--ignore-not-found=false",
        "--no-headers=false",
        "--show-kind=false",
        "--show-labels=false",
        "--sort-by=",
        "--watch=false",
    ),
    "logs": ("--follow=false", "--prefix=false", "--timestamps=false"),
    "patch": ("--output=", "--dry-run=none"),
    "proxy": (
        "--port=8001",
        "--api-prefix=/",
        r"--accept-hosts=^localhost$,^127\.0\.0\.1$,^\[::1\]$",
        "--reject-methods=^$",
        "--disable-filter=false",
        "--www=",
    ),
}
"""For each command of kubectl, the options that decide what it does, asks or prints, with kubectl's own defaults.

kubectl 1.29, the oldest that works with Kubernetes 1.30, must know each of them.
"""


def with_built_in_defaults(arguments: Sequence[str]) -> list[str]:
    """Return kubectl's arguments with the `BUILT_IN_DEFAULTS` of their command.

    The defaults come right after the command's name. kubectl takes the last value of an option, so the caller's own
    options count.
    """
    is_option_value = False
    for position, word in enumerate(arguments, 1):
        is_option = word.startswith("-")
        if not is_option and not is_option_value:
            return [*arguments[:position], *BUILT_IN_DEFAULTS.get(word, ()), *arguments[position:]]
        is_option_value = is_option and "=" not in word  # the next word belongs to this one, as in `-n etl get`
    return [*arguments]
