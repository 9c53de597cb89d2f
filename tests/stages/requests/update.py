"""Record the scenarios again, and update their transcripts and the history. See test_requests.py."""

import argparse
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tests.stages.requests import history
from tests.stages.requests.recording import record
from tests.stages.requests.scenarios import SCENARIOS


def update(names: Sequence[str], reason: str, folder: Path = history.FOLDER) -> list[str]:
    """Update these scenarios, and return the names of those that were refused. If there are any, write nothing."""
    entries = {name: stored for name, stored in history.read(folder).items() if name in SCENARIOS}
    transcripts = {}
    refused = []
    for name in names:
        with tempfile.TemporaryDirectory() as scratch:
            transcripts[name], current = record(SCENARIOS[name], Path(scratch))
        try:
            entries[name] = history.advance(entries.get(name, []), current, reason)
        except history.Refusal:
            refused.append(name)
    if refused:
        return refused
    for name, text in transcripts.items():
        history.locate_transcript(name, folder).write_text(text)
    for path in (folder / "transcripts").glob("*.txt"):
        if path.stem not in SCENARIOS:
            path.unlink()
    history.write(entries, folder)
    return []


def main() -> None:
    parser = argparse.ArgumentParser(prog=history.UPDATE, description=__doc__)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="default: all")
    parser.add_argument("--same-results", default="", metavar="REASON", help="why no result can differ")
    args = parser.parse_args()
    if unknown := set(args.scenarios) - SCENARIOS.keys():
        parser.error(f"unknown scenario {min(unknown)}; available: {', '.join(SCENARIOS)}")
    if refused := update(args.scenarios or list(SCENARIOS), args.same_results):
        sys.exit(f"Nothing was updated. The requests of {', '.join(refused)} changed.\n{history.CHOICES}")
    print("The transcripts and the history are up to date. Review them with `git diff`.")


if __name__ == "__main__":
    main()
