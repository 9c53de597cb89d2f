"""Say why a kustomization could not be built, without the value of a Secret."""

import errno
import os
import re
from pathlib import Path

from lab.core.texts import read_if_possible
from labtools.external import redaction
from labtools.external.programs import shorten_paths
from labtools.kustomize.identifiers import split_identifiers
from labtools.kustomize.kustomizations import Kustomizations, find_file_name
from labtools.kustomize.references import References

_KIND = r"\b[A-Z]\w+\.(?:v\d\w*|\[noVer\])\.(?:\[noGrp\]|[\w.-]+)"
_OBJECT_ID = re.compile(rf"{_KIND}/(?:[\w.-]|\[no\w+\])+|\[{_KIND}(?: {_KIND})*\]")
"""Such as ``Deployment.v1.apps/web.[noNs]``, or a list of kinds."""
_ID_STRUCTURE = re.compile(r'resid\.ResId\{[^}]*Kind:"(\w*)"[^}]*\}, Name:"([^"]*)"[^}]*\}')
_POINTER = re.compile(r" &\{0x[0-9a-f]+ <nil>\}")
_FILE_SUFFIXES = (
    ".conf",
    ".crt",
    ".env",
    ".ini",
    ".json",
    ".key",
    ".pem",
    ".properties",
    ".toml",
    ".txt",
    ".xml",
    ".yaml",
    ".yml",
)


def explain_error(error: str, root: str, references: References, *, has_downloads: bool) -> str:
    """Return the missing file that Kustomize has stopped at, or else what can be shown of its error."""
    if references.remotes and error in references.obstacles:
        return error
    if os.strerror(errno.ENOENT).lower() in error:
        for folder, entry in sorted(references.missing, key=lambda pair: pair[1].startswith("/")):
            if _is_path(entry) and entry in error:
                return _describe_missing(folder, entry)
    error = redaction.hide_passwords(error, references.remotes)
    error = _POINTER.sub("", error)
    error = _ID_STRUCTURE.sub(r"\1 \2", error)
    texts = {file: read_if_possible(file) for file in references.files}
    # A download or a chart can make a Secret of any value.
    if not has_downloads and not references.charts and not any(map(redaction.mentions_secret, texts.values())):
        return redaction.redact(error)
    addresses = [*references.remotes, *(str(chart.settings.get("repo")) for chart in references.charts)]
    private = []
    identifiers = []
    for file, text in texts.items():
        if file in references.data:
            private.append(text)
        elif file not in references.resources or redaction.mentions_secret(text):
            found, rest = split_identifiers(text)
            identifiers += found
            private.append(rest)
    for address in addresses:
        private = [text.replace(address, "") for text in private]
    paths = [
        *references.files,
        *references.folders,
        *(redaction.hide_credentials(address).partition("?")[0] for address in addresses),
    ]
    names = {name for path in paths for name in Path(path).parts}
    pointers = [identifier for identifier in identifiers if identifier.startswith("/") and identifier.count("/") > 1]
    phrases = [*_OBJECT_ID.findall(error), *pointers]
    known = Kustomizations(link_rule=references.link_rule)
    [outermost] = known.list_roots(root) or [root]
    command = known.format_build(outermost)
    return redaction.redact(error, private, names, phrases=phrases, identifiers=identifiers, command=command)


def _is_path(entry: str) -> bool:
    """Return whether an entry is no inline patch."""
    return bool(entry) and not entry.startswith(("{", "[")) and "\n" not in entry and ": " not in entry


def _describe_missing(folder: str, entry: str) -> str:
    """Return the path of an entry. ``KEY=FILE`` may be a misplaced ``KEY=VALUE``, and then only its key is shown."""
    key, separator, name = entry.partition("=")
    file = os.path.join(folder, find_file_name(folder) or "")
    if (
        separator
        and redaction.mentions_secret(read_if_possible(file))
        and not name.endswith((f"/{key}", *_FILE_SUFFIXES))
    ):
        return shorten_paths(f"the file for the key {key} in {folder} does not exist")
    return shorten_paths(f"{os.path.normpath(os.path.join(folder, name or key))}: no such file or directory")
