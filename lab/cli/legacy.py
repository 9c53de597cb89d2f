"""Words of earlier releases: what they are today, or what to type instead.

Scripts, CI jobs and commit hooks that were written against an earlier release go on working through these tables.
Delete a row, and exactly that word ends with exit code 2 and "No such option". `lab --help` shows none of them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from lab.core.model import UsageError

TODAY: Mapping[str, str] = {
    "diff --changed": "",
    "fetch --build": "",
    "fetch --download": "",
    "judge --project": "",  # what follows is the experiment's folder, an argument today
    "judge --write": "",
    "run --build": "",
    "run --download": "",
    "run --project": "",
    "run --provider qemu": "--provider local",
    "run --provider ssh": "--provider host",
    "scan --sarif": "-o sarif",
    "summary --html-file": "--html",
    "summary --project": "",
    "verify": "judge --dry-run",
}
"""These mean what they meant. `lab plan` takes all words of `lab run`."""

PAGE = "summary --html"
"""Without the name of a file it wrote ``summary.html`` into the folder of results."""

ARTICLE = "article"
"""To `lab diff`: the numbers in ``published.toml`` in the folder of results."""

GONE: Mapping[str, str] = {
    "demo": "`lab summary` and `lab diff 1.36 1.37` show the stored results",
    "diff --all": "`-o json` has every value",
    "diff --html": "`lab diff A B -o html >FILE` writes the page",
    "doctor --provider": "leave it out: every provider is looked at",
    "down --all": "name the nodes that `lab nodes` lists, or remove what was left behind with `lab gc`",
    "fetch --airgap-images": "leave it out: no other images of k3s are used",
    "fetch --no-build": "name a folder with binaries (--artifacts); what it lacks is downloaded or built",
    "fetch --no-download": "name a folder with binaries (--artifacts); what it lacks is downloaded or built",
    "fetch --pin": "leave it out: a download is checked by the sha256 that its release publishes",
    "fetch --runtime": "leave it out: containerd and runc are part of the image",
    "fetch known": "name the versions, such as 1.36,1.37",
    "gc --json": "`lab nodes --json` lists what is there, and what is left over",
    "judge --json": "`lab summary --json` has every verdict",
    "logs": "`lab ssh NODE journalctl -u kubelet -n 200` shows the same",
    "run --accept-kubernetes": "take a host without Kubernetes: one that seems to have it is refused",
    "run --airgap-images": "leave it out: no other images of k3s are used",
    "run --known-hosts": "the key of --host is looked up where ssh does: connect once with `ssh`",
    "run --max-minutes": "`lab plan` says how long a run takes; `timeout 60m lab run …` ends it, and its nodes go",
    "run --no-build": "put what the run needs into the cache beforehand: `lab fetch VERSIONS`",
    "run --no-download": "put what the run needs into the cache beforehand: `lab fetch VERSIONS`",
    "run --node": "leave it out: every run makes nodes of its own, in seconds",
    "run --resume": "`--missing`, with the options of that run, measures what no stored result answers yet",
    "run --reuse-node": "leave it out: every version has a node of its own",
    "run --ssh-port": "leave it out, or name the port of your own machine: --host user@address:port",
}
"""These cannot keep their meaning. None is ignored: whoever typed one counted on it."""


def translate(words: Sequence[str]) -> list[str]:
    """A command line in today's words; UsageError says what to type for a word that is gone."""
    # The options before the verb take no values.
    start = next((index for index, word in enumerate(words) if not word.startswith("-")), len(words))
    verb, rest = "".join(words[start : start + 1]), list(words[start + 1 :])
    _refuse(verb, verb)
    table = "run" if verb == "plan" else verb
    found = [*words[:start], *TODAY.get(verb, verb).split()]
    while rest and rest[0] != "--":
        word = rest.pop(0)
        option, equals, value = word.partition("=")
        if equals and any(row.split(" ")[:2] == [table, option] for row in [*TODAY, *GONE]):
            word, rest = option, [value, *rest]
        row = f"{table} {word}"
        _refuse(row, f"{verb} {word}")
        if row == PAGE and (not rest or rest[0].startswith("-")):
            found += [word, f"{_value(words, '--results') or 'results'}/summary.html"]
        elif rest and f"{row} {rest[0]}" in TODAY:
            found += TODAY[f"{row} {rest.pop(0)}"].split()
        else:
            found += TODAY[row].split() if row in TODAY else [word]
    return [*found, *rest]


def _refuse(row: str, typed: str) -> None:
    if row in GONE:
        raise UsageError(f"`lab {typed}` is no longer there: {GONE[row]}")


def _value(words: Sequence[str], option: str) -> str:
    """What was given for an option; empty for nothing."""
    after = [word.removeprefix(f"{option}=") for word in words if word.startswith(f"{option}=")]
    after += [words[index + 1] for index, word in enumerate(words[:-1]) if word == option]
    return "".join(after[-1:])
