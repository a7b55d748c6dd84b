"""Apps with `wait-for` that one release of Konductor leaves to another, for the test of an upgrade."""

import json

from tests.e2e.pods import annotated, job
from tests.e2e.programs import eventually
from tests.e2e.way_out import app, replace_pods, running_pods

WAITING = ("named", "selecting", "partial")
STARTED = ("web", "store")


class Waits:
    """The apps and Jobs of one run. Their names begin with the run, so that two runs can share a namespace."""

    def __init__(self, namespace, run):
        self.namespace = namespace
        self.run = run

    def begin(self):
        """Leave apps that have started, wait, or have no pod. Of their Jobs, only `first` is left."""
        run = self.run
        idle = self._app("idle", f"job/{run}-migrate")
        idle["spec"]["replicas"] = 0
        self.namespace.apply(
            idle,
            self._app("web", f"job/{run}-migrate"),
            self._app("store", "job[stage=migrate]", "StatefulSet"),
            self._app("named", f"job/{run}-last"),
            self._app("selecting", "job[stage=load]:2"),
            self._app("partial", f"job/{run}-seed, job/{run}-last"),
        )
        self._wait_with_event(WAITING, "job")
        self.namespace.apply(self._job("migrate"), self._job("seed"), self._job("first", stage="load"))
        running_pods(self.namespace, *self._names(STARTED))
        self.namespace("wait", "--for=condition=Complete", f"job/{run}-first", "--timeout=60s")
        eventually("the waiting app has a record", lambda: self._is_recorded("partial", "seed"))
        eventually("the app without pods has a record", lambda: self._is_recorded("idle", "migrate"))
        self.namespace("delete", "jobs", *self._names(["migrate", "seed"]))

    def replace_started_pods(self):
        replace_pods(self.namespace, *self._names(STARTED))

    def finish_last_job(self):
        """Show that the present controller holds the waiting pods back for exactly as long as `last` is unfinished."""
        self.namespace.apply(self._job("last", stage="load", suspend=True))
        self._wait_with_event(WAITING, "Suspended")
        self.namespace("patch", f"job/{self.run}-last", "-p", '{"spec": {"suspend": false}}')
        self.starts("named", "selecting")

    def scale_up_idle_app(self):
        self.namespace("scale", f"deployment/{self.run}-idle", "--replicas=1")
        self.starts("idle")

    def starts(self, *apps):
        running_pods(self.namespace, *self._names(apps))

    def _names(self, names):
        return [f"{self.run}-{name}" for name in names]

    def _app(self, name, wait_for, kind="Deployment"):
        return app(f"{self.run}-{name}", kind, wait_for=wait_for, run=self.run)

    def _job(self, name, stage="", **spec):
        manifest = job(f"{self.run}-{name}", annotated(name, "true", run=self.run), **spec)
        manifest["metadata"]["labels"] = {"stage": stage or name}
        return manifest

    def _items(self, *arguments):
        return json.loads(self.namespace("get", *arguments, "-o", "json"))["items"]

    def _pod(self, name):
        return next(iter(self._items("pods", f"--selector=app={self.run}-{name}")), None)

    def _wait_with_event(self, apps, text):
        """Wait until a controller has judged the pod of each app, and fail if a pod has lost its gate."""

        def has_event(name):
            pod = self._pod(name)
            if pod is None:
                return False
            assert pod["spec"].get("schedulingGates"), f"{name} has started early"
            events = self._items("events", f"--field-selector=involvedObject.uid={pod['metadata']['uid']}")
            return any(text in event["message"] for event in events)

        eventually(f"{apps} have an Event with {text!r}", lambda: all(map(has_event, apps)))

    def _is_recorded(self, app_name, job_name):
        """Return whether a Job's success is stored for an app, as an outcome with a proof."""
        app_name, job_name = self._names([app_name, job_name])
        records = self._items("waitrecords")
        own = [record["spec"] for record in records if record["metadata"]["name"].startswith(app_name)]
        proofs = [spec["proof"] for spec in own if "proof" in spec]
        outcomes = [record["spec"]["outcome"] for record in records if "outcome" in record["spec"]]
        return any(
            proof["witness"] in outcome.get("witnesses", ()) or outcome["uid"] in proof.get("jobs", ())
            for outcome in outcomes
            if (outcome["job"], outcome["state"]) == (job_name, "Complete")
            for proof in proofs
        )
