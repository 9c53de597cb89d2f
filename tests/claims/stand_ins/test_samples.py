"""What `lab plan` says about a claim that reads samples."""

import pytest

from lab.claims.language import Claim
from lab.core.model import UsageError
from lab.runner.claim_check import find_errors, list_warnings
from tests.stages.requests.scenarios import START, WEB, run_steps

SAMPLE = "stages.steps.sample = true\n"
SERVER = WEB.replace("name: app,", "name: app, command: [server],")
OWNERS = ("steps.start.pods.web", "steps.start.pods.web.containers.app")


def claim(path):
    return [Claim(id="c", stage="steps", title="T", when="True", predict=f"max({path}) > 0", falsify="False", line=1)]


@pytest.mark.parametrize("load", ["", "cases.web.memory_mib = 10"], ids=["replaced program", "load"])
def test_a_replaced_program_decides_the_usage_but_not_the_limits(tmp_path, load):
    experiment = run_steps(START, cases=SAMPLE + load, manifests={"web.yaml": SERVER}).load(tmp_path)
    usage = ["working_set", "memory_current", "cores", "throttled_share"]
    for owner in OWNERS:
        names = [*usage, "memory_max", "cpu_limit"]
        doubted = [name for name in names if list(list_warnings(claim(f"{owner}.samples.{name}"), experiment))]
        assert doubted == ([] if load else usage)


@pytest.mark.parametrize(
    ("cases", "name", "error"),
    [("", "cores", "set sample = true under [stages.steps]"), (SAMPLE, "rss", "has no rss; available: cores, cpu")],
)
def test_samples_that_will_not_exist_are_refused(tmp_path, cases, name, error):
    experiment = run_steps(START, cases=cases).load(tmp_path)
    (message,) = find_errors(claim(f"{OWNERS[0]}.samples.{name}"), experiment)
    assert error in message


def test_only_the_steps_stage_has_the_key(tmp_path):
    with pytest.raises(UsageError, match=r"stages.watch.sample: only the steps stage has samples"):
        run_steps(START, cases="stages.watch.sample = true").load(tmp_path)
