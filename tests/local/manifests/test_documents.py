"""Manifests are sorted by kind; those that cannot run are refused with file, line, name and field."""

import json
import re
import textwrap
from typing import TYPE_CHECKING, Any

import pytest

from koncli.local.manifests.documents import read_documents
from konductor_core.errors import InvalidInput
from tests.local.manifests.reading import read
from tests.local.running import container, job, konductor
from tests.local.teams import placed
from tests.support import needs

if TYPE_CHECKING:
    from pathlib import Path

CLAIM = {"name": "v", "persistentVolumeClaim": {"claimName": "c"}}


def refusal(folder: Path, manifest: dict[str, Any], capsys: pytest.CaptureFixture[str]) -> str:
    """Return all messages about the refusal of one manifest."""
    (folder / "a.json").write_text(json.dumps(manifest), encoding="utf-8")
    with pytest.raises(InvalidInput) as caught:
        read_documents([folder])
    return capsys.readouterr().err + str(caught.value)


PIPELINE = """\
    apiVersion: konductor.io/v1
    kind: Barrier
    metadata: {name: ready}
    spec: {expected: 1}
    ---
    apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: c}
    ---
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: settings}
    data: {mode: fast}
    binaryData: {blob: AAE=}
    ---
    apiVersion: v1
    kind: Secret
    metadata: {name: password}
    data: {p: c2VjcmV0}
    stringData: {q: plain}
    ---
    apiVersion: v1
    kind: ServiceAccount
    metadata: {name: robot}
    ---
    apiVersion: networking.k8s.io/v1
    kind: Ingress
    metadata: {name: web}
    ---
    apiVersion: batch/v1
    kind: Job
    metadata: {name: work}
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - {name: main, image: x, command: ["true"], resources: {limits: {cpu: 1}}}
"""


def test_documents_are_sorted_by_kind(tmp_path: Path) -> None:
    found = read(tmp_path, PIPELINE)
    assert [each.name for each in found.objects] == ["ready"]
    assert [each.name for each in found.jobs] == ["work"]
    assert found.claims == ["c"]
    assert found.configs == {"settings": {"mode": b"fast", "blob": b"\0\1"}}
    assert found.secrets == {"password": {"p": b"secret", "q": b"plain"}}


def test_ignored_fields_and_kinds_are_noted_once(tmp_path: Path) -> None:
    assert read(tmp_path, PIPELINE).notes() == [
        "left out: ServiceAccount robot; Ingress web",
        "ignored: resources",
    ]


def test_a_missing_claim_is_noted(tmp_path: Path) -> None:
    mounted = job("work", "ls /v", volumes=[CLAIM], container={"volumeMounts": [{"name": "v", "mountPath": "/v"}]})
    assert read(tmp_path, json.dumps(mounted)).notes() == [
        "PersistentVolumeClaim c is not among the manifests: it starts as an empty directory"
    ]


@pytest.mark.parametrize(
    "pod,words",
    [
        ({"volumes": [{"name": "v", "hostPath": {"path": "x"}}]}, "spec.template.spec.volumes[v].hostPath.path: 'x'"),
        ({"volumes": [{"name": "v", "nsf": {}}]}, "volumes[v].nsf: did you mean nfs?"),
        ({"volumes": [{"name": "../v", "emptyDir": {}}]}, "name '../v' is not valid"),
        ({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "/etc"}}]}, "claimName '/etc' is not valid"),
        ({"container": {"name": "a/b"}}, "name 'a/b' is not valid"),
        ({"container": {"lifecycle": {"preStart": {"exec": {}}}}}, "lifecycle.preStart: did you mean postStart?"),
        ({"container": {"volumeDevices": [{"name": "v"}]}}, "containers[main].volumeDevices: block devices are not"),
        ({"container": {"volumeMounts": [{"name": "x", "mountPath": "/x"}]}}, "the pod has no volume called 'x'"),
        (
            {"container": {"volumeMounts": 5, "command": ["/bin/true"]}},
            "volumeMounts 5 is not a list of mappings: begin each entry with a dash",
        ),
        ({"container": {"command": "true"}}, "command: 'true' is not a list: begin each entry with a dash"),
        ({"container": {"env": [{"name": "N", "value": 5}]}}, "env[N].value: 5 is not text: put it in quotes"),
        ({"container": {"envs": []}}, "containers[main].envs: did you mean env?"),
        ({"container": {"restartPolicy": "Sometimes"}}, "'Sometimes' is none of Always, OnFailure, Never"),
        ({"restartPolicy": "Always"}, "'Always' is none of Never, OnFailure"),
        ({"restartPolicy": None}, "a Job's pods need Never or OnFailure"),
        ({"init": [container("true", "main")]}, "two containers are called main"),
        (
            {"container": {"env": [{"name": "N", "valueFrom": {"configMapKeyRef": {"name": "c", "key": "k"}}}]}},
            "env[N]: ConfigMap c is not among the manifests",
        ),
        (
            {"container": {"env": [{"name": "N", "valueFrom": {"resourceFieldRef": {"resource": "limits.gpu"}}}]}},
            "env[N]: the container has no limits.gpu",
        ),
        (
            {"container": {"env": [{"name": "N", "valueFrom": {"fieldRef": {"fieldPath": "status.phase"}}}]}},
            "'status.phase'",
        ),
        ({"container": {"envFrom": [{"secretRef": {"name": "s"}}]}}, "envFrom: Secret s is not among the manifests"),
        ({"volumes": [{"name": "v", "configMap": {"name": "c"}}]}, "volume v: ConfigMap c is not among the manifests"),
        (
            {"volumes": [CLAIM], "container": {"volumeMounts": [{"name": "v", "mountPath": "/v", "subPath": "../x"}]}},
            "'../x' leads out of the volume",
        ),
        (
            {"volumes": [CLAIM], "container": {"volumeMounts": [{"name": "v", "mountPath": "v"}]}},
            "not an absolute path",
        ),
    ],
)
def test_unsupported_fields_of_a_pod_are_refused_by_name(
    tmp_path: Path, pod: dict[str, Any], words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    said = refusal(tmp_path, job("work", "true", **pod), capsys)
    assert words in said
    assert f"{tmp_path}/a.json:1: Job work: spec.template" in said


@pytest.mark.parametrize(
    "spec,words",
    [
        ({"parallelism": 0}, "spec.parallelism: 0 pauses a Job"),
        ({"completionMode": "Indexed"}, "spec.completions: an Indexed Job needs it"),
        ({"backoffLimitPerIndex": 1}, "spec.backoffLimitPerIndex: needs completionMode: Indexed"),
        (
            {"podFailurePolicy": {"rules": [{"action": "Retry"}]}},
            "action: 'Retry' is none of Count, FailIndex",
        ),
        ({"backofLimit": 3}, "spec.backofLimit: did you mean backoffLimit?"),
        ({"backoffLimit": -1}, "-1 is not a whole number of at least 0"),
        ({"completions": "3"}, "'3' is not a whole number"),
        ({"activeDeadlineSeconds": 0}, "at least 1"),
    ],
)
def test_unsupported_fields_of_a_job_are_refused_by_name(
    tmp_path: Path, spec: dict[str, Any], words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert words in refusal(tmp_path, job("work", "true", job=spec), capsys)


@pytest.mark.parametrize("place", ["template", "pod"])
@pytest.mark.parametrize(
    "given,text",
    [
        ("wait-barier=ready", "did you mean konductor.io/wait-barrier?"),
        ("wait-barrier=UPPER", "is not valid: use lower-case letters"),
        ("wait-barrier=b:5x", "konductor.io/wait-barrier"),
        ("on-lost=signal", "needs one user other than root"),
    ],
)
def test_invalid_annotations_are_refused_by_name(
    tmp_path: Path, place: str, given: str, text: str, capsys: pytest.CaptureFixture[str]
) -> None:
    name, _, value = given.partition("=")
    manifest = job("work", "true")
    annotations = {f"konductor.io/{name}": value, "other.io/x": "1"}
    if name == "on-lost":
        annotations["konductor.io/acquire-semaphore"] = "s"
    metadata = {"name": "work", "annotations": annotations}
    if place == "template":
        manifest["spec"]["template"]["metadata"] = metadata
    else:
        spec = manifest["spec"]["template"]["spec"]
        manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    said = refusal(tmp_path, manifest, capsys)
    assert text in said
    assert "a.json" in said
    assert "other.io" not in said


@pytest.mark.parametrize(
    "version,kind,text",
    [
        ("apps/v1", "StatfulSet", "'apps/v1' has no kind StatfulSet: did you mean StatefulSet?"),
        (
            "extensions/v1beta1",
            "Deployment",
            "'extensions/v1beta1' is unknown for a Deployment: write apps/v1",
        ),
        ("batch/v1beta1", "CronJob", "'batch/v1beta1' is unknown for a CronJob: write batch/v1"),
    ],
)
def test_kinds_that_the_api_server_does_not_know_are_refused(
    tmp_path: Path, version: str, kind: str, text: str
) -> None:
    with pytest.raises(InvalidInput, match=f"a.yaml:2: {kind} x: .*{re.escape(text)}"):
        read(tmp_path, f"# a comment\napiVersion: {version}\nkind: {kind}\nmetadata: {{name: x}}\n")


def test_custom_resources_are_left_out_unless_their_pods_take_part(tmp_path: Path) -> None:
    workflow: dict[str, Any] = job("work", "true") | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow"}
    runs = json.dumps(job("other", "true"))
    assert read(tmp_path, json.dumps(workflow) + runs).notes() == ["left out: Workflow work"]
    workflow["spec"]["template"]["metadata"] = {"annotations": {"konductor.io/arrive-barrier": "ready"}}
    with pytest.raises(InvalidInput, match="Workflow can't run here, and its pods take part: write them as"):
        read(tmp_path, json.dumps(workflow) + runs)


@pytest.mark.parametrize(
    "text,words",
    [
        (
            "{apiVersion: batch/v2, kind: Job, metadata: {name: x}}",
            "apiVersion 'batch/v2' is unknown for a Job: write b",
        ),
        ("{apiVersion: v1, kind: Secret, metadata: {name: ../x}}", "metadata.name '../x' is not valid"),
        ("{apiVersion: v1, kind: Pod, metadata: {labels: {}}}", "needs metadata.name"),
        ("{apiVersion: v1, kind: ConfigMap, metadata: {name: x}, data: {../k: v}}", r"data\[../k\]: a key has letters"),
        ("{apiVersion: v1, kind: Secret, metadata: {name: x}, data: {k: '!'}}", r"data\[k\]: is not base64"),
        ("{kind: 5}", "a manifest needs a kind"),
    ],
)
def test_documents_that_the_api_server_refuses_are_refused(tmp_path: Path, text: str, words: str) -> None:
    with pytest.raises(InvalidInput, match=words):
        read(tmp_path, text)


GATES = "".join(
    f"---\napiVersion: konductor.io/v1\nkind: Gate\nmetadata: {{name: {name}}}\n"
    f"spec: {{conditions: [{{type: Gate, name: {target}}}]}}\n"
    for name, target in (("a", "b"), ("b", "c"), ("c", "a"))
)


@pytest.mark.parametrize("kind", ["Job", "CronJob", "Deployment"])
def test_an_annotation_that_nothing_reads_is_refused_as_in_a_cluster(
    tmp_path: Path, kind: str, capsys: pytest.CaptureFixture[str]
) -> None:
    document = job("work", "true")
    if kind == "Deployment":
        document["apiVersion"] = "apps/v1"
    if kind == "CronJob":
        document["spec"] = {"schedule": "@daily", "jobTemplate": {"spec": document["spec"]}}
    document["kind"] = kind
    document["metadata"]["annotations"] = {"konductor.io/acquire-semaphore": "one"}
    place = "spec.jobTemplate.spec.template" if kind == "CronJob" else "spec.template"
    said = refusal(tmp_path, document, capsys)
    assert f"stands in metadata, where nothing reads it: move it to {place}.metadata.annotations" in said


@pytest.mark.parametrize("spelling", ["type: Gate", "apiVersion: konductor.io/v1, kind: Gate"])
def test_gates_that_wait_for_each_other_are_refused_as_in_a_cluster(tmp_path: Path, spelling: str) -> None:
    with pytest.raises(InvalidInput, match="Gate c: gate/c waits for gate/a, which waits for gate/b, which waits for"):
        read(tmp_path, GATES.replace("type: Gate", spelling))


def test_warnings_of_admission_are_printed_once_as_kubectl_prints_them(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    works = [job(name, "true", job={"activeDeadlineSeconds": 60}) for name in ("work", "more")]
    for each in works:
        each["spec"]["template"]["metadata"] = {"annotations": {"konductor.io/acquire-semaphore": "s"}}
    read(tmp_path, "\n".join(map(json.dumps, [*works, konductor("Semaphore", "s", permits=1)])))
    assert capsys.readouterr().err.splitlines() == [
        "Warning: konductor: may wait without end, and activeDeadlineSeconds 60 ends the Job meanwhile",
    ]


def test_a_cron_job_runs_once_and_a_suspended_job_runs(tmp_path: Path) -> None:
    suspended = job("work", "true", job={"suspend": True})
    cron = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "nightly"}}
    cron["spec"] = {"schedule": "@daily", "suspend": True, "jobTemplate": {"spec": suspended["spec"]}}
    found = read(tmp_path, json.dumps(cron) + json.dumps(suspended))
    assert re.fullmatch(r"nightly-[0-9]{8}", found.jobs[0].name)
    assert found.jobs[1].name == "work"
    assert found.notes() == ["ignored: suspend"]


def test_an_unknown_time_zone_is_refused_where_zones_are_known(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    spec = {"schedule": "@daily", "timeZone": "Europe/Belrin", "jobTemplate": {"spec": job("x", "true")["spec"]}}
    cron = json.dumps({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "nightly"}, "spec": spec})
    with pytest.raises(InvalidInput, match=r"spec\.timeZone: 'Europe/Belrin' is not a time zone"):
        read(tmp_path, cron)
    monkeypatch.setattr("zoneinfo.available_timezones", set)
    assert len(read(tmp_path, cron).jobs) == 1


def test_the_jobs_of_a_job_set_run(tmp_path: Path) -> None:
    template = {"spec": job("x", "true")["spec"]}
    spec = {"replicatedJobs": [{"name": "workers", "replicas": 2, "template": template}]}
    crew = {"apiVersion": "jobset.x-k8s.io/v1alpha2", "kind": "JobSet", "metadata": {"name": "crew"}, "spec": spec}
    assert [each.name for each in read(tmp_path, json.dumps(crew)).jobs] == ["crew-workers-0", "crew-workers-1"]


def test_a_generated_name_gets_a_suffix(tmp_path: Path) -> None:
    document = job("work", "true")
    document["metadata"] = {"generateName": "migrate-"}
    assert re.fullmatch("migrate-[a-z0-9]{5}", read(tmp_path, json.dumps(document)).jobs[0].name)


@pytest.mark.extended
def test_a_folder_for_kustomize_is_built_by_kubectl(tmp_path: Path) -> None:
    needs.program("kubectl")
    (tmp_path / "job.yaml").write_text(json.dumps(job("work", "true")), encoding="utf-8")
    found = read(tmp_path, "{resources: [job.yaml], namePrefix: dev-}", "kustomization.yaml")
    assert [each.name for each in found.jobs] == ["dev-work"]
    with pytest.raises(InvalidInput, match=f"kubectl kustomize {tmp_path}: .*no such file or directory"):
        read(tmp_path, "resources: [absent.yaml]", "kustomization.yaml")


def test_without_the_program_that_builds_a_folder_the_refusal_names_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(InvalidInput, match="must be built by helm, which is not on the PATH: install it"):
        read(tmp_path, "name: shop", "Chart.yaml")


def test_a_file_in_utf_16_is_read_as_windows_writes_it(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_bytes(textwrap.dedent(PIPELINE).replace("\n", "\r\n").encode("utf-16"))
    assert [each.name for each in read_documents([tmp_path]).jobs] == ["work"]


def test_all_reasons_of_a_refusal_are_printed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    said = refusal(tmp_path, job("work", "true", job={"completionMode": "Indexed", "parallelism": 0}), capsys)
    assert said.count("refused: ") == 2
    assert said.endswith("there are 2 reasons why these manifests can't run here")


def test_missing_programs_and_secrets_are_named_together(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    image = {"command": None, "args": ["up"], "image": "registry.example/shop:1"}
    secret = {"envFrom": [{"secretRef": {"name": "database"}}]}
    said = refusal(
        tmp_path, job("work", "", init=[container("", "migrate", **image)], container=image | secret), capsys
    )
    assert "Secret database is not among the manifests: add it, or give --secret database=FILE" in said
    assert "no program is found for migrate (shop), main (shop): add it with --path DIR, or give a command" in said


def test_a_typo_in_one_of_our_objects_is_refused_with_its_line(tmp_path: Path) -> None:
    text = "apiVersion: konductor.io/v1\nkind: Barrier\nmetadata: {name: b}\nspec: {expectd: 5}\n"
    with pytest.raises(InvalidInput, match=r"a\.yaml:1: Barrier b: .*did you mean expected\?"):
        read(tmp_path, text)


def test_an_object_may_stand_in_two_files_with_the_same_content_only(tmp_path: Path) -> None:
    (tmp_path / "b.yaml").write_text(textwrap.dedent(PIPELINE), encoding="utf-8")
    assert len(read(tmp_path, PIPELINE).jobs) == 1
    (tmp_path / "b.yaml").write_text(textwrap.dedent(PIPELINE).replace("mode: fast", "mode: slow"), encoding="utf-8")
    with pytest.raises(InvalidInput, match=r"b.yaml:10: ConfigMap settings: stands in .*a.yaml:10 already, with other"):
        read(tmp_path, PIPELINE)


def test_bad_yaml_is_refused_with_line_and_column(tmp_path: Path) -> None:
    with pytest.raises(InvalidInput, match=r"a\.yaml:2:\d+: not YAML"):
        read(tmp_path, "kind: Job\n  bad: [\n")


@pytest.mark.parametrize(
    "files,words",
    [
        ({}, "has no manifests"),
        ({"a.yaml": "apiVersion: v1\nkind: Secret\nmetadata: {name: x}\n"}, "nothing to run"),
    ],
)
def test_manifests_without_pods_are_refused(tmp_path: Path, files: dict[str, str], words: str) -> None:
    for name, text in files.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
    with pytest.raises(InvalidInput, match=words):
        read_documents([tmp_path])


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(InvalidInput, match=r"cannot read .*absent\.yaml': No such file"):
        read_documents([tmp_path / "absent.yaml"])


@pytest.mark.parametrize(
    "flag,named,wanted",
    [(None, "", "default"), ("etl", "", "etl"), (None, "etl", "etl"), ("etl", "etl", "etl")],
)
def test_the_namespace_is_the_flags_the_manifests_or_the_default(
    tmp_path: Path, flag: str | None, named: str, wanted: str
) -> None:
    role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "reader"}}
    for name, manifest in {
        "a": placed(named, job("a", "true")),
        "b": job("b", "true"),
        "c": placed("other", role),
    }.items():
        (tmp_path / f"{name}.json").write_text(json.dumps(manifest), encoding="utf-8")
    found = read_documents([tmp_path], flag=flag)
    assert [pod.namespace for pod in found.pod_specs] == [wanted, wanted]
    assert found.namespaces.names == (wanted,)


@pytest.mark.parametrize(
    "named,flag,wanted",
    [
        ("a", "b", r"-n b is none of the manifests' namespaces, a \(.*x.json:1\)"),
        ("../a", None, r"x.json:1: metadata.namespace"),
    ],
)
def test_a_wrong_namespace_is_refused_with_its_place(tmp_path: Path, named: str, flag: str | None, wanted: str) -> None:
    (tmp_path / "x.json").write_text(json.dumps(placed(named, job("a", "true"))), encoding="utf-8")
    with pytest.raises(InvalidInput, match=wanted):
        read_documents([tmp_path], flag=flag)
