"""The kernel's report about an OOM kill in a cgroup."""


def format_kill(pod, container, *, limit_mib=64, is_pod_limit=False, is_group_kill=True, time_s=1800000000.0):
    """Return the lines about the current instance of a container in a listed pod."""
    pod_cgroup = f"/kubepods.slice/kubepods-pod{pod.uid.replace('-', '_')}.slice"
    cgroup = f"{pod_cgroup}/cri-containerd-{pod.status.containers[container].id}.scope"
    limited = pod_cgroup if is_pod_limit else cgroup
    lines = [
        f"memory: usage {limit_mib * 1024 - 4}kB, limit {limit_mib * 1024}kB, failcnt 22",
        "swap: usage 0kB, limit 9007199254740988kB, failcnt 0",
        f"oom-kill:constraint=CONSTRAINT_MEMCG,oom_memcg={limited},task_memcg={cgroup},task=dd,pid=9,uid=0",
    ]
    if is_group_kill:
        lines.append(f"Tasks in {cgroup} are going to be killed due to memory.oom.group set")
    return "".join(f"{time_s:.6f} node kernel: {line}\n" for line in lines)
