"""Shorten the API server's refusal of a patch. It can quote the body, and the pod with its environment variables."""

import re

_QUOTATION = re.compile(
    r"""
    # The rejected value, up to the reason. A QoS class or a quantity is what the refusal of a resize is about.
    (?:(?<=Invalid\ value:\ )|(?<=Unsupported\ value:\ )|(?<=Duplicate\ value:\ ))
    (?!"(?:BestEffort|Burstable|Guaranteed|[\d.]+(?:m|[kKMGT]i?)?)":) (?:STRING|(?!:\ )[^"])+
    # The difference between the old and the new pod, up to the next cause. Older versions use the syntax of Go.
    | (?:@@\ -\d|core\.PodSpec\{) (?:STRING|(?!\ \*\ )[^"])*
    # A part of a strategic merge patch.
    | \[*map\[(?!string\]) .*\]
    """.replace("STRING", r'"(?:[^"\\]|\\.)*"?'),
    re.VERBOSE,
)


def omit_quotations(message: str) -> str:
    """Return the reasons alone, as in ``spec.template: Invalid value: …: field is immutable``."""
    return _QUOTATION.sub("…", message)
