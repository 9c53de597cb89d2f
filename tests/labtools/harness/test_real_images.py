"""Substitutions, Secrets and validation for pods with their own images."""

import json

import pytest

from lab.core.model import UsageError
from lab.experiment.cases import Case
from lab.experiment.loading import assemble_experiment
from lab.experiment.substitution.edited import IMAGE
from lab.experiment.substitution.needs import find_hosts
from lab.manifest.workloads import ACCOUNT, CONFIG_KINDS
from lab.preparation.images.reference import Reference
from lab.preparation.images.sources import list_sources
from lab.preparation.masks.secrets import validate_values
from lab.stages import select
from lab.stages.common.contract import Setup
from lab.workload_stages.watch.stage import manifests
from labtools.tryout.adhoc import build_experiment
from labtools.tryout.sizing import measure_limits
from tests.conftest import ROOT
from tests.labtools.manifests import load_workloads

MANIFEST = ROOT / "tests" / "labtools" / "tryout" / "real_images.yaml"


def build(tmp_path, text, **tables):
    (tmp_path / "pods.yaml").write_text(text)
    workloads = load_workloads(str(tmp_path / "pods.yaml"), extra_kinds=(*CONFIG_KINDS, ACCOUNT))
    return build_experiment(workloads, tmp_path, node={"real_images": True}, **tables)


def test_the_command_is_kept_and_its_dependencies_are_reported(tmp_path):
    result = build(tmp_path, MANIFEST.read_text()).substitute("web-1")
    spec = result.pod["spec"]
    expected = result.original["spec"]["containers"][0]
    expected["envFrom"][2]["configMapRef"]["optional"] = True

    assert spec["containers"] == [expected | {"imagePullPolicy": "Never"}]
    assert spec["volumes"] == [{"name": "data", "emptyDir": {}}]
    assert "hostNetwork" not in spec
    reported = [names for row, names in result.changes.items() if not row.routine]
    assert reported == [["data"], ["ConfigMap absent"], ["postgres"]]


def substitute_container(tmp_path, **fields):
    container = {"name": "app", "image": IMAGE, **fields}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"containers": [container]}}
    return container, build(tmp_path, json.dumps(pod)).substitute("web-1")


@pytest.mark.parametrize(
    "fields",
    [
        {"args": ["httpd", "-f"]},
        {"args": ["sleep", "5"]},
        {"args": ["sh", "-c", "exit 1"], "command": []},
        {"args": ["$(PROGRAM)"], "env": [{"name": "PROGRAM", "value": "top"}]},
    ],
)
def test_args_alone_are_the_command_of_the_labs_image(tmp_path, fields):
    written, result = substitute_container(tmp_path, **fields)
    (container,) = result.pod["spec"]["containers"]
    assert container["command"] == fields["args"]
    assert "args" not in container
    assert result.original["spec"]["containers"] == [written]
    assert result.effects["busybox-args"].containers == ("app",)


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"args": []},
        {"args": ["3600"]},
        {"args": ["1h", "0.5"]},
        {"args": ["infinity"]},
        {"args": ["$(TIME)s"], "env": [{"name": "TIME", "value": "30"}]},
        {"args": ["-f"], "command": ["httpd"]},
        {"args": ["httpd", "-f"], "image": "busybox:1"},
    ],
)
def test_other_containers_keep_their_args_and_so_their_stamp(tmp_path, fields):
    written, result = substitute_container(tmp_path, **fields)
    assert result.pod["spec"]["containers"] == [written | {"imagePullPolicy": "Never"}]
    assert "busybox-args" not in result.effects


def test_secrets_belong_to_their_namespace(tmp_path):
    text = MANIFEST.read_text().replace("metadata: {name: web", "metadata: {namespace: a, name: web")
    for name in ("login", "hog"):
        text = text.replace(f"metadata: {{name: {name}", f"metadata: {{namespace: b, name: {name}")
    assert "(Secret login, ConfigMap absent)" in str(build(tmp_path, text).substitute("web-1").describe())


def test_other_commands_do_not_keep_secrets():
    workloads = load_workloads(str(MANIFEST))
    assert [workload.context for workload in workloads] == [(), ()]
    assert measure_limits(workloads) == (0, 32)


def test_the_stamp_covers_settings_and_secrets(tmp_path):
    text = MANIFEST.read_text()
    inputs = manifests(build(tmp_path, text))
    assert inputs != manifests(build(tmp_path, text.replace("hunter2", "changed")))
    assert inputs != manifests(build(tmp_path, text.replace('"7"', '"8"')))
    assert inputs != manifests(build(tmp_path, text, stages={"watch": {"duration_s": 5}}))


def test_hosts():
    args = [
        "pg://user:pw@db/x",
        "--cache=redis:6379",
        "nc api.prod.svc 80",
        "http://localhost",
        "tcp://me:pw@127.0.0.1",
    ]
    assert find_hosts([{"args": args}], []) == ["api.prod.svc", "db", "redis"]


@pytest.mark.parametrize(
    "host", ["db-$i.db.shop.svc", "db-${i}.db.shop.svc", "db-$(INDEX).db", 'db-"$i".db.shop.svc', "db.$NAMESPACE.svc"]
)
def test_a_host_with_a_variable_is_named_as_written(host):
    assert find_hosts([{"args": [f"wget http://{host}:80/$path"]}], []) == [host]


@pytest.mark.parametrize("value", ["not 12345!", 12345])
def test_a_malformed_secret_is_not_quoted(value):
    with pytest.raises(UsageError, match=r"^Secret login: data.key is not (?!.*12345)"):
        validate_values([{"kind": "Secret", "metadata": {"name": "login"}, "data": {"key": value}}])


@pytest.mark.parametrize(
    ("tables", "message"),
    [
        ({"cases": {"web": {"busy": 1}}}, "a load would replace"),
        ({"stages": {"cpu": {}}}, "only with the steps and watch stages"),
        ({"stages": {"cpu": {"duration_s": 5}}}, "only the watch stage has"),
        ({"stages": {"watch": {"neighbour": "web"}}}, "besides the neighbour"),
        ({"stages": {"watch": {}}, "node": {}}, "set real_images"),
    ],
)
def test_invalid_settings(tmp_path, tables, message):
    def validate():
        cases = {"web": Case(name="web", spec={"containers": [{"name": "app"}]})}
        experiment = assemble_experiment(tmp_path, {"node": {"real_images": True}} | tables, cases)
        select(None, experiment)[0].validate(Setup(experiment=experiment, cells=()))

    with pytest.raises(UsageError, match=message):
        validate()


@pytest.mark.parametrize("settings", [{}, {"neighbour": "neighbour"}])
def test_a_neighbour_needs_a_quiet_machine(tmp_path, settings):
    (stage,) = select(None, build(tmp_path, MANIFEST.read_text(), stages={"watch": settings}))
    assert stage.quiet is bool(settings)


def write_pod(**spec):
    containers = [{"name": "app", "image": "app:1"}]
    return json.dumps(
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"containers": containers, **spec}}
    )


@pytest.mark.parametrize(
    ("spec", "is_named"),
    [
        ({}, False),
        ({"serviceAccountName": "operator"}, True),
        ({"serviceAccountName": "operator", "automountServiceAccountToken": True}, True),
        ({"serviceAccountName": "operator", "automountServiceAccountToken": False}, False),
    ],
)
def test_the_token_stays_and_a_pod_that_may_need_the_api_server_is_named(tmp_path, spec, is_named):
    result = build(tmp_path, write_pod(**spec)).substitute("web-1")

    assert result.pod["spec"].get("automountServiceAccountToken") == spec.get("automountServiceAccountToken")
    assert ("api-access" in result.effects) == is_named


@pytest.mark.parametrize(
    ("account", "spec", "mounted"),
    [
        ("default", {}, False),
        ("quiet", {"serviceAccountName": "quiet"}, False),
        ("quiet", {"serviceAccountName": "quiet", "automountServiceAccountToken": True}, True),
        ("quiet", {}, None),
    ],
)
def test_a_service_account_in_the_input_can_withhold_the_token(tmp_path, account, spec, mounted):
    obj = {"apiVersion": "v1", "kind": ACCOUNT, "metadata": {"name": account}, "automountServiceAccountToken": False}
    experiment = build(tmp_path, f"{write_pod(**spec)}\n---\n{json.dumps(obj)}")

    assert experiment.render_spec("web-1").get("automountServiceAccountToken") is mounted


def test_the_image_of_a_volume_is_imported(tmp_path):
    experiment = build(tmp_path, write_pod(volumes=[{"name": "model", "image": {"reference": "model:2"}}]))

    assert list(list_sources(experiment)) == [Reference.parse("app:1"), Reference.parse("model:2")]
    assert experiment.render_spec("web-1")["volumes"][0]["image"] == {"reference": "model:2", "pullPolicy": "Never"}
