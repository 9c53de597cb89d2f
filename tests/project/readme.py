"""The commands in the README."""

import re
import shlex

from tests.helpers.captures import ROOT

README = (ROOT / "README.md").read_text()
CODE_BLOCK = re.compile(r"^```(\w*)\n(.*?)^```", re.MULTILINE | re.DOTALL)


def list_readme_commands():
    commands = []
    for language, block in CODE_BLOCK.findall(README):
        if language == "sh":
            commands += re.findall(r"\blab ([^#\n]+)", block)
    return [shlex.split(command) for command in commands]
