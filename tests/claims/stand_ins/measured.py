"""Ask for the doubts about a claim after a run that went as planned, apart from some fields of the states."""

import json
from dataclasses import replace

from lab.claims.language import Claim
from lab.claims.stand_ins.planned import plan_stand_ins
from lab.claims.stand_ins.stored import find_stand_in_doubts
from lab.claims.walk import Walk
from lab.core.model import Judgement, Verdict, describe_doubts
from lab.stages import by_name
from tests.helpers.replicated_workloads import load

STAGE = by_name["steps"]
REAL = "[node]\nreal_images = true\n"
OWN_CLUSTER = "only your own cluster can tell"
KEPT_CLUSTER = "lab try manifests/ --keep"


def build_object(kind, name, namespace=None, **fields):
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}


def to_stateful_set(deployment, **fields):
    return deployment | {"kind": "StatefulSet", "spec": deployment["spec"] | fields}


def format_exec(pod, command):
    return f'exec = {{ pod = "{pod}", command = {json.dumps(command)} }}'


def format_steps(*actions):
    """Name the steps a, b, c and d."""
    steps = [f'{{ name = "{name}", {action} }}' for name, action in zip("abcd", actions, strict=False)]
    return f"steps = [{', '.join(steps)}]\n"


def explain(folder, expression, objects, cases, *, pod_fields=(), **state_fields):
    """Return why the claim is UNKNOWN, or an empty string. The fields apply to every pod and step."""
    planned = plan_stand_ins(STAGE, load(folder, objects, cases), has_article_threshold=False)
    states = {}
    for step, state in planned.read_states().items():
        pods = {name: replace(pod, phase="Running", **dict(pod_fields)) for name, pod in state.pods.items()}
        states[step] = replace(state, pods=pods, **state_fields)
    claim = Claim(id="c", stage="steps", title="T", when="True", predict=expression, falsify="False", line=1)
    reads = Walk(claim, STAGE.record.describe({})).reads
    # An evaluation does not record what it has looked for in a text.
    evaluated = [replace(read, item=None) if read.name == "message" else read for read in reads]
    held = Judgement(claim="c", claim_digest="", verdict=Verdict.HELD, reason="", reads=tuple(evaluated))
    stand_ins = replace(planned, read_states=lambda: states)
    return describe_doubts(find_stand_in_doubts(held, claim, reads, stand_ins, ["steps"]))
