"""Build the arguments of `lab run`, for the commands that the lab advises and for those that it starts."""

from collections.abc import Mapping


def list_arguments(options: Mapping[str, object]) -> list[str]:
    """Return the arguments that set options, in their order.

    >>> list_arguments({"folder": "swap", "stages": ("class", "cpu"), "gate": ["A=true", "B=false"], "quick": False})
    ['swap', '--stages', 'class,cpu', '--gate', 'A=true', '--gate', 'B=false']
    """
    arguments = []
    for name, value in options.items():
        flag = "--json" if name == "as_json" else f"--{name.replace('_', '-')}"
        if value is None or value is False or value == ():
            continue
        if name == "folder":
            arguments.append(str(value))
        elif value is True:
            arguments.append(flag)
        elif isinstance(value, tuple):
            arguments += [flag, ",".join(value)]
        else:
            items = value if isinstance(value, list) else [value]
            for item in items:
                arguments += [flag, str(item)]
    return arguments
