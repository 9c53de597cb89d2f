"""The kubelet's own words in messages, where no field says the same.

Sources: ``pkg/kubelet/prober/prober.go`` and ``pkg/kubelet/kuberuntime/kuberuntime_manager.go``. The lab decides from
these words, so it never masks them: they are the same with any Secret, and tell nothing about one.
"""

import re

from lab.rules.statuses import KILLED_AT_START, TIMEOUTS

COMBINED = "(combined from similar events): "
PROBE_FAILURE = re.compile(r"(Liveness|Readiness|Startup) probe (failed|errored)")
PROBE_KILL = re.compile(r" failed (liveness|startup) probe")
CLIENT_ERROR = re.compile(r"HTTP probe failed with statuscode: (?!408|429)4\d\d")
"""The server has answered, and not that it is slow or overloaded."""
WRONG_PROTOCOL = re.compile(r"server gave HTTP response to HTTPS client|malformed HTTP |not look like a TLS handshake")
"""The server has answered, but not in the protocol of the probe. These are the words of Go's client."""
CONNECTION_REFUSED = "connection refused"
"""Nothing listens on the port of the probe. These are the words of Go's client."""
MISSING_EXECUTABLE = re.compile(r"executable file not found|\b(ba)?sh: .*: (command )?not found")
"""The words of the runtime, and those of a shell."""
CONTAINER_ENDED = re.compile(
    r"CONTAINER_EXITED|cannot exec in a (stopped|deleted)|no running task found|code = NotFound"
)
"""The kubelet may probe a container once more after it has exited, which says nothing about the probe."""
RESIZE_ERROR = re.compile(r'"generation":(\d+),"error":"')
REJECTED = "Pod was rejected"
"""The start of the status message of a pod that the kubelet does not admit, or no longer admits after a restart."""
LOW_ON_RESOURCE = re.compile(r"The node was low on resource: ([\w-]+)")
"""The start of the status message of a pod that the kubelet evicted under node pressure."""
RUNTIME_FAULTS = (*TIMEOUTS, "code = Unavailable", "failed to setup network")
"""These describe the lab's node rather than the pod, and must not decide a claim."""
MISSING_SYSCTL = re.compile(r"open sysctl (\S+) file: .*no such file")
STRICT_ERRORS = ('unknown field "', 'duplicate field "')
"""The API server's warnings that are errors under kubectl's strict validation (``sigs.k8s.io/json``)."""
QUOTA_REFUSAL = re.compile(r"(?:exceeded|failed) quota: (?P<quota>[^\s,:]+)[,:] ")
"""The API server's reason if a pod exceeds a quota, or lacks a request or limit that the quota counts."""
_FIGURES = r"(?:,?[\w./-]+=[\d.]+[a-zA-Z]*)+"
QUOTA_FIGURES = re.compile(
    rf"exceeded quota: (?P<quota>\S+), requested: (?P<requested>{_FIGURES}), used: (?P<used>{_FIGURES}), "
    rf"limited: (?P<limited>{_FIGURES})"
)
"""Each list has the resources that the request would exceed, such as ``pods=1,requests.cpu=500m``."""
QUOTA_NOT_READY = "status unknown for quota: "
POD_SECURITY_REFUSAL = "violates PodSecurity "
POLICY_REFUSAL = "ValidatingAdmissionPolicy '"
"""The API server's reason has no field that names the admission plugin."""

_PATTERNS = [pattern.pattern for pattern in (PROBE_FAILURE, PROBE_KILL, CLIENT_ERROR, CONTAINER_ENDED, RESIZE_ERROR)]
_SYSCTL_WORDS = ("open sysctl ", " file: ", "no such file")
_QUOTA_WORDS = ("exceeded quota: ", "failed quota: ", QUOTA_NOT_READY)
_TEXTS = [
    re.escape(text) for text in (*_SYSCTL_WORDS, "rpc error: ", COMBINED, REJECTED, KILLED_AT_START, *RUNTIME_FAULTS)
]
FIXED_WORDS = re.compile("|".join([*_PATTERNS, *_TEXTS, *_QUOTA_WORDS]))
