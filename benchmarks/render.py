"""Compare `lab scan --render` on a folder with rendering and scanning each chart and kustomization in sequence."""

import argparse
import json
import os
import subprocess
import sys
import time
from collections import Counter
from typing import Any

from tabulate import tabulate

from labtools.pods.outputs import RenderedInput
from labtools.reader.listing import Listing
from labtools.reader.walk import InputReader, InputSelection

LAB = [sys.executable, "-m", "lab"]
KEYS = {"scan": "findings", "why": "pods"}
LOCATION_KEYS = ("file", "line", "location")


def run_lab(subcommand: str, arguments: list[str], text: str = "") -> list[dict[str, Any]]:
    """Return the findings or pods of a subcommand."""
    command = [*LAB, subcommand, *arguments, "--json"]
    result = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    return json.loads(result.stdout)[KEYS[subcommand]]


def count_entries(entries: list[dict[str, Any]]) -> Counter[str]:
    """Count findings or pods, regardless of their location."""
    counts: Counter[str] = Counter()
    for entry in entries:
        rest = {key: value for key, value in entry.items() if key not in LOCATION_KEYS}
        counts[json.dumps(rest, sort_keys=True)] += 1
    return counts


def render_by_hand(commands: list[list[str]], subcommand: str) -> tuple[list[dict[str, Any]], float]:
    """Pipe each command into a subcommand. Return all entries, and the seconds that the tools alone took."""
    entries = []
    tool_s = 0.0
    for command in commands:
        start = time.monotonic()
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        tool_s += time.monotonic() - start
        if result.stdout.strip():
            entries += run_lab(subcommand, ["-"], result.stdout)
    return entries, tool_s


def main() -> None:
    """Print the times of both ways, and how many of their results differ."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder")
    os.chdir(parser.parse_args().folder)
    reader = InputReader(InputSelection(listing=Listing(["."]), renders=True))
    units = RenderedInput(reader, {36: "1.36.0"}, {}).units
    helm = ["helm", "template", "--kube-version=1.36.0", "--skip-schema-validation"]
    programs = {True: helm, False: ["kubectl", "kustomize", "--load-restrictor=LoadRestrictionsNone"]}
    commands = [[*programs[unit.is_chart], os.path.abspath(unit.root)] for unit in units if unit.outputs]
    outputs = {file for unit in units for file in unit.outputs}
    print(f"{sum(bool(unit.outputs) for unit in units)} rendered, {sum(bool(unit.failure) for unit in units)} failed")
    rows = []
    for subcommand in KEYS:
        start = time.monotonic()
        entries = run_lab(subcommand, [".", "--render"])
        render_s = time.monotonic() - start
        start = time.monotonic()
        by_hand, tool_s = render_by_hand(commands, subcommand)
        hand_s = time.monotonic() - start
        actual = count_entries([entry for entry in entries if entry.get("location", entry)["file"] in outputs])
        expected = count_entries(by_hand)
        differing = (actual - expected) + (expected - actual)
        rows.append([subcommand, render_s, hand_s, render_s / hand_s, tool_s, expected.total(), differing.total()])
    headers = ["command", "--render s", "by hand s", "ratio", "tools alone s", "results", "differing"]
    print(tabulate(rows, headers=headers, floatfmt=".2f"))


if __name__ == "__main__":
    main()
