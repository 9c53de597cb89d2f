"""Whether a block may render empty, compared with what helm prints for all values."""

import itertools
import json
import random
import re
import subprocess

from hypothesis import given
from hypothesis import strategies as st

from lab.manifest.templates.blocks import may_render_empty
from tests.cli.test_render import needs_helm

NAMES = ("a", "b", "c")
CONDITIONS = (
    "if {0}",
    "with {0}",
    "if not {0}",
    "if or {0} {1}",
    "if and {0} {1}",
    "if and {0} (not {1})",
    "if not (empty {0})",
    "if {0} | empty",
    "range {0}",
)
WORDS = st.sampled_from(
    ["if", "else", "end", "with", "not", "or", "dict", "include", "toYaml", "|", "(", ")", ".", "$a", ":=", '"', ".a"]
)
ACTIONS = st.lists(WORDS, max_size=8).map(" ".join)


def make_condition(rng):
    return rng.choice(CONDITIONS).format(*(f"$.Values.{name}" for name in rng.sample(NAMES, 2)))


def make_lines(rng, depth, *, has_dot):
    lines = []
    for _ in range(rng.randint(1, 2)):
        if depth and rng.random() < 0.7:
            lines += make_branch(rng, depth - 1, has_dot=has_dot)
        else:
            value = "." if has_dot else f"$.Values.{rng.choice(NAMES)}"
            lines.append(rng.choice(["requests:", "{}", "cpu: 1", f"{{{{ toJson {value} }}}}", "# cpu"]))
    return lines


def make_branch(rng, depth, *, has_dot):
    condition = make_condition(rng)
    binds_dot = condition.startswith("with") or (has_dot and condition.startswith("if"))
    lines = [f"{{{{ {condition} }}}}", *make_lines(rng, depth, has_dot=binds_dot)]
    if rng.random() < 0.4:
        chained = f" if $.Values.{rng.choice(NAMES)}" if condition.startswith("if") and rng.random() < 0.5 else ""
        lines += [f"{{{{ else{chained} }}}}", *make_lines(rng, depth, has_dot=has_dot)]
    return [*lines, "{{ end }}"]


def find_empty_blocks(chart):
    """Return the numbers of the blocks for which some values print text without a quantity."""
    numbers = set()
    for choice in itertools.product(({}, {"cpu": 1}), repeat=len(NAMES)):
        (chart / "values.yaml").write_text(json.dumps(dict(zip(NAMES, choice, strict=True))))
        output = subprocess.run(["helm", "template", chart], capture_output=True, text=True, check=True).stdout
        for number, text in re.findall(r"<(\d+)>(.*?)</>", output.replace("# cpu", ""), re.DOTALL):
            if text.strip() and "cpu" not in text:
                numbers.add(int(number))
    return numbers


@needs_helm
def test_every_block_that_helm_can_print_empty_is_found_and_few_others(tmp_path):
    rng = random.Random(0)
    blocks = [(make_condition(rng), make_lines(rng, 2, has_dot=False)) for _ in range(400)]
    lines = []
    for number, (scope, block) in enumerate(blocks):
        lines += [f"<{number}>", f"{{{{ {scope} }}}}", *block, "{{ end }}", "</>"]
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: a, version: 1.0.0}")
    (tmp_path / "templates/a.yaml").write_text("\n  ".join(["text: |", *lines]))

    empty = find_empty_blocks(tmp_path)
    found = {number for number, (scope, block) in enumerate(blocks) if may_render_empty(block, [scope])}

    assert len(empty) > 100
    assert [blocks[number] for number in empty - found] == []
    # The conditions contradict each other far more often than those of a real chart.
    assert len(found - empty) < (len(blocks) - len(empty)) / 3


@given(st.lists(ACTIONS, max_size=6))
def test_no_actions_hide_an_empty_block_that_has_no_condition(actions):
    conditions = [f"{{{{ if {action} }}}}{{{{ end }}}}" for action in actions]
    printed = [f"{{{{ print ({action}) }}}}" for action in actions]

    assert may_render_empty(["{}", *conditions, *printed], [])


def test_the_condition_of_an_included_template_does_not_contradict_that_of_its_caller():
    assert may_render_empty(["{}"], ["if .enabled", "if not .enabled"])
