"""Earlier releases stamped the values that a step writes to a Secret. Their attempts stay current."""

import json

from lab.core.model import Stamp, sha256_text
from lab.results.identity import compare, identify, list_changes
from lab.stages.common.contract import Options
from tests.results.test_identity import NEW, make_lab, measure  # noqa: F401
from tests.results.test_revisions import START, STEPS

# ruff: noqa: F811
ROTATE = '[[steps]]\nname = "rotate"\npatch = { object = "secret/db", body = { stringData = { key = "hunter2" } } }\n'


def test_an_attempt_that_stamped_a_patched_value_is_current_until_a_step_changes(make_lab):
    lab = make_lab("[cases.web]\n" + START + ROTATE)
    tables = lab.experiment.step_tables
    current = lab.compute_stamp(STEPS, NEW, Options())
    earlier = Stamp(inputs={**current.inputs, "manifest/steps": sha256_text(json.dumps(tables))})
    assert earlier != current

    attempt = measure(lab, NEW, stage=STEPS, stamp=earlier, raw={"plan.json": json.dumps({"steps": tables})})

    assert list_changes(attempt, lab.experiment) == ()
    difference = compare(identify(attempt, lab.experiment), lab.identify_plan(STEPS, NEW, Options()))
    assert (difference.inputs, difference.release) == ((), ())
    edited = make_lab("[cases.web]\n" + START + ROTATE.replace("key =", "other ="))
    assert list_changes(attempt, edited.experiment) == ("manifest/steps",)
