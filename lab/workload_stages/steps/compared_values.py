"""The values that `lab diff` compares across all attempts of the steps stage."""

from collections.abc import Iterator
from dataclasses import replace

from lab.core.texts import printable
from lab.stages.common.values.declarations import NONE, PRINTED_NUMBER, Value
from lab.workload_stages.pod_history.container_logs import is_named_number
from lab.workload_stages.steps.observation import StepResults
from lab.workload_stages.steps.values import RECORD

PRINTED_FIELDS = ("values", "log", "previous_log")


def iter_compared(results: StepResults, with_unfinished: bool) -> Iterator[Value]:
    """Yield the declared values, and move the numbers that a command has printed out of its output.

    The output ``dirty_kib=72`` differs in every attempt. As a number, it can be compared by its range.
    A step that a lost connection or a busy machine has left unfinished says nothing about Kubernetes.
    """
    for value in RECORD.list_values(results):
        step = results.steps[value.step]
        if step.problem and not with_unfinished:
            continue
        command = step.command
        if value.name in PRINTED_FIELDS and isinstance(value.value, int | float):
            yield replace(value, rule=PRINTED_NUMBER)
        elif value.name == "output" and value.value is not None and command:
            lines = [line for line in command.output.split("\n") if not is_named_number(line)]
            yield replace(value, value=printable("\n".join(lines)) or NONE)
        else:
            yield value
