"""Whatever two people do with their results, every command shows the attempts that a small model predicts.

The fake node reports a serial number as the pod's QoS class, so each output tells which attempt it is from.
"""

import contextlib
import csv
import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
from dataclasses import dataclass, replace
from pathlib import Path
from xml.etree import ElementTree

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from lab import stages
from lab.cli.experiments import plan_run
from lab.cli.main import main
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, EXIT_RESULTS, Interrupted
from lab.release_check.claims import compare_claims
from lab.release_check.jobs import plan_jobs
from lab.report.junit import REFERENCE_NOTE
from lab.results.store import Store
from tests.cli.conftest import CLAIM, POD, TEXTS
from tests.conftest import ROOT
from tests.helpers.bundled_results import ship
from tests.helpers.selection import scale_examples

VERSIONS = ("v1.37.1", "v1.37.2")
SHIPPED_RUN = "20261226T085727Z-3cb5"
"""A run that release 0.7.1 shipped beside the user's attempts."""
SERIAL = re.compile(r"Serial(\d+)")
ANY_CLASS = CLAIM.replace(" == 'Burstable'", "[:3] != 'Bad'").replace(" != 'Burstable'", "[:3] == 'Bad'")
GIT = {
    "PATH": os.environ["PATH"],
    "GIT_CONFIG_NOSYSTEM": "1",
    "GIT_EDITOR": "true",
    **{f"GIT_{role}_NAME": "T" for role in ("AUTHOR", "COMMITTER")},
    **{f"GIT_{role}_EMAIL": "t@example.org" for role in ("AUTHOR", "COMMITTER")},
}
UPGRADE = f"git fetch && sh '{ROOT}/scripts/upgrade-clone.sh'"
COMMIT = "git add -A && git commit -q --allow-empty -m Work"
PULLS = {
    "merge": ["git pull -q --no-rebase --autostash -X no-renames {remote} main"],
    "rebase": ["git pull -q --rebase --autostash -X no-renames {remote} main"],
    "stash": [
        "git stash -q --include-untracked",
        "git pull -q --no-rebase -X no-renames {remote} main",
        "git stash list | grep -q . || exit 0; git stash pop -q",
    ],
}
"""The commands with which a person pulls while some work is not committed."""

people = st.sampled_from(["ann", "bob"])
versions = st.sampled_from(VERSIONS)
engines = st.sampled_from(["none", "none", "kvm", "droplet"])
"""A droplet runs k3s, whose cells have a suffix that nobody types."""
repetitions = st.sampled_from([3, 3, 1])


@dataclass(frozen=True)
class Measured:
    serial: int
    engine: str
    version: str
    reps: int
    request: str
    is_reference: bool = False
    is_bad: bool = False
    """Whether it falsifies the claim."""

    @property
    def inputs(self):
        return self.reps, self.request


def choose(stored, request=None):
    """Return an attempt for each engine and version: the user's newest with this request, or else the newest."""
    newest_first = sorted(stored, key=lambda attempt: (attempt.is_reference, -attempt.serial))
    fitting = [attempt for attempt in newest_first if not attempt.is_reference and attempt.request == request]
    by_key = {}
    for attempt in fitting + newest_first:
        by_key.setdefault((attempt.engine, attempt.version), attempt)
    return list(by_key.values())


def choose_own(stored, request):
    return [attempt for attempt in choose(stored, request) if not attempt.is_reference]


def find_table(own, request):
    """Return the attempts with the newest inputs that every version was measured with, or None if there are none."""
    for best in (choose(own, request), choose(own)):
        candidates = [attempt for attempt in own if {attempt.request} == {each.request for each in best}]
        for newest in sorted(candidates, key=lambda attempt: -attempt.serial):
            table = choose([attempt for attempt in candidates if attempt.inputs == newest.inputs])
            if len(table) == len(best):
                return table
    return None if own else []


def predict(stored, request):
    """Return the attempts to show, best first, or None if the user's own have different inputs."""
    chosen = []
    for engine in {attempt.engine for attempt in stored}:
        of_engine = [attempt for attempt in stored if attempt.engine == engine]
        table = find_table([attempt for attempt in of_engine if not attempt.is_reference], request)
        if table is None:
            return None
        chosen += table + [attempt for attempt in choose(of_engine, request) if attempt.is_reference]
    has_own = any(not attempt.is_reference for attempt in stored)
    shown = []
    for attempt in sorted(chosen, key=lambda attempt: (attempt.is_reference, -attempt.serial)):
        fits = all(other.inputs == attempt.inputs for other in shown if other.engine == attempt.engine)
        if fits and not (attempt.is_reference and has_own and attempt.request != request):
            shown.append(attempt)
    return shown


def list_repetitions(newest, stored):
    """Return all attempts that count together with one, which may differ in their repetitions."""

    def identify(attempt):
        return attempt.engine, attempt.version, attempt.request, attempt.is_reference

    return [attempt for attempt in stored if identify(attempt) == identify(newest)]


def select_shown(newest, stored):
    same = [attempt for attempt in list_repetitions(newest, stored) if attempt.reps == newest.reps]
    return max(same, key=lambda attempt: (attempt.is_bad, attempt.serial))


def select_quoted(shown, stored):
    """Return the attempt whose value the verdict quotes."""
    bad = [attempt for attempt in list_repetitions(shown, stored) if attempt.is_bad]
    return max(bad, key=lambda attempt: attempt.serial) if bad and not shown.is_bad else shown


def format_count(shown, stored):
    repetitions = list_repetitions(shown, stored)
    bad = sum(attempt.is_bad for attempt in repetitions)
    text = f"falsified in {bad}" if bad else f"held in {len(repetitions)}"
    return f"{text} of {len(repetitions)} attempts" if len(repetitions) > 1 else ""


def shell(script, folder):
    result = subprocess.run(["sh", "-ec", script], cwd=folder, env=GIT, capture_output=True, text=True, timeout=120)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def find_serials(text):
    return {int(serial) for serial in SERIAL.findall(text)}


def read_serials(result):
    return find_serials(result.shown.raw()["pods.json"]) if result else set()


def read_request(folder):
    return re.search(r"cpu: (\w+)", (folder / "manifests/pods.yaml").read_text())[1]


def read_files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Team(RuleBasedStateMachine):
    def __init__(self, root, node, capfd):
        super().__init__()
        self.root = root
        self.node = node
        self.capfd = capfd
        self.serials = itertools.count(1)
        self.stored = {"ann": set(), "bob": set()}
        """Without the reference's folder."""
        self.committed = {"ann": set(), "bob": set()}
        self.editors = set()
        self.releases = []
        self.installed = {"ann": 0, "bob": 0}

    def lab(self, *arguments):
        self.capfd.readouterr()
        code = main([str(argument) for argument in arguments])
        return code, self.capfd.readouterr().out

    def run(self, folder, version, engine, reps, *flags, is_bad=False):
        serial = next(self.serials)
        self.node.engine_name = engine
        self.node.texts["pods.json"] = TEXTS["pods.json"].replace('"Burstable"', f'"{"Bad" * is_bad}Serial{serial}"')
        flags += ("--distro", "k3s" if engine == "droplet" else "upstream")
        code, _ = self.lab("run", folder, "--versions", version, "--stages", "class", "--reps", reps, *flags)
        return code, Measured(serial, engine, version, reps, read_request(folder), is_bad=is_bad)

    def list_all(self, person):
        return self.stored[person] | self.releases[self.installed[person]]

    def release(self, reps):
        origin = self.root / "origin"
        shutil.rmtree(origin / "results", ignore_errors=True)
        runs = [self.run(origin, version, "none", reps, "--results", self.root / "new") for version in VERSIONS]
        ship(self.root / "new", origin / "results")
        self.lab("summary", origin)
        shell(COMMIT, origin)
        self.releases.append({replace(attempt, is_reference=True) for _, attempt in runs})

    @initialize()
    def clone(self):
        origin = self.root / "origin"
        (origin / "manifests").mkdir(parents=True)
        (origin / "manifests/pods.yaml").write_text(POD)
        (origin / "CLAIM.md").write_text(ANY_CLASS)
        (origin / ".gitignore").write_text("*.log\n")
        shell(f"git init -q -b main && {COMMIT}", origin)
        self.old = self.store_as_old_release(origin)
        self.release(reps=3)
        shell("git clone -q origin ann && git clone -q origin bob", self.root)

    def store_as_old_release(self, origin):
        """Store an attempt that came with the lab and one of the user, both under plain numbers."""
        _, shipped = self.run(origin, VERSIONS[0], "none", 1, "--results", self.root / "fresh")
        _, user_attempt = self.run(origin, VERSIONS[1], "kvm", 3, "--results", self.root / "fresh")
        for attempt, run in zip(Store(self.root / "fresh").attempts(), (SHIPPED_RUN, "mine"), strict=True):
            path = Store(self.root / "old").adopt(attempt, run).path
            path.rename(path.with_name("0001"))
        return {replace(shipped, is_reference=True), user_attempt}

    @rule(person=people, version=versions, engine=engines, reps=repetitions, is_bad=st.booleans())
    def measure(self, person, version, engine, reps, is_bad=False):
        code, attempt = self.run(self.root / person, version, engine, reps, is_bad=is_bad)
        self.stored[person].add(attempt)
        own_code = EXIT_FALSIFIED if is_bad else EXIT_OK
        assert code == (own_code if self.check(person) else EXIT_RESULTS)

    @rule(person=people, version=versions, reps=repetitions)
    def repeat_after_counterexample(self, person, version, reps):
        self.measure(person, version, "none", reps, is_bad=True)
        self.measure(person, version, "none", 3)

    @rule(person=people)
    def edit(self, person):
        other = {"100m": "200m", "200m": "100m"}[read_request(self.root / person)]
        (self.root / person / "manifests/pods.yaml").write_text(POD.replace("100m", other))
        self.editors.add(person)
        self.check(person)

    @rule(person=people, version=versions)
    def interrupt(self, person, version):
        self.node.is_interrupted = True
        code, _ = self.run(self.root / person, version, "none", 3)
        self.node.is_interrupted = False
        assert code != EXIT_OK
        self.check(person)

    @rule(person=people)
    def copy_old_results(self, person):
        self.copy(person, self.root / "old", self.old)

    @rule(person=people)
    def copy_the_reference(self, person):
        self.copy(person, self.root / person / "results/_reference", self.releases[self.installed[person]])

    def copy(self, person, source, attempts):
        """Copy attempts with their names, and commit them, because the other person can copy the same paths."""
        folder = self.root / person
        shutil.copytree(source, folder / "results", dirs_exist_ok=True)
        paths = shlex.join(f"results/{path.relative_to(source)}" for path in source.glob("*/class/*"))
        shell(f"git add {paths} && git commit -q --allow-empty -m Copies", folder)
        self.stored[person] |= attempts
        self.committed[person] |= attempts
        self.check(person)

    @rule(person=people)
    def add(self, person):
        (other,) = self.stored.keys() - {person}
        folder = self.root / person
        request = read_request(folder)
        new = self.list_all(other) - self.list_all(person)
        after = predict(self.list_all(person) | new, request)
        files = read_files(folder / "results")

        code, _ = self.lab("summary", folder, "--add", self.root / other / "results")

        if after is None or self.would_displace(person, new, after, request):
            assert code == EXIT_RESULTS
            assert read_files(folder / "results") == files
        else:
            assert code == EXIT_OK
            self.stored[person] |= new
        self.check(person)

    def would_displace(self, person, new, after, request):
        before = choose_own(self.stored[person], request)
        added = [attempt for attempt in after if not attempt.is_reference]
        if not before and added and all(attempt.request != request for attempt in added):
            return any(attempt.request == request for attempt in predict(self.list_all(person), request))
        fitting = {(old.engine, old.version): old.serial for old in before if old.request == request}
        others = [attempt for attempt in choose_own(new, request) if attempt.request != request]
        return any(fitting.get((other.engine, other.version), other.serial) < other.serial for other in others)

    @rule(person=people)
    def commit(self, person):
        shell(COMMIT, self.root / person)
        self.committed[person] |= self.stored[person]
        self.check_commits(person)

    @rule(person=people, version=versions)
    def commit_stage(self, person, version):
        folder = self.root / person
        for stage in folder.glob(f"results/*{version}*/class"):
            shell(f"git add '{stage}' && git commit -q --allow-empty -m Stage", folder)
        self.committed[person] |= {attempt for attempt in self.stored[person] if attempt.version == version}
        self.check_commits(person)

    @rule(person=people)
    def merge(self, person):
        self.commit(person)
        self.pull(person, "merge")

    @rule(person=people, way=st.sampled_from(list(PULLS)), is_all_committed=st.booleans())
    def pull(self, person, way, is_all_committed=True):
        (other,) = self.stored.keys() - {person}
        if is_all_committed:
            self.commit(other)
        # A rebase would rewrite the commits of a release that the other person lacks.
        if way == "rebase" and self.installed[person] > self.installed[other]:
            way = "merge"
        for command in PULLS[way]:
            self.run_and_resolve(command.format(remote=f"../{other}"), self.root / person)
        shell("git stash clear", self.root / person)
        self.stored[person] |= self.committed[other]
        self.committed[person] |= self.committed[other]
        self.installed[person] = max(self.installed.values())
        self.check_commits(person)
        self.check(person)

    def run_and_resolve(self, command, folder):
        """Run a Git command to its end. It may stop only at the summary, or at a file that both people have edited."""
        shell(f'({command}) || test -n "$(git ls-files --unmerged)"', folder)
        conflicts = set(shell("git diff --name-only --diff-filter=U", folder).split())
        if not conflicts:
            return
        edited_by_both = {"manifests/pods.yaml"} if self.editors == self.stored.keys() else set()
        assert conflicts <= {"results/summary.md", *edited_by_both}
        for name in conflicts:
            (folder / name).write_text(POD if name in edited_by_both else "")
        shell(f"git add {shlex.join(conflicts)}", folder)
        if (folder / ".git/rebase-merge").exists():
            self.run_and_resolve("git rebase --continue", folder)
        elif (folder / ".git/MERGE_HEAD").exists():
            self.run_and_resolve("git commit -q --no-edit", folder)
        else:
            shell("git reset -q", folder)

    @rule(person=people)
    def clean(self, person):
        # The first run could delete a .gitignore that ignores itself, and the second what that had protected.
        shell("git clean -qfdX && git clean -qfdX", self.root / person)
        self.check(person)

    @rule(person=people)
    def move_experiment(self, person):
        """Commit the experiment under another path, to which the ignore rules apply anew, and then undo the move."""
        folder = self.root / person
        self.commit(person)
        shell(f"mkdir moved && mv CLAIM.md manifests results moved && {COMMIT}", folder)
        self.check_commits(person, "moved/results")
        shell("git reset -q --hard HEAD~ && rm -rf moved", folder)
        self.check(person)

    @rule(person=people, reps=repetitions)
    def upgrade(self, person, reps):
        self.release(reps)
        shell(UPGRADE, self.root / person / "manifests")
        self.installed[person] = len(self.releases) - 1
        self.check_commits(person)
        self.check(person)

    def check_commits(self, person, results="results"):
        """Check that a new clone has exactly the committed attempts. Reading fails if one of them lacks a file."""
        shell(f"rm -rf reader && git clone -q {person} reader", self.root)
        damaged = []
        attempts = Store(self.root / "reader" / results).attempts(on_damaged_reference=damaged.append)
        expected = self.committed[person] | self.releases[self.installed[person]]
        assert not damaged
        serials = find_serials("".join(attempt.raw()["pods.json"] for attempt in attempts))
        assert serials == {attempt.serial for attempt in expected}

    def check(self, person):
        """Compare every command with the model. Return whether there is a summary."""
        folder = self.root / person
        stored = self.list_all(person)
        shown = predict(stored, read_request(folder))
        reference = read_files(folder / "results/_reference")
        code, listing = self.lab("judge", folder, "--dry-run")
        assert (code, find_serials("".join(listing.split()))) == (EXIT_OK, {attempt.serial for attempt in stored})
        if shown is None:
            assert self.lab("summary", folder)[0] == EXIT_RESULTS
            return False
        shown = [select_shown(newest, stored) for newest in shown]
        marks = {attempt.serial: attempt.is_reference for attempt in shown}
        self.check_summary(folder, shown, stored)
        self.check_export(folder, marks)
        self.check_diff(folder, shown)
        measured = choose_own([attempt for attempt in stored if attempt.reps == 3], read_request(folder))
        measured = [select_shown(newest, stored) for newest in measured]
        self.check_missing(folder, measured, stored)
        self.check_experiments(folder, shown, measured)
        assert read_files(folder / "results/_reference") == reference
        return True

    def check_summary(self, folder, shown, stored):
        """The verdict of an outdated attempt is UNKNOWN, and quotes no value."""
        request = read_request(folder)
        current = [attempt for attempt in shown if attempt.request == request]
        quoted = [select_quoted(attempt, stored) for attempt in current]
        marks = {attempt.serial: attempt.is_reference for attempt in (*shown, *quoted)}
        verdicts = [(attempt.serial, attempt.is_reference) for attempt in quoted]
        verdicts += [(attempt.is_reference,) for attempt in shown if attempt not in current]
        page = self.root / "page.html"
        junit = self.root / "junit.xml"
        code, out = self.lab("summary", folder, "--json", "--html", page, "--junit", junit)
        assert code == EXIT_OK
        judgements = [(*find_serials(judgement["reason"]), judgement["reference"]) for judgement in json.loads(out)]
        assert sorted(judgements) == sorted(verdicts)
        counts = [format_count(attempt, stored) for attempt in current]
        assert sorted(re.findall(r"\w+ in \d+ of \d+ attempts", out)) == sorted(filter(None, counts))
        assert out.count('"FALSIFIED"') == sum(attempt.is_bad for attempt in quoted)
        assert judgements[0][-1] == shown[0].is_reference
        texts = [
            element.text or element.get("message") for element in ElementTree.parse(junit).iterfind(".//testcase/*")
        ]
        assert {(*find_serials(text), REFERENCE_NOTE in text) for text in texts} == set(verdicts)
        # Once the user has measured, the reference appears only beside effects, of which this claim has none.
        own = {serial for serial, is_reference in marks.items() if not is_reference}
        for report in (page, folder / "results/summary.md"):
            assert find_serials(report.read_text()) == (own or marks.keys())

    def check_export(self, folder, marks):
        assert self.lab("export", self.root / "all.csv", "--experiment", folder)[0] == EXIT_OK
        rows = csv.DictReader((self.root / "all.csv").read_text().splitlines())
        marked = [row for row in rows if re.fullmatch(r"(Bad)?Serial\d+", row["value"])]
        assert {(*find_serials(row["value"]), row.get("reference") == "true") for row in marked} == marks.items()

    def check_diff(self, folder, shown):
        for version in {attempt.version for attempt in shown}:
            candidates = [attempt for attempt in shown if attempt.version == version]
            code, out = self.lab("diff", version, version, "--experiment", folder, "--json")
            assert code == EXIT_OK
            (serial,) = find_serials(out)
            (attempt,) = [attempt for attempt in candidates if attempt.serial == serial]
            assert attempt.is_reference == candidates[0].is_reference
            assert {tuple(row["reference"]) for row in json.loads(out)["values"]} == {(attempt.is_reference,) * 2}

    def check_missing(self, folder, shown, stored):
        self.node.engine_name = "none"
        wanted = (3, read_request(folder))
        reusable = [attempt for attempt in shown if attempt.engine == "none" and attempt.inputs == wanted]
        flags = [folder, "--stages", "class", "--missing", "--json"]
        _, out = self.lab("plan", *flags, "--versions", ",".join(VERSIONS))
        assert set(json.loads(out)["cells"]) == set(VERSIONS) - {attempt.version for attempt in reusable}
        if reusable:
            code, out = self.lab("run", *flags, "--versions", ",".join(attempt.version for attempt in reusable))
            judgements = {(*find_serials(judgement["reason"]), judgement["reference"]) for judgement in json.loads(out)}
            quoted = [select_quoted(attempt, stored) for attempt in reusable]
            assert judgements == {(attempt.serial, attempt.is_reference) for attempt in quoted}
            assert code == (EXIT_FALSIFIED if any(attempt.is_bad for attempt in quoted) else EXIT_OK)

    def check_experiments(self, folder, shown, measured):
        """`make experiments` puts the user's own attempt beside the most comparable one of the earlier version."""
        old, new = VERSIONS
        wanted = (3, read_request(folder))
        user_attempts = [attempt for attempt in measured if (attempt.engine, attempt.version) == ("none", new)]
        user_attempts = [attempt for attempt in user_attempts if attempt.inputs == wanted and not attempt.is_reference]
        with contextlib.chdir(folder):
            (job,), _ = plan_jobs([new], plan_run)
            (comparison,) = compare_claims(job)
            now = read_serials(comparison.now)
            before = read_serials(comparison.before)
        assert now == {attempt.serial for attempt in user_attempts}
        earlier = [attempt for attempt in shown if user_attempts and attempt.version == old]
        earlier.sort(
            key=lambda attempt: (attempt.inputs != wanted, (attempt.inputs, attempt.engine) != (wanted, "none"))
        )
        assert before == {attempt.serial for attempt in earlier[:1]}
        if earlier:
            assert comparison.contrast.is_comparable == ((earlier[0].inputs, earlier[0].engine) == (wanted, "none"))


@pytest.fixture
def team_node(node, monkeypatch):
    """The fake node with an engine to choose, and a class stage that has repetitions and can be interrupted."""
    node.engine_name = "none"
    node.is_interrupted = False
    describe = node.describe_node
    node.describe_node = lambda: describe() | {"engine": node.engine_name}
    fake = stages.by_name["class"]

    def collect(context):
        fake.collect(context)
        context.save("kernel.log", "Git ignores this name.\n")
        if node.is_interrupted:
            raise Interrupted("interrupted")

    repeated = replace(fake, collect=collect, params=lambda options: {"repetitions": options.reps})
    monkeypatch.setitem(stages.by_name.loaded, "class", repeated)
    return node


@pytest.fixture
def team(team_node, tmp_path, capfd):
    """Two people who have measured the same version, and have committed nothing."""
    team = Team(tmp_path / "team", team_node, capfd)
    team.clone()
    for person in team.stored:
        team.measure(person, VERSIONS[0], "none", 3)
    return team


@pytest.mark.matrix
@pytest.mark.parametrize("way", PULLS)
def test_a_colleague_who_has_measured_the_same_version_can_pull(team, way):
    team.clean("bob")
    team.pull("bob", way)
    team.commit_stage("bob", VERSIONS[0])
    team.pull("ann", way, is_all_committed=False)
    team.move_experiment("ann")

    assert len(team.committed["ann"]) == 2


def test_committed_attempts_reach_a_colleague_after_an_upgrade(team):
    team.commit("ann")
    team.upgrade("ann", 3)
    team.pull("bob", "merge", is_all_committed=False)

    assert len(team.stored["bob"]) == 2


def test_one_version_with_fewer_repetitions_replaces_no_table(team):
    team.measure("bob", VERSIONS[1], "none", 3)
    team.measure("bob", VERSIONS[0], "none", 1)

    assert {attempt.reps for attempt in predict(team.stored["bob"], "100m")} == {3}


def test_a_colleague_gets_the_counterexample_of_a_trial(team):
    team.measure("ann", VERSIONS[0], "none", 1, is_bad=True)
    team.add("bob")
    team.repeat_after_counterexample("bob", VERSIONS[1], 3)

    newest = predict(team.stored["bob"], "100m")
    counts = [format_count(attempt, team.stored["bob"]) for attempt in newest]
    assert counts == ["falsified in 1 of 2 attempts", "falsified in 1 of 3 attempts"]


@pytest.mark.hypothesis
def test_no_attempt_is_lost_hidden_or_mixed(team_node, tmp_path, capfd):
    numbers = itertools.count()

    def create_team():
        return Team(Path(tmp_path / str(next(numbers))), team_node, capfd)

    # Shrinking would take many minutes.
    limits = settings(
        max_examples=scale_examples(6), stateful_step_count=max(5, scale_examples(12)), phases=[Phase.generate]
    )
    run_state_machine_as_test(create_team, settings=limits)
