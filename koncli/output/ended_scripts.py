"""Says which leases (granted locks) outlast the scripts that have acquired them, and how to release them."""

from typing import TYPE_CHECKING

from konductor_core.settings.scripts import ended_script

if TYPE_CHECKING:
    from collections.abc import Iterable

    from koncli.flags import Flags
    from konductor_core.models import Holder
    from konductor_core.values.identity import ObjectRef

__all__ = ["describe_ended_scripts"]


def describe_ended_scripts(ref: ObjectRef, leases: Iterable[Holder], flags: Flags) -> list[str]:
    """Return a sentence for each lease of an object whose script has ended on this machine."""
    sentences = []
    for lease in leases:
        if ended := ended_script(lease.users):
            from koncli.output.commands import runnable
            from konductor_core.explain.live.remedies.remedy import release_command  # slow to import

            command = runnable(release_command(ref, lease), flags)
            sentences.append(f"{lease.holder} holds {ref.id}; {ended}. If its work has ended too, run: {command}")
    return sentences
