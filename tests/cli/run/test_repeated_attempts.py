"""Every attempt counts: runs of ``steps`` on a fake node, whose command succeeds, fails or hangs as a test says."""

import json
import shutil
from dataclasses import dataclass, replace
from pathlib import Path
from xml.etree import ElementTree

import pytest

from lab import stages
from lab.claims import history
from lab.claims.checks import add_warning
from lab.cli.main import main
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, EXIT_UNKNOWN, WaitTimeout
from lab.results.pool import pool
from lab.results.reading import read_all
from lab.results.store import Store
from lab.stages.common.other_work.load_log import LoadLog
from tests.conftest import ROOT
from tests.helpers.load import format_load, sample_machine

CAPTURE = ROOT / "tests/data/captures/substituted"
RAW = {path.name: path.read_text() for path in CAPTURE.glob("results/*/steps/0001/raw/*")}
START_END_S = int(json.loads(RAW["1-cgroups.jsonl"].partition("\n")[0])["t"])
STEPS = [
    {"name": "start", "apply": ["server", "unhealthy"]},
    {"name": "race", "exec": {"node": True, "command": "race"}},
]
CASES = """\
[[steps]]
name = "start"
apply = ["server", "unhealthy"]

[[steps]]
name = "race"
exec = { node = true, command = "race" }
"""
RACE = """\
```yaml
id: race
stage: steps
title: The race never goes wrong
when: "True"
predict: steps.race.exit_code == 0
falsify: steps.race.exit_code != 0
headline: The race ends with {effect} on {versions}
effect: {label: Its output, show: steps.race.output, good: steps.race.exit_code == 0}
```
"""
RUN = ["run", "--versions", "v1.37.1"]


def write_claim(name, condition):
    keys = f'id: {name}\nstage: steps\ntitle: About {name}\nwhen: "True"'
    return f'```yaml\n{keys}\npredict: "{condition}"\nfalsify: "not ({condition})"\n```\n'


@dataclass(frozen=True)
class Outcome:
    output: str = "success"
    exit_code: int = 0
    hangs: bool = False
    is_starved: bool = False
    """Whether the node was starved when the stage ended."""
    starts_starved: bool = False
    """Whether it was starved only in the first step."""


SUCCESS = Outcome()
FAILURE = Outcome("failure", 1)
TIMEOUT = Outcome(hangs=True)
STARVED = Outcome(hangs=True, is_starved=True)
SLOW_FAILURE = replace(FAILURE, starts_starved=True)


class Session:
    def __init__(self, experiment, capfd):
        self.experiment = experiment
        self.capfd = capfd
        self.outcome = SUCCESS

    def collect(self, ctx):
        ctx.save("plan.json", json.dumps({"steps": STEPS}))
        for name, text in RAW.items():
            if name.startswith(("1-", "admission")):
                ctx.save(name, text)
        if self.outcome.hangs:
            ctx.save("2-problem.txt", "timed out waiting for step race\n")
            raise WaitTimeout("timed out waiting for step race")
        answer = {"exit": 0, "text": "", "exit_code": self.outcome.exit_code, "cut": [], "stderr": ""}
        ctx.save("2-answer.json", json.dumps(answer | {"stdout": self.outcome.output}))
        for name, text in RAW.items():
            if name.startswith("1-") and name != "1-answer.json":
                ctx.save(f"2-{name.removeprefix('1-')}", text)

    def format_load(self):
        if self.outcome.starts_starved:
            return format_load(sample_machine(START_END_S - 30, START_END_S + 90, lambda time_s: time_s < START_END_S))
        return format_load(sample_machine(0, 60, lambda time_s: self.outcome.is_starved))

    def lab(self, *arguments, code=EXIT_OK):
        """Return all that a command prints, with single spaces."""
        self.capfd.readouterr()
        actual = main(list(arguments))
        output = " ".join(" ".join(self.capfd.readouterr()).split())
        assert actual == code, output
        return output

    def run(self, outcome, *flags, code=None):
        self.outcome = outcome
        expected = EXIT_UNKNOWN if outcome.hangs else outcome.exit_code
        return self.lab(*RUN, *flags, code=expected if code is None else code)

    def list_missing(self):
        self.capfd.readouterr()
        assert main(["plan", "--versions", "v1.37.1", "--missing", "--json"]) == EXIT_OK
        return [entry["stage"] for entry in json.loads(self.capfd.readouterr().out)["missing"]]

    @property
    def summary(self):
        return Path("results/summary.md").read_text()

    @property
    def folders(self):
        return [attempt.location for attempt in Store(Path("results")).attempts()]


@pytest.fixture
def session(experiment, node, monkeypatch, capfd):
    shutil.copy(CAPTURE / "manifests/pods.yaml", "manifests")
    Path("manifests/cases.toml").write_text(CASES)
    experiment.write(RACE)
    node.check_commands_allowed = lambda commands: None
    session = Session(experiment, capfd)
    monkeypatch.setitem(stages.by_name.loaded, "steps", replace(stages.by_name["steps"], collect=session.collect))
    monkeypatch.setattr(LoadLog, "format", lambda log: session.format_load())
    return session


def read_junit(file):
    """Return the element and the text of each test case."""
    cases = ElementTree.parse(file).iterfind(".//testcase")
    return {case.get("name"): (case[0].tag, case[0].text) for case in cases}


def test_a_claim_that_is_true_in_every_second_run_stays_falsified(session):
    assert "The race ends with success" in session.run(SUCCESS)
    session.run(FAILURE)

    ending = session.run(SUCCESS, "--junit", "run.xml")
    session.lab("summary", "--junit", "summary.xml")

    _, failed, _ = session.folders
    assert "race on v1.37.1: HELD in this run, but FALSIFIED in 1 of 3 with the earlier attempts." in ending
    assert f"Falsified in results/{failed}: race." in ending
    assert "until you move its folder" in ending
    assert "move its folder" not in session.summary
    assert "The race ends with" not in ending + session.summary
    assert "❌ falsified in 1 of 3" in session.summary
    assert "❌ success (2 of 3) or failure (1 of 3)" in session.summary
    assert f"those of `{failed}`, the newest that falsified a claim, of 3 attempts" in session.summary
    assert "For the stage `steps`, the lab stored 3 attempts on each version." in session.summary
    assert read_junit("run.xml")["race"][0] == "system-out"
    element, text = read_junit("summary.xml")["race"]
    assert (element, "falsified in 1 of 3 attempts" in text, failed in text) == ("failure", True, True)


def test_missing_reuses_the_counterexample_until_its_folder_is_moved(session):
    session.run(FAILURE)
    session.run(SUCCESS)
    failed, _ = session.folders

    session.run(SUCCESS, "--missing", code=EXIT_FALSIFIED)
    session.lab("export", "values.csv")
    assert f"race: output,failure,,{Path(failed).name},race" in Path("values.csv").read_text()
    Path("results", failed).rename("moved")

    assert "The race ends with success" in session.run(SUCCESS, "--missing")
    assert len(session.folders) == 1


def test_one_success_beside_two_timeouts_is_unknown(session):
    first = session.run(TIMEOUT)
    session.run(TIMEOUT)

    last = session.run(SUCCESS)

    assert "HELD in this run, but UNKNOWN in 2 of 3" in last
    assert "❓ unknown in 2 of 3" in session.summary
    assert "The race ends with" not in last + session.summary
    for text in (first, last, session.summary, session.lab("summary")):
        assert session.folders[0] in text
        assert "deadline_s" in text
        assert "--missing" not in text
    assert session.list_missing() == []


def test_a_timeout_on_a_starved_node_is_measured_again_and_left_out(session):
    assert "--missing" in session.run(STARVED)
    assert session.list_missing() == ["steps"]

    session.run(SUCCESS, "--missing")
    ending = session.run(STARVED)

    assert "UNKNOWN in this run, but HELD in 1 of 1 with the earlier attempts. In this run:" in ending
    assert "✅ held in 1 of 1" in session.summary
    assert "Left out on v1.37.1: 2 of 3 attempts of `steps`, because the machine was busy" in session.summary
    assert f"those of `{session.folders[1]}`, the newest complete one of 3 attempts" in session.summary
    assert session.list_missing() == []


@pytest.mark.parametrize(("outcome", "code"), [(TIMEOUT, EXIT_UNKNOWN), (STARVED, EXIT_OK)])
def test_a_step_that_no_claim_reads_fails_the_stage_by_the_same_rule(session, outcome, code):
    session.experiment.write(write_claim("class", "steps.start.pods.server.status_class == 'BestEffort'"))
    session.run(outcome)
    session.run(SUCCESS)

    ending = session.run(SUCCESS, "--missing", code=code)

    assert "held in 2 of 2" in ending
    assert (f"The stage steps failed in results/{session.folders[0]}" in ending) == (outcome is TIMEOUT)
    assert (f"Left out on v1.37.1: the failure of steps in {session.folders[0]}, because the machine" in ending) == (
        outcome is STARVED
    )


@pytest.mark.parametrize("condition", ["steps.start.message > 3", "steps.start.pods.server.shutdown_s < 3"])
def test_a_starved_node_does_not_excuse_what_it_has_not_caused(session, condition):
    session.experiment.write(write_claim("odd", condition))

    assert "--missing" not in session.run(SUCCESS, code=EXIT_UNKNOWN)
    session.run(STARVED)

    assert "❓ unknown in 2 of 2" in session.summary


def test_copies_count_once_and_quick_runs_never(session):
    session.run(SUCCESS)
    (original,) = Store(Path("results")).attempts()
    shutil.copytree(original.path, original.path.with_name("0001-copy"))
    Store(Path("results")).adopt(original, "another-run")
    session.run(FAILURE, "--quick")

    session.run(SUCCESS)

    assert "✅ held in 2 of 2" in session.summary
    assert session.summary.count("a copy of another attempt") == 2


def test_an_attempt_that_is_older_than_a_claim_counts_only_for_the_others(session):
    session.run(FAILURE)
    session.experiment.write(RACE + write_claim("late", "steps.race.output != 'crash'"))
    assert session.list_missing() == ["steps"]

    ending = session.run(SUCCESS, "--missing", code=EXIT_FALSIFIED)

    assert "falsified in 1 of 2" in ending
    assert "held in 1 of 1" in ending
    assert "1 of 2 attempts of `steps` for `late`, because the claim was written later" in session.summary
    assert session.list_missing() == []


def test_a_doubt_counts_until_the_files_end_it(session):
    session.experiment.write(write_claim("calm", "steps.start.pods.unhealthy.restarts == 0"))
    session.run(SUCCESS, code=EXIT_UNKNOWN)
    session.run(SUCCESS, code=EXIT_UNKNOWN)
    assert "❓ unknown in 2 of 2" in session.summary
    assert session.list_missing() == []

    Path("manifests/cases.toml").write_text(f"{CASES}\n[cases.unhealthy]\nbusy = 0\n")
    assert session.list_missing() == ["steps"]
    session.run(SUCCESS, "--missing")

    assert "✅ held in 1 of 1" in session.summary
    assert "2 of 3 attempts of `steps`, because today's files end the doubt" in session.summary


def test_an_effect_has_the_range_of_the_attempts_that_count(session):
    session.run(Outcome("12"))
    session.run(STARVED)

    ending = session.run(Outcome("7"))

    assert "The race ends with 7 to 12 on 1.37" in ending
    assert "Its output: 7 on v1.37.1, was 12." in ending
    assert "✅ 7 to 12" in session.summary


def test_an_edit_starts_a_new_count_and_undoing_it_brings_back_the_counterexample(session):
    session.run(FAILURE)
    session.run(SUCCESS)
    Path("manifests/cases.toml").write_text(CASES + "deadline_s = 500\n")
    outdated = session.lab("summary")
    assert "1 unknown" in outdated
    assert "of 2" not in outdated.partition("Verdict")[2]

    assert "The race ends with success" in session.run(SUCCESS)
    Path("manifests/cases.toml").write_text(CASES)

    assert "falsified in 1 of 2" in session.lab("summary")


def test_a_quiet_attempt_ends_the_falsification_of_a_starved_node_which_stays_named(session):
    first = session.run(SLOW_FAILURE)
    assert "not confirmed, because the node was starved" in first
    assert "--missing" in first
    assert "move its folder" not in first
    assert session.list_missing() == ["steps"]

    again = session.run(SLOW_FAILURE, "--missing")
    assert "only a quieter machine can confirm" in again
    last = session.run(SUCCESS, "--missing")

    assert len(session.folders) == 3
    named = "Not counted: 2 attempts on a starved node falsified {}, most recently in {}"
    assert named.format("race", f"results/{session.folders[1]}") in last
    assert named.format("`race`", f"`{session.folders[1]}`") in session.summary.partition("<details")[0]
    assert "✅ held in 1 of 1" in session.summary
    assert session.list_missing() == []


def test_a_quiet_attempt_confirms_a_falsification_for_good(session):
    session.run(SLOW_FAILURE)

    session.run(FAILURE, "--missing")
    ending = session.run(SUCCESS)

    assert "not confirmed" not in ending + session.summary
    assert "❌ falsified in 2 of 3" in session.summary
    assert session.list_missing() == []


def test_a_quiet_unknown_does_not_end_a_falsification(session):
    session.run(SLOW_FAILURE)

    session.run(TIMEOUT, "--missing", code=EXIT_FALSIFIED)

    assert "❌ falsified in 1 of 2" in session.summary
    assert "not confirmed" in session.summary


def test_a_timeout_after_a_starved_step_counts_until_a_quiet_attempt(session):
    first = session.run(replace(TIMEOUT, starts_starved=True))
    assert "not confirmed" in first
    assert "deadline_s" not in first

    ending = session.run(SUCCESS, "--missing")

    assert "held in 1 of 1" in ending
    assert f"the failure of steps in {session.folders[0]}: timed out waiting for step race" in ending


def test_unconfirmed_attempts_count_towards_the_repetitions(session):
    session.run(SLOW_FAILURE, "--reps", "2")

    session.run(SLOW_FAILURE, "--reps", "2", "--missing")

    assert len(session.folders) == 3


def test_the_warning_of_one_attempt_is_kept_among_several(session):
    session.run(FAILURE)
    session.run(FAILURE)
    claims = history.read(Path("CLAIM.md"))
    older, newer = read_all(Store(Path("results")).attempts(), claims)
    warned = replace(older, judgements=(add_warning(older.judgements[0], "a doubt"),))

    result = pool([warned, newer])

    assert (result.shown.path, result.judgements[0].warning) == (newer.path, "a doubt")


def test_a_later_claim_is_falsified_by_an_earlier_attempt(session):
    session.run(FAILURE)
    session.run(SUCCESS)
    session.experiment.write(RACE.replace("exit_code == 0\nfalsify", "exit_code < 1\nfalsify"))

    session.run(SUCCESS)

    assert "❌ falsified in 1 of 3" in session.summary
    assert "warning: the claim was written in this form after the measurement" in session.summary
    assert "except for `race`: written later" in session.summary
    assert "The race ends with" not in session.summary


def test_the_pass_of_a_later_claim_confirms_nothing(session):
    session.run(SLOW_FAILURE)
    session.run(SUCCESS)

    session.experiment.write(write_claim("late", "steps.race.output == 'success'"))
    session.lab("summary")

    assert "❌ falsified in 1 of 2" in session.summary
    assert session.list_missing() == ["steps"]


@pytest.mark.parametrize(("key", "is_named"), [("predict", True), ("falsify", False)])
def test_a_counterexample_with_other_steps_is_named_if_it_knew_what_falsifies_the_claim(session, key, is_named):
    session.run(FAILURE)
    Path("manifests/cases.toml").write_text(CASES + "deadline_s = 500\n")
    session.experiment.write(RACE.replace(f"{key}: ", f"{key}: minor > 0 and "))

    ending = session.run(SUCCESS)

    assert "The race ends with success" in ending
    named = (
        f"Not counted: 1 attempt with other pods, steps or settings falsified race, in results/{session.folders[0]}."
    )
    assert (named in ending) == is_named
    assert ("Not counted" in session.summary) == is_named


def test_a_cpu_counter_is_left_out_after_a_starved_step_even_if_it_holds(session, monkeypatch):
    level = json.loads(RAW["1-cgroups.jsonl"].splitlines()[1])
    monkeypatch.setitem(RAW, "1-files.txt", f"/sys/fs/cgroup{level['path']}/cpu.stat:nr_throttled 0\n")
    Path("manifests/cases.toml").write_text(
        f'{CASES}\n[stages.steps]\nfiles = ["cpu.stat"]\n[cases.server]\nbusy = 0\n'
    )
    session.experiment.write(write_claim("calm", "steps.race.pods.server.pod.cpu_stat.nr_throttled == 0"))

    starved = session.run(replace(SUCCESS, starts_starved=True), code=EXIT_UNKNOWN)
    session.run(SUCCESS, "--missing")

    assert "cpu_stat is not known, because the node was starved" in starved
    assert "✅ held in 1 of 1" in session.summary


def test_an_added_counterexample_counts_although_another_claim_is_newer(session, tmp_path):
    session.run(FAILURE, "--results", str(tmp_path / "colleague"))
    session.experiment.write(RACE + write_claim("late", "steps.race.output != 'crash'"))
    session.run(SUCCESS)

    output = session.lab("summary", "--add", str(tmp_path / "colleague"))

    assert "0 not counted" in output
    assert "❌ falsified in 1 of 2" in session.summary


def test_a_search_measures_an_unconfirmed_release_once_more(session, node, tmp_path):
    for release in ("v1.37.1", "v1.37.2"):
        (tmp_path / "artifacts" / release).mkdir(parents=True)
    bisect = ["bisect", ".", "v1.37.1", "v1.37.2", "--artifacts", str(tmp_path / "artifacts")]
    session.run(SLOW_FAILURE)
    session.outcome = FAILURE

    session.lab(*bisect)
    output = session.lab(*bisect)

    assert "v1.37.1: FALSIFIED in 2 of 2" in output
    assert node.count_nodes() == 3
