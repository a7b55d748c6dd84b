"""Without `--holder`, outside pods: each process that calls koncli holds for itself."""

from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.cli.running import Cli, Result

VERBS = (
    ("mutex lock m", "mutex unlock m"),
    ("lease acquire l", "lease release l"),
    ("semaphore acquire s", "semaphore release s"),
    ("rwmutex lock r", "rwmutex unlock r"),
    ("once begin o", "once fail o"),
    ("acquire mutex/both semaphore/both", "release mutex/both semaphore/both"),
)
OBJECTS = ("mutex/m", "lease/l", "semaphore/s", "rwmutex/r", "once/o", "mutex/both", "semaphore/both")


@pytest.fixture
def host(cli: Cli) -> Cli:
    """Return koncli as on a host outside Kubernetes, with an object of each kind that one can hold."""
    del cli.env["KONDUCTOR_HOLDER"]
    cli.env["HOSTNAME"] = "laptop"
    for name in ("s", "both"):
        cli.k.semaphore(name).define(1)
    for kind, name in (("mutex", "m"), ("mutex", "both"), ("lease", "l"), ("rwmutex", "r"), ("once", "o")):
        getattr(cli.k, kind)(name).define()
    return cli


def holders(host: Cli) -> list[str]:
    """Return the holder of each object."""
    found = []
    for ref in OBJECTS:
        kind, _, name = ref.partition("/")
        found += [each.holder for each in getattr(host.k, kind)(name).status().holders]
    return found


def codes(done: Sequence[Result]) -> list[int]:
    return [each.code for each in done]


def test_a_process_neither_acquires_nor_ends_the_lease_of_another(host: Cli) -> None:
    for acquire, _ in VERBS:
        host.ok(*acquire.split())
    held = holders(host)
    assert len(held) == len(OBJECTS)
    assert len(set(held)) == 1
    refused = host.lines([f"{acquire} --timeout 0" for acquire, _ in VERBS])
    assert codes(refused) == [4] * len(VERBS)
    assert all(held[0] in each.out and "--holder" in each.out for each in refused)
    assert ["koncli exec" in each.out for each in refused] == ["once" not in acquire for acquire, _ in VERBS]
    kept = host.lines([release for _, release in VERBS])
    assert codes(kept) == [4] * len(VERBS)
    assert all(f"--holder {held[0]}" in each.out for each in kept)
    assert holders(host) == held
    host.ok("mutex", "unlock", "m")


def test_a_process_renews_and_ends_the_lease_of_an_ended_process(host: Cli) -> None:
    assert codes(host.lines([acquire for acquire, _ in VERBS])) == [0] * len(VERBS)
    assert codes(host.lines(["mutex lock m --timeout 0", "mutex renew m", "renew lease/l"])) == [4, 0, 0]
    ends = ["once complete o", *(release for _, release in VERBS if "once" not in release)]
    assert codes(host.lines(ends)) == [0] * len(VERBS)
    assert holders(host) == []


def test_a_lock_taken_in_a_command_substitution_is_the_scripts(host: Cli) -> None:
    """The subshell has ended, but its script works on: the trap of a script that was refused must not unlock."""
    refused = "trap 'koncli mutex unlock m' EXIT; koncli mutex lock m --timeout 0 || exit 4"
    done = host.shell(f"""
        token=$(timeout 20 koncli mutex lock m -o json | jq .token)
        bash -c "{refused}"; echo "refused $?"
        koncli mutex renew m --token "$token" && koncli mutex unlock m
    """)
    first, *rest = done.out.splitlines()
    assert first == "refused 4", done
    assert [line.split()[0] for line in rest] == ["renewed", "unlocked"], done


def test_subshells_of_one_script_exclude_each_other_also_where_its_output_is_a_pipe(host: Cli) -> None:
    done = host.shell("(koncli lease acquire l; true); (koncli lease acquire l --timeout 0; exit $?)")
    assert done.code == 4, done


def test_a_shell_that_replaces_itself_by_koncli_unlocks_its_lock(host: Cli) -> None:
    """Shells replace themselves by the last command of `-c`."""
    done = host.shell("sh -c 'koncli mutex lock m; exec koncli mutex unlock m'; true")
    assert (done.code, "unlocked mutex/m" in done.out, done.err) == (0, True, "")


def test_a_shell_that_replaces_itself_by_koncli_ends_its_own_read_lock_before_that_of_its_caller(host: Cli) -> None:
    done = host.shell("""
        koncli rwmutex rlock r
        sh -c 'koncli rwmutex rlock r; exec koncli rwmutex unlock r'
        koncli rwmutex status r -o json | jq -r .holders[].holder
    """)
    outer, inner, ended, left = done.out.splitlines()
    assert f"as {left}," in outer, done
    assert ended.split()[-1] in inner


def test_a_process_ends_its_lease_also_where_its_host_has_another_name(host: Cli) -> None:
    """Login shells of some systems export a HOSTNAME that sudo and cron do not have."""
    host.ok("mutex", "lock", "m", HOSTNAME="laptop.example.com")
    host.ok("mutex", "unlock", "m")


def test_a_waiting_process_prints_the_holder_and_its_start(host: Cli) -> None:
    host.k.mutex("m").lock(holder="first")
    waiting = host.start("mutex", "lock", "m")
    assert waiting.said("mutex/m is held by first since 20").endswith("names one holder for several processes")
    host.k.mutex("m").unlock("first")
    assert waiting.end().out.startswith("locked mutex/m as laptop/")


def test_the_library_ends_a_lease_that_koncli_acquired_for_its_process(
    host: Cli, monkeypatch: pytest.MonkeyPatch
) -> None:
    from konductor_core.client import Konductor

    monkeypatch.setenv("HOSTNAME", "laptop")
    monkeypatch.delenv("POD_NAME", raising=False)
    with Konductor(host.env["KONDUCTOR_REDIS_URL"], namespace="etl") as k:
        host.lines(["mutex lock m"])
        assert k.mutex("m").unlock() == "not-held"
        host.ok("lease", "acquire", "l")
        assert k.lease("l").release() == "released"


def test_pods_that_share_the_name_of_their_node_exclude_each_other(host: Cli) -> None:
    """And the containers of one pod do not."""
    one, other = ({"HOSTNAME": "node-1", "POD_UID": f"uid-{number}"} for number in "12")
    token = host.ok("mutex", "lock", "m", "-o", "json", **one).json["token"]
    assert host("mutex", "lock", "m", "--timeout", "0", **other).code == 4
    assert host("mutex", "unlock", "m", **other).code == 4
    assert host.ok("mutex", "renew", "m", "-o", "json", **one).json["token"] == token
    assert host.shell("HOSTNAME=node-1 POD_UID=uid-1 koncli mutex unlock m").code == 0
