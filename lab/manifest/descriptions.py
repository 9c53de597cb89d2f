"""Recognize the output of `kubectl describe`, whole or in part. Some of it is valid YAML, but none is a manifest."""

import re

_PREAMBLE = re.compile(r"(?:[ \t\r]*\n|(?:---|```\w*|[ \t]*\[?\.\.\.\]?)[ \t\r]*\n|(?![\w-]+: )(?=.*kubectl ).*\n)*")
"""What a report may have above the output: its command, a code fence or an ellipsis."""
_CAPITAL = re.compile(r"[ \t]*[A-Z]")
_MANIFEST_KEY = re.compile(r"^(?:apiVersion|kind):", re.MULTILINE)
_HEAD = re.compile(r"[ \t]*Name: +(?P<name>\S+)\s*\n[ \t]*Namespace: +(?P<namespace>\S+)")
_LABELS = (
    "Container ID|Controlled By|Exit Code|Host Port|Image ID|Last State|Node-Selectors|Priority Class Name|"
    "QoS Class|Restart Count|Service Account|Start Time|StrategyType"
)
_OWN_LINES = (
    rf"(?:{_LABELS}):  +\S",
    r"State:  +(?:Running|Terminated|Waiting)\b",
    r"[A-Z][\w ]*:  +<none>",
    r"(?:Limits|Requests):[ \r]*\n +(?:cpu|memory|ephemeral-storage):  +\d",
    r"Type  +(?:Status\b|Reason  +Age  )",
    r"(?:Normal|Warning)  +[A-Z]\w+  +(?:\d+[smhd]|<unknown>)",
)
"""kubectl aligns values with at least two spaces, which sets these lines apart from YAML with capitalized keys."""
_OWN_LINE = rf"(?m)^[ \t]*(?:{'|'.join(_OWN_LINES)})"
"""It is compiled on first use, because few inputs need it."""


def explain_description(text: str) -> str:
    """Return the error for a text that `kubectl describe` printed, or an empty string for any other text."""
    preamble = _PREAMBLE.match(text)
    start = preamble.end() if preamble else 0
    if head := _HEAD.match(text, start):
        pod = f"{head['name']} -n {head['namespace']}"
    elif _CAPITAL.match(text, start) and re.search(_OWN_LINE, text[start:]) and not _MANIFEST_KEY.search(text):
        pod = "NAME"
    else:
        return ""
    return f"this is the output of `kubectl describe`, not a manifest: for a pod, use `kubectl get pod {pod} -o yaml`"
