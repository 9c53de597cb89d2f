"""YAML inside other input has the limits of a manifest."""

import pytest

from lab.core.model import UsageError
from lab.experiment.loading import read_experiment
from lab.experiment.schema import Patch
from lab.manifest.read import Item, SourceText, read
from lab.manifest.yaml_values import MAX_DEPTH
from tests.manifest.excessive_yaml import CIRCULAR, DEEP


def nest(depth, value="1"):
    return "{a: " * depth + value + "}" * depth


EXPANDING = "a0: &a0 [x]\n" + "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n}, ' * 9}]\n" for n in range(12))


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        (DEEP, "nested deeper than 200 levels|maximum nesting depth"),
        (nest(MAX_DEPTH + 1), "nested deeper than 200 levels"),
        (CIRCULAR, "must be complete"),
        (EXPANDING, "excessive aliasing"),
    ],
    ids=["deep", "just-too-deep", "circular", "expanding"],
)
def test_a_patch_beyond_the_limits_is_refused(body, cause):
    with pytest.raises(ValueError, match=cause):
        Patch(pod="web", body=body)


def test_a_patch_within_the_limits_keeps_its_types():
    assert Patch(pod="web", body=nest(MAX_DEPTH)).read_body()
    body = Patch(pod="web", body=r'{"a": 1.5, "b": null, "c": "\ud83d\ude00"}').read_body()
    assert body == {"a": 1.5, "b": None, "c": "\U0001f600"}


def test_a_template_beyond_the_limits_is_refused(tmp_path):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "cases.toml").write_text('[cases.web]\n[cases.deep]\ntemplate = "deep.yaml.j2"\n')
    (tmp_path / "manifests" / "deep.yaml.j2").write_text(nest(2 * MAX_DEPTH))
    with pytest.raises(UsageError, match="nested deeper than 200 levels"):
        read_experiment(tmp_path).render("deep")


@pytest.mark.parametrize("strict", [False, True])
@pytest.mark.parametrize("wrapper", ["%s", '{"kind": "List", "items": [%s]}'])
def test_json_has_the_limit_of_yaml(wrapper, strict):
    def read_nested(depth):
        text = wrapper % ('{"apiVersion": "v1", "kind": "Pod", "a": ' + '{"a": ' * depth + "1" + "}" * (depth + 1))
        return list(read(SourceText(text, strict=strict), "pod.json"))

    assert [type(entry) for entry in read_nested(MAX_DEPTH - 1)] == [Item]
    for depth in (MAX_DEPTH + 1, 5000):
        [problem] = read_nested(depth)
        assert "nested deeper than 200 levels" in problem.text
