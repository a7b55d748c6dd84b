"""A reader who follows a task page from top to bottom.

A `sh` block is run once, and must succeed without a warning. A `console cluster` block is repeated until it prints what
the page shows. In the page's files, each `sleep SECONDS` lasts until the trial ends it, so no trial depends on speed.
"""

import os
import re
import subprocess
import sysconfig
from itertools import pairwise
from pathlib import Path

from tests.docs.blocks import blocks, matches
from tests.e2e.cluster import IMAGE
from tests.recipes.apps import soon
from tests.support import needs

_WORK = (
    'trap "exit 143" TERM; until [ -s /dev/shm/code ]; do sleep 0.2; done; '
    "read code </dev/shm/code; rm /dev/shm/code; [ $code = 0 ] || exit $code"
)


class Reader:
    def __init__(self, page, namespace, folder, changes):
        """Save the page's files in a folder. `changes` replace text in all of its blocks."""
        self.namespace, self.folder, self._changes = namespace, folder, changes
        self.unread = []
        self._finished = set()
        for block in blocks(f"docs/tasks/{page}.md"):
            if block.file:
                text = re.sub(r"image: .*", f"image: {IMAGE}", self._changed(block.text))
                (folder / block.file).write_text(re.sub(r"sleep \d+\b", _WORK, text))
            elif block.language == "sh" or block.cluster:
                self.unread.append(block)

    def runs(self, part):
        """Run the next block, which must contain this text."""
        printed = self.types(self._next("sh", part).text)
        assert "warning" not in printed.lower(), printed

    def skips(self, part):
        """Leave out the next block, which must contain this text."""
        self._next("sh", part)

    def sees(self, part):
        """Wait until the next block, which must contain this text, shows the truth."""
        (command,) = self._next("console", part).commands()
        expected, outputs = [self._changed(line) for line in command.expected], []

        def is_shown():
            outputs.append(self.types(command.text, check=False))
            return matches(expected, outputs[-1].splitlines())

        try:
            soon(is_shown, f"line {command.line} is true")
        except AssertionError as error:
            error.add_note(f"$ {command.text}\n{outputs[-1]}")
            raise

    def types(self, script, *, check=True):
        """Run commands beside the page's files, and return what they print."""
        folders = sysconfig.get_path("scripts"), str(Path(needs.program("kubectl")).parent), os.environ["PATH"]
        done = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", self._changed(script)],
            cwd=self.folder,
            env={**os.environ, "PATH": os.pathsep.join(folders)},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        assert done.returncode == 0 or not check, f"{script}{done.stdout}"
        return done.stdout

    def working(self, prefix=""):
        """Return pod -> status of the page's containers that run, in the pods whose names begin with a prefix."""
        return {
            pod["metadata"]["name"]: status
            for pod, status in self._containers(prefix)
            if "running" in status["state"] and status["containerID"] not in self._finished
            if "deletionTimestamp" not in pod["metadata"]
        }

    def starts(self, prefix, pods=1):
        """Wait until so many pods work; fail if more do."""
        soon(lambda: len(self.working(prefix)) >= pods, f"{pods} pods of {prefix!r} work")
        assert len(self.working(prefix)) == pods

    def ends(self, prefix, *codes):
        """Give each exit code, by default one 0, to the next pod that works."""
        for code in codes or (0,):
            soon(lambda: self.working(prefix), f"a pod of {prefix!r} works")
            pod, status = min(self.working(prefix).items())
            # The container may end before kubectl has its answer.
            script = f"echo {code} >/dev/shm/code"
            self.namespace("exec", pod, "-c", status["name"], "--", "sh", "-c", script, check=False)
            self._finished.add(status["containerID"])

    def awaits(self, condition, *jobs):
        """Wait until these Jobs, or else all, are `Complete` or `Failed`."""
        self.namespace("wait", f"--for=condition={condition}", "--timeout=180s", "job", *(jobs or ["--all"]))

    def spans(self, prefix=""):
        """Return the start and the end of each container that has exited, as the kubelet has recorded them."""
        # The garbage collector may not yet have removed the pods of deleted Jobs.
        jobs = {job["metadata"]["uid"] for job in self.namespace.get("jobs")["items"]}
        states = [
            status["state"].get("terminated")
            for pod, status in self._containers(prefix)
            if pod["metadata"]["labels"]["controller-uid"] in jobs
        ]
        return [(state["startedAt"], state["finishedAt"]) for state in states if state and state["startedAt"]]

    def ran_in_order(self, *prefixes):
        """Fail if a pod started before all pods of the preceding prefix had exited."""
        for earlier, later in pairwise(prefixes):
            last_end = max(end for _, end in self.spans(earlier))
            assert last_end <= min(start for start, _ in self.spans(later)), f"{later} started before {earlier} ended"

    def ran_at_most(self, limit):
        """Fail if more containers than this have run at the same time."""
        spans = self.spans()
        assert max(sum(start <= moment < end for start, end in spans) for moment, _ in spans) <= limit, spans

    def _containers(self, prefix):
        for pod in self.namespace.get("pods")["items"]:
            statuses = *pod["status"].get("initContainerStatuses", ()), *pod["status"].get("containerStatuses", ())
            for status in statuses:
                if pod["metadata"]["name"].startswith(prefix) and not status["name"].startswith("konductor-"):
                    yield pod, status

    def _next(self, language, part):
        block = self.unread.pop(0)
        assert (block.language, part in block.text) == (language, True), f"line {block.line} has:\n{block.text}"
        return block

    def _changed(self, text):
        for old, new in self._changes.items():
            text = text.replace(old, new)
        return text


SUSPENDED = {"  schedule:": "  suspend: true\n  schedule:"}
"""Without this change, a trial at night would get further Jobs."""
