"""In each of the five stages, a key of a case changes what is sent, or is named, or is refused."""

import pytest

from lab.core.model import UsageError
from lab.experiment.loading import read_experiment
from lab.experiment.schema import Load, TemplateCase
from lab.stages import STAGES, WORKLOAD_STAGES, by_name, ignored_settings
from lab.stages.common.contract import Options, Setup
from tests.conftest import ROOT
from tests.helpers.preparation import build_context
from tests.stages.requests.cluster import FakeCluster
from tests.stages.requests.host import RecordingHost
from tests.stages.requests.installation import install, redirect_to
from tests.stages.requests.scenarios import UPSTREAM, WEB, Scenario

NAMES = [name for name in STAGES if name not in ("dry-run", *WORKLOAD_STAGES)]
EDITS = {
    "busy": "3",
    "memory_mib": "20",
    "lives_s": "900",
    "file_mib": "5",
    "write_mib": "2",
    "write_path": '"/tmp"',
    "load": "{ main = { memory_mib = 20, write_mib = 1 } }",
    "scheduled": "false",
    "bound": "true",
    "static": "true",
    "name": '"other"',
    "template": '"namespace.yaml.j2"',
    "namespace": '"kube-system"',
    "pod_resources": "{}",
    "requests": '{ cpu = "100m" }',
    "limits": '{ cpu = "100m" }',
    "priority_class": '"system-node-critical"',
    "value": "1",
}
ONLY_SHOWN = {"label"}
ALREADY_TRUE = {("quota", "scheduled")}
"""The quota stage schedules no pod."""


class Sent(Exception):
    """The stage has sent the pod."""


def load(folder, stage, table, manifests=None):
    folder.mkdir()
    key = "compare" if stage == "cpu" else "pods"
    lines = [f'stages.{stage}.{key} = ["web"]', "[cases.web]", *(f"{name} = {value}" for name, value in table.items())]
    return Scenario(cases="\n".join(lines), manifests=manifests or {}).load(folder)


def find_sent(stage, experiment):
    """Run a stage on the fake cluster until it sends the pod, and return that manifest."""
    host = RecordingHost(FakeCluster())
    run = host.run

    def intercept(command):
        text = command.encode_stdin().decode(errors="replace")
        if "lab.local/busybox" in text and "web" in text:
            raise Sent(text)
        return run(command)

    with redirect_to(host):
        cluster = install(host, UPSTREAM, experiment, experiment.folder, user_access=False)
        host.run = intercept
        params = stage.params(Options())
        context = build_context(cluster, experiment, print, stage.name, params=params)
        with pytest.raises(Sent) as sent:
            stage.collect(context)
    return str(sent.value)


def is_accounted_for(stage, experiment, key, baseline):
    try:
        ignored_settings.validate(stage, experiment)
        stage.validate(Setup(experiment=experiment, cells=[UPSTREAM]))
    except UsageError:
        return True
    if any(line.startswith(f"cases.web.{key} ") for line in ignored_settings.list_substitutions(stage, experiment)):
        return True
    return find_sent(stage, experiment) != baseline


def test_no_key_and_no_stage_escapes():
    assert {*EDITS, *ONLY_SHOWN} == set(TemplateCase.__struct_fields__)
    assert {name for name, stage in by_name.items() if stage.use.settings} == set(NAMES)


@pytest.mark.matrix
@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("manifests", [{}, {"web.yaml": WEB}], ids=["template", "manifest"])
def test_every_key_is_sent_or_named_or_refused(tmp_path, name, manifests):
    stage = by_name[name]
    base = {"write_mib": "1"}
    baseline = find_sent(stage, load(tmp_path / "base", name, base, manifests))
    keys = [*Load.__struct_fields__, "scheduled", "bound", "static"] if manifests else EDITS
    dropped = set()
    for key in keys:
        table = {key: EDITS[key]} if key == "load" else base | {key: EDITS[key]}
        if not is_accounted_for(stage, load(tmp_path / key, name, table, manifests), key, baseline):
            dropped.add((name, key))
    assert dropped <= ALREADY_TRUE


def test_the_article_has_no_substituted_key():
    experiment = read_experiment(ROOT)
    assert not any(ignored_settings.list_substitutions(by_name[name], experiment) for name in NAMES)


def test_a_setting_of_another_stage_and_an_idle_pod_are_named(tmp_path):
    experiment = Scenario(cases='stages.cpu.pods = ["web"]\ncases.web.busy = 0').load(tmp_path)
    assert ignored_settings.list_substitutions(by_name["cpu"], experiment) == [
        "stages.cpu.pods has no effect: this stage reads compare, neighbour, objects",
        "cases.web.busy is replaced with the default load in the cpu stage",
    ]


@pytest.mark.parametrize(("hard", "is_named"), [("2Gi", True), ("100Mi", False)])
def test_a_soft_threshold_is_named_if_the_hard_one_acts_first(tmp_path, hard, is_named):
    cases = f'[kubelet]\nevictionSoft."memory.available" = "3Gi"\nevictionHard."memory.available" = "{hard}"'
    assert (
        bool(ignored_settings.list_substitutions(by_name["eviction"], Scenario(cases=cases).load(tmp_path))) == is_named
    )
