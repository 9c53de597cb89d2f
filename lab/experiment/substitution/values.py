"""The groups of measured values that a stand-in of the lab can decide.

A value is ``OWNER.NAME``: the name in claims, after ``container``, ``pod``, ``step`` or, for the rest, ``stage``.
``OWNER.len(NAME)`` stands for how many and which pods a list has, as opposed to their order, and ``OWNER.*`` for all.
:mod:`lab.claims.stand_ins.sources` gives any other value of a claim in these terms.
"""

from lab.rules.cgroups import UNITS


def name_values(owner: str, *names: str) -> frozenset[str]:
    return frozenset(f"{owner}.{name}" for name in names)


RESTARTS = name_values("pod", "restarts", "events") | name_values("container", "restarts")
EXIT = name_values("container", "ended", "reason", "exit_code", "run_s", "previous_log") | {"pod.events"}
SHUTDOWN = name_values("pod", "shutdown_s")
PHASE = name_values("pod", "phase", "reason", "message", "events")
READINESS = name_values("pod", "ready", "events") | {"container.ready", "step.became_ready"}
STARTED = name_values("container", "started")
LOGS = name_values("container", "log", "log_tail", "previous_log")
PRINTED = name_values("step", "values")
COMMAND = PRINTED | name_values("step", "exit_code", "output", "error_output")
"""The result of an ``exec`` step."""
CPU_SAMPLES = name_values("container", "cores")
CPU_COUNTERS = name_values("container", "cpu_stat")
USAGE = CPU_SAMPLES | CPU_COUNTERS | {"pod.peak_mib"} | name_values("container", "peak_mib", "throttled_periods")
AVAILABLE_MEMORY = name_values("step", "available_mib")
OOM_KILLS = name_values("step", "killed", "killed_containers") | {"container.oom_kills", "stage.oom_kills"}
ORDERS = name_values("stage", "orders", "rankings")
EVICTIONS = name_values("step", "evicted", "ranked") | ORDERS
SHORTAGE = name_values("step", "shortage")
"""How a pod takes part in a shortage of memory on the node, and so in the fate of every other pod."""
VICTIMS = name_values("step", "len(evicted)", "len(ranked)", "len(killed)", "len(killed_containers)")
SURVIVAL = PHASE | READINESS | name_values("container", "ended", "reason")
EXISTENCE = name_values("step", "pods")
"""Whether a pod is listed after a step."""
RUNNING = PHASE | READINESS | STARTED
SCHEDULING = RUNNING | name_values("step", "preempted", "rejected")
NODE_ROOM = name_values("pod", "node_room")
"""Whether a pod takes room on the node. A pod that lacks this room inherits the doubt."""
QUOTA_ROOM = name_values("pod", "quota_room")
ROOM = NODE_ROOM | QUOTA_ROOM
QUOTA = name_values("pod", "answer")
"""The API server's answer in the stages ``quota`` and ``dry-run``."""
ANSWER = name_values("step", "answer", "message")
_SCORES = ("oom_score_adj", "oom_score_adj_all", "oom_score")
_CGROUP_FILES = [file.replace(".", "_") for file in UNITS]
CONTAINER_SETTINGS = name_values("pod", "container", *_SCORES) | name_values("container", *_SCORES, *_CGROUP_FILES)
FROM_RESOURCES = name_values("pod", "status_class", "cgroup_class", "qos", "slice", "pod", "cores") | {"stage.ratio"}
ADDRESS = name_values("pod", "address")
WRITE = name_values("container", "write")
OUTCOME = RESTARTS | EXIT | RUNNING | LOGS
"""What depends on whether a program works."""
OF_POD = SCHEDULING | COMMAND | OOM_KILLS | EVICTIONS | EXISTENCE | FROM_RESOURCES | {"pod.*", "container.*"}
"""All that depends on a pod."""
