"""The apps' own records. Each app connects to one pod, reports its start, TERM and end, and is told when to exit.

One process thus orders the records of all nodes, without their clocks, and notices an app that is killed.
"""

import asyncio
from contextlib import asynccontextmanager
from pathlib import Path
from subprocess import PIPE
from typing import TYPE_CHECKING, Final

from tests.e2e.cluster import Namespace, kubectl, pod
from tests.support import needs

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

LABEL: Final = "konductor-scenarios"
READ_GRANT_FILES: Final = """\
slots=`cat /var/run/konductor/grants/*/slot 2>/dev/null`
token=`cat /var/run/konductor/grants/*staging/{,eu/}token 2>/dev/null`
"""
WORK: Final = """\
exec 3<>/dev/tcp/$RECORDER/7000
trap 'echo term >&3' TERM
echo start $SCENARIO $POD $JOB$TASK ${JOB_COMPLETION_INDEX:--} ${token:--} $slots >&3
listen() { until read -r code <&3; do [ $? -gt 128 ] || exit 1; done; }
listen
if [ $code = ready ]; then echo ready >&3; $release; : >/dev/shm/ready; listen; fi
echo end $code >&3
"""
"""The middle of each app. It needs `token` and `slots`, and sets the `code` with which the app is to exit.

If `release` is set, the app runs that command before it becomes ready.
"""
READINESS_PROBE: Final = {
    "exec": {"command": ["sh", "-c", "test -e /dev/shm/ready"]},
    "periodSeconds": 2,
    "timeoutSeconds": 30,
}


class Recorder:
    """`listeners` has a function for each namespace, which gets the number of an app and the words of its record."""

    def __init__(self, relay: asyncio.subprocess.Process, name: str, address: str, node: str) -> None:
        self._relay = relay
        self.name, self.address, self.node = name, address, node
        self.listeners: dict[str, Callable[[str, list[str]], None]] = {}

    def make_ready(self, app: str) -> None:
        self._relay.stdin.write(f"{app} ready\n".encode())

    def end(self, app: str, code: int) -> None:
        self._relay.stdin.write(f"{app} {code}\n".encode())

    async def listen(self) -> None:
        namespaces = {}
        async for line in self._relay.stdout:
            app, *words = line.decode().split()
            if words[0] == "start":
                namespaces[app] = words.pop(1)
            if listener := self.listeners.get(namespaces.get(app)):
                listener(app, words)
            else:
                self.end(app, 1)  # its scenario is over
        raise ConnectionError("the connection to the recorder's pod has ended")


@asynccontextmanager
async def recording(name: str) -> AsyncIterator[Recorder]:
    """Start the recorder in a new namespace. At the end, delete all that have its label, also after Ctrl-C."""
    namespace = Namespace(name)
    kubectl("create", "namespace", name)
    try:
        kubectl("label", "namespace", name, f"{LABEL}={name}")
        namespace("create", "serviceaccount", "default", check=False)  # Kubernetes may not have made it yet
        namespace.apply(pod("recorder", "sleep infinity", env=[]))
        namespace("wait", "--for=condition=Ready", "pod/recorder", "--timeout=180s")
        running = namespace.get("pod/recorder")
        node = namespace.get(f"node/{running['spec']['nodeName']}")["metadata"]["labels"]["kubernetes.io/hostname"]
        program = Path(__file__).with_name("relay.py").read_text(encoding="utf-8")
        command = (needs.program("kubectl"), "-n", name, "exec", "-i", "recorder", "--", "python", "-uc", program)
        relay = await asyncio.create_subprocess_exec(*command, stdin=PIPE, stdout=PIPE)
        try:
            assert await relay.stdout.readline() == b"listening\n", "the tests' image needs python and bash"
            async with asyncio.TaskGroup() as tasks:
                recorder = Recorder(relay, name, running["status"]["podIP"], node)
                listening = tasks.create_task(recorder.listen())
                yield recorder
                listening.cancel()
        finally:
            if relay.returncode is None:
                relay.kill()
            await relay.communicate()
    finally:
        kubectl("delete", "namespace", f"--selector={LABEL}={name}", "--wait=false", "--ignore-not-found")
