"""Normalization of image references."""

import pytest

from lab.core.model import UsageError
from lab.preparation.images.reference import Reference

DIGEST = "sha256:" + "a" * 64


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("nginx", "docker.io/library/nginx:latest"),
        ("nginx:1.27", "docker.io/library/nginx:1.27"),
        ("team/app", "docker.io/team/app:latest"),
        ("index.docker.io/nginx", "docker.io/library/nginx:latest"),
        ("localhost/app", "localhost/app:latest"),
        ("localhost:5000", "docker.io/library/localhost:5000"),
        ("host:5000/a/b__c:V1", "host:5000/a/b__c:V1"),
        ("[::1]:5000/app", "[::1]:5000/app:latest"),
        (f"nginx:1.27@{DIGEST}", f"docker.io/library/nginx@{DIGEST}"),
    ],
)
def test_normalizes(text, expected):
    assert str(Reference.parse(text)) == expected


@pytest.mark.parametrize(
    "text", ["", "Nginx", "app:", "-app", "app\n", "a@sha256:12", "https://a/b", "../a", "${IMAGE}"]
)
def test_rejects(text):
    with pytest.raises(UsageError, match="invalid image reference"):
        Reference.parse(text)
