"""Which mirror is used, by the sources of other machines."""

from __future__ import annotations

import pytest

from lab.core.model import UsageError
from lab.nodes.local.debian import PUBLIC_MIRROR, mirror

UBUNTU = """\
Types: deb
URIs: http://archive.ubuntu.com/ubuntu/
Suites: noble noble-updates noble-backports
Components: main universe restricted multiverse
Signed-By: /usr/share/keyrings/ubuntu-archive-keyring.gpg
"""
DOCKER = (
    "deb [arch=amd64 signed-by=/etc/apt/keyrings/docker.asc] https://download.docker.com/linux/debian trixie stable\n"
)
GITLAB = "deb https://packages.example.org/runner/debian/ trixie main\n"
OWN = """\
# deb http://old.example.org/debian trixie main
Types: deb deb-src
URIs: http://mirror.example.org/debian/
Suites: trixie trixie-updates
Components: main

Types: deb
URIs: http://mirror.example.org/debian-security
Suites: trixie-security
Components: main
"""


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, PUBLIC_MIRROR),
        ({"sources.list.d/vendor.list": GITLAB}, PUBLIC_MIRROR),
        ({"sources.list": f"deb http://archive.ubuntu.com/ubuntu jammy main\n{GITLAB}"}, PUBLIC_MIRROR),
        ({"sources.list": "# See sources.list.d/ubuntu.sources\n", "sources.list.d/ubuntu.sources": UBUNTU}, PUBLIC_MIRROR),
        ({"sources.list": "deb http://archive.ubuntu.com/ubuntu jammy main\n"}, PUBLIC_MIRROR),
        ({"sources.list.d/docker.list": DOCKER}, PUBLIC_MIRROR),
        (
            {"sources.list.d/a.list": GITLAB, "sources.list.d/debian.sources": OWN, "sources.list.d/docker.list": DOCKER},
            "http://mirror.example.org/debian",
        ),
        ({"sources.list.d/debian.sources": f"Enabled: no\n{OWN.partition(chr(10))[2]}"}, PUBLIC_MIRROR),
        ({"sources.list": "deb [trusted=yes] http://mirror.example.org/debian trixie main\n"}, "http://mirror.example.org/debian"),
        # Debian's images for clouds name a file with mirrors.
        ({"sources.list.d/debian.sources": OWN.replace("http://mirror.example.org/debian/", "mirror+file:///etc/apt/mirrors/debian.list")}, PUBLIC_MIRROR),
        ({"sources.list.d/debian.sources.disabled": OWN}, PUBLIC_MIRROR),
    ],
)  # fmt: skip
def test_the_mirror_is_that_of_this_machine_or_the_public_one(tmp_path, files, expected):
    (tmp_path / "sources.list.d").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert mirror(tmp_path) == expected


@pytest.mark.parametrize("file", ["sources.list", "sources.list.d/a.list"])
@pytest.mark.parametrize(
    ("origin", "expected"), [("Vendor", PUBLIC_MIRROR), ("Debian", "https://packages.example.org/runner/debian")]
)
def test_the_origin_of_a_downloaded_release_file_decides(tmp_path, file, origin, expected):
    (tmp_path / "sources.list.d").mkdir()
    (tmp_path / file).write_text(GITLAB)
    (tmp_path / "packages.example.org_runner_debian_dists_trixie_InRelease").write_text(f"Origin: {origin}\n")
    assert mirror(tmp_path, tmp_path) == expected


def test_a_variable_overrides_the_mirror(monkeypatch):
    monkeypatch.setenv("LAB_DEBIAN_MIRROR", "https://mirror.example.org/apt/")
    assert mirror() == "https://mirror.example.org/apt"
    monkeypatch.setenv("LAB_DEBIAN_MIRROR", "mirror.example.org")
    with pytest.raises(UsageError, match="expected a URL"):
        mirror()
