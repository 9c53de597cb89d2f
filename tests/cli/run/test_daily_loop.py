"""The main job can be stopped, continued, edited and undone, through the command line.

The model knows the files that it wrote, the stored files and the printed text, and none of the lab's code. After every
action it reads the summary and tries the printed commands. It then takes their results away again, so that the next
action meets the unsolved problem.
"""

import itertools
import json
import re
import shlex
import shutil
import signal
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.cli.replayed_clone import STAGES, VERSIONS, Clone, Fault

OLD, NEW = VERSIONS
POD = "manifests/pod.yaml.j2"
QUOTA = "manifests/quota.yaml.j2"
SCRIPT = "node-scripts/pod_cgroups.py"
UNUSED_SCRIPT = "node-scripts/hog.py"
CLAIMS = "CLAIM.md"
EDITS = {
    POD: ("{lab: pod}", "{lab: pod, edit: e%d}"),
    SCRIPT: ("\nimport ", "\nEDIT = %d\nimport "),
    QUOTA: ("name: no-besteffort", "name: no-besteffort\n  labels: {edit: e%d}"),
    CLAIMS: ("predict: agree", "predict: agree and %d > 0"),
    UNUSED_SCRIPT: ("\nimport ", "\nEDIT = %d\nimport "),
}
INPUTS = {"class": (POD, SCRIPT), "kernel": (POD, SCRIPT), "quota": (POD, QUOTA)}
STAGE_OF_CLAIM = "class"
SLOW_STAGES = re.compile(r"^cpu = .*?^objects = .*?$", re.MULTILINE | re.DOTALL)
REFUSED = 4
EXIT_CODES = {"failed stage": 3, "lost node": 5, "SIGINT": 130, "SIGTERM": 130}
PRECEDENCE = (130, 5, REFUSED, 3, 0)
COMMAND = re.compile(r"^  lab (run\b(?:.*\\\n)*.*)", re.MULTILINE)
TABLE_OF_ATTEMPTS = re.compile(r"^\| Stage +\| Version +\| Attempt .*\n.*\n((?:\|.*\n)+)", re.MULTILINE)


@dataclass(frozen=True)
class Measured:
    """One of the user's attempts, with the contents that the editable files had at its time."""

    path: Path
    run: str
    stamp: str
    version: str
    stage: str
    files: dict
    has_failed: bool

    @property
    def pair(self):
        return self.version, self.stage

    @property
    def inputs(self):
        return tuple(self.files[name] for name in INPUTS[self.stage])


class Model:
    """Today's files, and the user's attempts from the oldest to the newest."""

    def __init__(self, files):
        self.files = dict(files)
        self.attempts = []

    def fits(self, attempt):
        return all(attempt.files[name] == self.files[name] for name in INPUTS[attempt.stage])

    def is_complete(self, attempt):
        has_later_claim = attempt.stage == STAGE_OF_CLAIM and attempt.files[CLAIMS] != self.files[CLAIMS]
        return not attempt.has_failed and not has_later_claim

    def find_current(self):
        """Return the pairs of a version and a stage that need no measurement."""
        return {attempt.pair for attempt in self.attempts if self.fits(attempt) and self.is_complete(attempt)}

    def predict_table(self, stage):
        """Return the attempts that the summary shows for a stage, or None if it must refuse."""
        attempts = [attempt for attempt in self.attempts if attempt.stage == stage]
        newest = {attempt.version: attempt for attempt in attempts}
        fitting = {attempt.version: attempt for attempt in attempts if self.fits(attempt)}
        for choice in (newest | fitting, newest):
            if len({attempt.inputs for attempt in choice.values()}) <= 1:
                return list(choice.values())
        return None

    def is_refused(self):
        return any(self.predict_table(stage) is None for stage in STAGES)

    def list_shown(self):
        return [attempt for stage in STAGES for attempt in self.predict_table(stage)]

    def list_counted(self):
        """Return every attempt that has the inputs of its table."""
        tables = {(attempt.pair, attempt.inputs) for attempt in self.list_shown()}
        return [attempt for attempt in self.attempts if (attempt.pair, attempt.inputs) in tables]

    def is_settled(self):
        """Whether the summary opens, and has a current result of every stage on each measured version."""
        if self.is_refused():
            return False
        if len(self.list_shown()) < len(STAGES) * len({attempt.version for attempt in self.attempts}):
            return False
        return all(self.fits(attempt) and attempt.pair in self.find_current() for attempt in self.list_shown())


def read_files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def find_commands(printed):
    return [shlex.split(command.replace("\\\n", "")) for command in COMMAND.findall(printed)]


def strip_distro(version):
    return re.match(r"v[\d.]+", version)[0]


def predict_stored(pending, fault):
    """Return the pairs that a run stores if it measures one version at a time."""
    if fault is None or fault.kind == "failed stage":
        return pending
    position = pending.index((fault.version, fault.stage))
    finished = pending[:position]
    if fault.kind == "lost node":
        finished += [(version, stage) for version, stage in pending[position:] if version != fault.version]
    return finished


class DailyLoop:
    def __init__(self, clone):
        clone.start_afresh()
        cases = clone.folder / "manifests/cases.toml"
        cases.write_text(SLOW_STAGES.sub("", cases.read_text()))
        self.clone = clone
        self.results = clone.folder / "results"
        self.originals = {name: (clone.folder / name).read_text() for name in EDITS}
        self.model = Model(self.originals)
        self.stored = {path.parent: read_files(path.parent) for path in self.results.rglob("stamp.json")}
        self.undo_stack = []
        self.advice = []
        """The commands that the last summary printed."""
        self.printed = ""

    def lab(self, arguments, fault=None):
        """Run a command, and check what holds after any command. Return its exit code and the pairs that it stored."""
        code, printed = self.clone.lab(arguments, fault)
        self.printed = f"$ lab {shlex.join(arguments)}\n{printed}"
        assert not any(self.clone.account.resources.values()), self.printed
        for path, files in self.stored.items():
            assert read_files(path) == files, f"{path} has changed"
        paths = {path.parent for path in self.results.rglob("stamp.json")}
        new = [self.record(path, fault) for path in sorted(paths - self.stored.keys())]
        return code, [attempt.pair for attempt in new]

    def record(self, path, fault):
        stamp = json.loads((path / "stamp.json").read_text())
        version = strip_distro(stamp["cell"]["version"])
        stage = stamp["stage"]
        has_failed = fault == Fault("failed stage", version, stage)
        attempt = Measured(path, stamp["run"], stamp["stamp"], version, stage, dict(self.model.files), has_failed)
        for other in self.model.attempts:
            if other.stage == stage:
                assert (other.stamp == attempt.stamp) == (other.inputs == attempt.inputs)
        self.model.attempts.append(attempt)
        self.stored[path] = read_files(path)
        return attempt

    def remove(self, attempt):
        shutil.rmtree(attempt.path)
        self.model.attempts.remove(attempt)
        del self.stored[attempt.path]

    def write(self, name, text):
        (self.clone.folder / name).write_text(text)
        self.model.files[name] = text
        if name == CLAIMS:
            self.clone.commit_claims()
        self.summarize()

    def run(self, versions, stages, missing=False):
        self.run_with_fault(versions, stages, missing=missing)

    def run_with_fault(self, versions, stages, kind=None, position=0, missing=False):
        """The fault happens after ``position`` stages."""
        requested = set(itertools.product(versions, stages))
        pending = sorted(requested - self.model.find_current() if missing else requested)
        arguments = ["run", "--versions", ",".join(versions), "--stage", ",".join(stages)]
        if missing:
            arguments.append("--missing")
        fault = None
        if kind and pending:
            fault = Fault(kind, *pending[position % len(pending)])
            arguments += ["--parallel", "1"]

        code, measured = self.lab(arguments, fault)

        assert measured == predict_stored(pending, fault), self.printed
        self.check_exit_code(code, fault)
        commands = find_commands(self.printed)
        if fault:
            assert all("--parallel" in command for command in commands), self.printed

        def is_solved():
            is_still_refused = code == REFUSED and self.model.is_refused()
            return requested <= self.model.find_current() and not is_still_refused

        self.try_commands(commands, is_solved)
        self.summarize()

    def edit(self, name, number=1):
        old, new = EDITS[name]
        assert old in self.originals[name]
        self.undo_stack.append((name, self.model.files[name]))
        self.write(name, self.originals[name].replace(old, new % number, 1))

    def undo(self):
        self.write(*self.undo_stack.pop())

    def delete(self, position):
        attempts = self.model.attempts
        self.remove(attempts[position % len(attempts)])
        self.summarize()

    def follow_advice(self):
        self.paste(self.advice)
        self.summarize()

    def summarize(self):
        """Every action ends with this. Return what the summary printed."""
        code, measured = self.lab(["summary"])
        printed = self.printed
        assert not measured
        self.check_exit_code(code)
        self.advice = find_commands(printed)
        if code == REFUSED:
            self.try_commands(self.advice, lambda: not self.model.is_refused())
        else:
            assert "another release" not in printed.lower()
            assert bool(self.advice) != self.model.is_settled(), printed
            self.try_commands(self.advice, self.model.is_settled)
        return printed

    def check_exit_code(self, code, fault=None):
        """A command that succeeds has also written the summary."""
        expected = {REFUSED if self.model.is_refused() else 0}
        if fault:
            expected.add(EXIT_CODES[fault.kind])
        assert code == min(expected, key=PRECEDENCE.index), self.printed
        if code == 0:
            self.check_tables()

    def check_tables(self):
        tables = TABLE_OF_ATTEMPTS.findall((self.results / "summary.md").read_text())
        assert tables
        shown = set()
        for table in tables:
            stamps = {}
            for line in table.splitlines():
                stage, version, _, run, stamp = (text.strip() for text in line.strip("|").split("|"))
                assert stamps.setdefault(stage, stamp) == stamp, f"a table has two stamps:\n{table}"
                shown.add((strip_distro(version), stage, run))
        reference = {json.loads(path.read_text())["run"] for path in self.results.glob("_reference/*/*/*/stamp.json")}
        user_rows = {(version, stage, run) for version, stage, run in shown if run not in reference}
        assert user_rows == {(*attempt.pair, attempt.run) for attempt in self.model.list_counted()}, self.printed

    def paste(self, commands):
        for command in commands:
            current = self.model.find_current()
            code, measured = self.lab(command)
            assert current.isdisjoint(measured), self.printed
            self.check_exit_code(code)

    def try_commands(self, commands, is_solved):
        """Check that the printed commands end their problem, and then bring the problem back."""
        printed = self.printed
        count = len(self.model.attempts)
        self.paste(commands)
        assert is_solved(), f"the problem remains:\n{printed}\n{self.printed if commands else ''}"
        for attempt in self.model.attempts[count:]:
            self.remove(attempt)


@pytest.fixture(params=["local", "droplets"])
def clone(request, tmp_path, monkeypatch, capfd):
    # A background job inherits an ignored SIGINT, and the lab leaves it so.
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    clone = Clone(tmp_path, monkeypatch, capfd)
    if request.param == "local":
        clone.use_local_nodes(request.getfixturevalue("node"))
        yield clone
    else:
        with clone.use_droplets():
            yield clone
    signal.signal(signal.SIGINT, previous)


@pytest.mark.matrix
def test_a_short_day_neither_mixes_nor_loses_nor_repeats_a_result(clone):
    loop = DailyLoop(clone)
    loop.run(VERSIONS, ["class", "kernel"], missing=True)
    loop.follow_advice()
    loop.edit(UNUSED_SCRIPT)
    loop.delete(0)
    loop.follow_advice()

    assert loop.model.is_settled()


@pytest.mark.matrix("droplets-lost node")
@pytest.mark.parametrize("kind", EXIT_CODES)
def test_the_printed_command_continues_a_run(clone, kind):
    DailyLoop(clone).run_with_fault(VERSIONS, ["class", "quota"], kind, position=1)


@pytest.mark.exhaustive
def test_the_summary_refuses_to_mix_an_edited_script_and_names_it(clone):
    loop = DailyLoop(clone)
    loop.run([OLD], ["class"])
    loop.edit(SCRIPT)
    loop.run([NEW], ["class"])

    assert loop.model.is_refused()
    assert Path(SCRIPT).name in loop.summarize()


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", [POD, SCRIPT])
def test_undoing_an_edit_needs_no_measurement(clone, name):
    loop = DailyLoop(clone)
    loop.run(VERSIONS, STAGES)
    loop.edit(name)
    loop.run([NEW], ["class"])
    loop.undo()

    assert loop.model.is_settled()
    loop.run(VERSIONS, ["class"], missing=True)


@pytest.mark.exhaustive
def test_a_folder_stays_open_if_only_one_version_fits_after_an_undo(clone):
    loop = DailyLoop(clone)
    loop.run([NEW], ["quota"])
    loop.edit(QUOTA)
    loop.run(VERSIONS, ["quota"])
    loop.undo()

    assert not loop.model.is_refused()
    loop.run([NEW], ["quota"], missing=True)


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", ["failed stage", "lost node", "SIGINT"])
def test_a_run_that_mixes_inputs_and_has_a_fault_can_be_continued(clone, kind):
    loop = DailyLoop(clone)
    loop.run([OLD], ["class"])
    loop.edit(SCRIPT)
    loop.run_with_fault([NEW], ["class", "quota"], kind, position=1)


@pytest.mark.exhaustive
def test_a_later_claim_needs_only_its_stage_again(clone):
    loop = DailyLoop(clone)
    loop.run([NEW], ["class", "quota"])
    loop.edit(CLAIMS)
    loop.follow_advice()

    assert loop.model.is_settled()
    loop.undo()
