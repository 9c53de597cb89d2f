"""The history, and its rule: a transcript may change only with the identity of its attempts, or with a reason."""

import json
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

FOLDER = Path(__file__).parent
UPDATE = "python -m tests.stages.requests.update"
HEADER = f"# Written by `{UPDATE}`; see test_requests.py. The newest entry of a scenario is last.\n"
CHOICES = f"""\
Stored attempts would share a table with new ones that were measured differently. Do one of these:
  * If a result can differ, increment the stage's `version`: that of every stage, if the installation changed.
    Then run: {UPDATE}
  * If no result can differ, say why: {UPDATE} --same-results "REASON" [SCENARIO ...]"""


@dataclass(frozen=True, kw_only=True)
class Entry:
    """The digests of a transcript and a stamp. ``same_results`` says why the previous entry's results are the same."""

    transcript: str
    stamp: str
    same_results: str = ""

    def matches(self, other: Entry) -> bool:
        return (self.transcript, self.stamp) == (other.transcript, other.stamp)

    def may_follow(self, previous: Entry) -> bool:
        return self.transcript == previous.transcript or self.stamp != previous.stamp or bool(self.same_results.strip())


class Refusal(Exception):
    """A transcript changed, but not the identity, and there is no reason."""


def advance(entries: Sequence[Entry], current: Entry, reason: str = "") -> list[Entry]:
    """Return the entries of a scenario after an update, or raise Refusal. Only what the rule needs is kept."""
    if not entries:
        return [current]
    newest = entries[-1]
    if current.matches(newest):
        return list(entries)
    if current.transcript == newest.transcript:
        return [current]
    if not current.may_follow(newest):
        current = replace(current, same_results=reason)
    if not current.may_follow(newest):
        raise Refusal
    return [replace(newest, same_results=""), current]


def find_problem(entries: Sequence[Entry], current: Entry) -> str:
    """Say what the author has to do; return an empty string if the history accounts for the current behaviour."""
    if not entries:
        return f"The scenario is new. Run: {UPDATE}"
    newest = entries[-1]
    if not current.may_follow(newest):
        return f"The requests changed, but the identity of the attempts did not.\n{CHOICES}"
    if not current.matches(newest):
        # Otherwise, this change of the identity would excuse a later change of the requests.
        return f"The identity of the attempts changed. Record that with: {UPDATE}"
    if len(entries) > 1 and not newest.may_follow(entries[-2]):
        return f"The history's newest entry has neither a new identity nor a reason. Restore the history.\n{CHOICES}"
    return ""


def locate_transcript(name: str, folder: Path = FOLDER) -> Path:
    return folder / "transcripts" / f"{name}.txt"


def read(folder: Path = FOLDER) -> dict[str, list[Entry]]:
    history = {}
    for name, tables in tomllib.loads((folder / "ledger.toml").read_text()).items():
        history[name] = [Entry(**table) for table in tables]
    return history


def write(history: Mapping[str, Sequence[Entry]], folder: Path = FOLDER) -> None:
    lines = [HEADER]
    for name, entries in sorted(history.items()):
        lines.append(f"{name} = [")
        lines += [f"  {_format_entry(entry)}," for entry in entries]
        lines.append("]")
    (folder / "ledger.toml").write_text("\n".join(lines) + "\n")


def _format_entry(entry: Entry) -> str:
    fields = [f'transcript = "{entry.transcript}"', f'stamp = "{entry.stamp}"']
    if entry.same_results:
        fields.append(f"same_results = {json.dumps(entry.same_results, ensure_ascii=False)}")
    return f"{{ {', '.join(fields)} }}"
