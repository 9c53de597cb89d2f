"""The versions of Kubernetes that the rules were checked against."""

from collections.abc import Iterable

CHECKED_MINORS = (34, 35, 36, 37, 38)
"""The minor versions with whose API servers ``tests/rules/test_api_servers.py`` compares the rules."""
LAST_CHECKED = CHECKED_MINORS[-1]


def list_unchecked(minors: Iterable[int]) -> list[str]:
    """Return the versions that are newer than the rules, such as ``1.40``."""
    return [f"1.{minor}" for minor in minors if minor > LAST_CHECKED]


def explain_unchecked(minors: Iterable[int]) -> str:
    """Return a clause that qualifies an answer for versions that are newer than the rules, or an empty string."""
    versions = list_unchecked(minors)
    if not versions:
        return ""
    return (
        f"the lab's rules were checked up to Kubernetes 1.{LAST_CHECKED}, and {' and '.join(versions)} may differ; "
        f"measure a pod with `lab try FILE --versions {','.join(versions)}`"
    )
