"""Formatting that all output shares."""

import json

encode_json = json.JSONEncoder(ensure_ascii=False, check_circular=False).encode


def count(number: int, noun: str) -> str:
    """Format a count, as in ``1 pod`` or ``2 pods``."""
    return f"{number} {noun}{'' if number == 1 else 's'}"


def merge_encoded(first: str, second: str) -> str:
    """Merge two encoded, non-empty JSON objects, so that a part that repeats is encoded only once."""
    return f"{first[:-1]}, {second[1:]}"
