"""Describe what a step does and waits for, so that a reader can write it again.

The body of a patch and the command of an ``exec`` can hold credentials, so only their targets and fields are named.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress

import yaml

from lab.core.formatting import format_amount
from lab.core.model import JSON
from lab.experiment.schema import ACTIONS, to_tuple
from lab.manifest.documents import load_documents
from lab.manifest.workloads import get_mapping
from lab.stages.common.values.settings import format_settings

DEFAULT_CONDITION = "settled"


def describe_action(step: JSON) -> str:
    """Return the action of a step as cases.toml has it.

    >>> describe_action({"apply": ["web", "db"]}), describe_action({"press": {"available": "1Gi", "once": True}})
    ('apply web, db', 'press: available = "1Gi", once = true')
    """
    action = next(action for action in ACTIONS if action in step)
    value = step[action]
    match action:
        case "apply" | "delete" | "restart":
            return f"{action} {', '.join(to_tuple(value))}"
        case "release" | "wait":
            return action
        case "exec":
            return f"exec {_name_place(value)}"
        case "patch":
            return _describe_patch(value)
    return f"{action}: {', '.join(format_settings(value))}"


def describe_conditions(step: JSON) -> str:
    """Return what a step waits for.

    >>> describe_conditions({"delete": "web", "after": "pod web Ready", "deadline_s": 300})
    'before the action: pod web Ready; after it: gone by default, and settled (at most 300 s)'
    """
    text = str(step.get("wait") or step.get("until", DEFAULT_CONDITION))
    if "delete" in step:
        text = f"gone by default, and {text}" if step.get("until_gone", True) else f"{text}, but not until gone"
    if after := step.get("after"):
        text = f"before the action: {after}; after it: {text}"
    return f"{text} (at most {format_amount(step['deadline_s'], 's')})" if "deadline_s" in step else text


def _name_place(command: JSON) -> str:
    if not command.get("pod"):
        return "on the node"
    return "in " + "/".join(filter(None, (command["pod"], command.get("container"))))


def _describe_patch(patch: JSON) -> str:
    target = patch.get("object") or f"pod/{patch.get('pod')}"
    options = [patch.get("subresource"), f"{patch['type']} patch" if "type" in patch else None]
    remark = ", ".join(filter(None, options))
    fields = ", ".join(dict.fromkeys(_list_patched(patch.get("body"))))
    return f"patch {target}{f' ({remark})' if remark else ''}: {fields or 'no field'}"


def _list_patched(body: object) -> Iterator[str]:
    """Yield the paths that a patch changes, such as ``spec.containers.image``, or ``remove /spec/tolerations``."""
    if isinstance(body, str):
        with suppress(yaml.YAMLError):
            body = next(iter(load_documents(body)), None)
    if isinstance(body, list):
        operations = [operation for operation in body if isinstance(operation, Mapping)]
        yield from (f"{operation.get('op')} {operation.get('path')}" for operation in operations)
    else:
        yield from filter(None, map(".".join, _list_paths(get_mapping({"body": body}, "body"), ())))


def _list_paths(value: object, path: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
    if isinstance(value, Mapping) and value:
        for key, child in value.items():
            yield from _list_paths(child, (*path, str(key)))
    elif isinstance(value, list) and value:
        for item in value:
            yield from _list_paths(item, path)
    else:
        yield path
