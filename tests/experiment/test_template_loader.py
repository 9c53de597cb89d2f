"""A template that is saved during a run does not change that run."""

import pickle
import shutil

import pytest

from lab.experiment.loading import read_experiment
from tests.conftest import ROOT


def render_all(experiment):
    return {name: experiment.render(name, busy=3) for name in experiment.cases}


@pytest.mark.parametrize("is_spawned", [False, True])
def test_only_the_next_load_sees_an_edit(tmp_path, is_spawned):
    shutil.copytree(ROOT / "manifests", tmp_path / "manifests")
    before = render_all(read_experiment(tmp_path))
    experiment = read_experiment(tmp_path)
    for template in tmp_path.glob("manifests/*.j2"):
        template.write_text(template.read_text() + "# edited\n")
    if is_spawned:
        experiment = pickle.loads(pickle.dumps(experiment))

    assert render_all(experiment) == before
    assert render_all(read_experiment(tmp_path)) != before


def test_an_unused_template_need_not_be_readable(tmp_path):
    shutil.copytree(ROOT / "manifests", tmp_path / "manifests")
    (tmp_path / "manifests/draft.j2").write_bytes(b"\xff")

    assert read_experiment(tmp_path).pods


def test_a_template_gets_a_final_line_break_only_if_that_changes_a_value(tmp_path):
    header = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: queues}"
    files = {
        "cases.toml": '[cases.web]\n[cases.block]\ntemplate = "block.j2"\n[cases.plain]\ntemplate = "plain.j2"\n',
        "block.j2": f"{header}\ndata:\n  queues: |\n    orders",
        "plain.j2": header.replace("queues", "other"),
    }
    (tmp_path / "manifests").mkdir()
    for name, text in files.items():
        (tmp_path / "manifests" / name).write_text(text)
    experiment = read_experiment(tmp_path)

    assert experiment.load_documents("block")[0]["data"] == {"queues": "orders\n"}
    assert experiment.render("plain") == files["plain.j2"]
