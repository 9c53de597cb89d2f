"""Shared records, and errors with their exit codes. Names include their unit (``timeout_s``, ``memory_mib``)."""

import enum
import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from lab.core.blame import Blame
from lab.core.reads import Read

JSON = dict[str, Any]
Raw = Mapping[str, str]
"""The raw output of an attempt, by file name."""

EXIT_OK = 0
EXIT_FALSIFIED = 1
EXIT_USAGE = 2
EXIT_UNKNOWN = 3
EXIT_RESULTS = 4
EXIT_NODE = 5
EXIT_LEFT_BEHIND = 6
EXIT_BUG = 70
"""A bug in the lab (EX_SOFTWARE in sysexits(3))."""
EXIT_INTERRUPTED = 130
_EXIT_PRECEDENCE = (
    EXIT_INTERRUPTED,
    EXIT_LEFT_BEHIND,
    EXIT_BUG,
    EXIT_NODE,
    EXIT_RESULTS,
    EXIT_USAGE,
    EXIT_FALSIFIED,
    EXIT_UNKNOWN,
    EXIT_OK,
)


def combine_exit_codes(codes: Iterable[int]) -> int:
    """Return the most severe exit code, or 0 if there are none."""
    return min(codes, key=_EXIT_PRECEDENCE.index, default=EXIT_OK)


def get_exit_code(verdict: str) -> int:
    return {"FALSIFIED": EXIT_FALSIFIED, "UNKNOWN": EXIT_UNKNOWN}.get(verdict, EXIT_OK)


_secrets: set[str] = set()


def register_secret(value: str) -> None:
    """Register a token or key to be masked in messages, logs and stored output."""
    _secrets.add(value)


def mask_secrets(text: str) -> str:
    """Replace every registered secret with ``***``."""
    for value in _secrets:
        text = text.replace(value, "***")
    return text


class LabError(Exception):
    """Base class of expected errors, which are reported as a message and an exit code."""

    exit_code = EXIT_NODE
    is_reported = False
    """Whether the message was already printed, because a long cleanup followed."""


class UsageError(LabError):
    """An invalid flag, file or name. The message explains how to fix it."""

    exit_code = EXIT_USAGE


class ResultsError(LabError):
    """Stored results are corrupt or cannot be combined."""

    exit_code = EXIT_RESULTS


class NodeError(LabError):
    """The provider, the connection or the installation failed."""


class ProviderRefusal(NodeError):
    """The provider refused a node for a reason that applies to every cell, so the run starts no further cell."""


class NodeFault(NodeError):
    """A node does not meet an assumption of the lab. This ends its cell, and usually discards the current stage."""


class DiskFull(NodeFault):
    """A disk of this machine ran full. That would fail every cell, so the run starts no further one."""


class ComponentExit(NodeFault):
    """A component, such as the kubelet or the API server, no longer runs."""


class ComponentCrash(ComponentExit):
    """A component exited with a Go panic or fatal error that names no fault of the node. ``dump`` is its start."""

    def __init__(self, message: str, component: str, dump: str) -> None:
        super().__init__(message)
        self.component = component
        self.dump = dump


class ComponentRefusal(ComponentExit):
    """A component exited with an ``error`` of its own that names no fault of the node, as for an invalid setting."""

    def __init__(self, message: str, component: str, error: str) -> None:
        super().__init__(message)
        self.component = component
        self.error = error


class TransportError(NodeFault):
    """The connection to a node failed. The command may or may not have run."""


class LoginRefused(TransportError):
    """The SSH server answered, and accepted none of the keys."""


class ConnectionLost(TransportError):
    """The lab has given up reconnecting. ``outcome`` is a clause such as "had not returned after 5 minutes"."""

    def __init__(self, outcome: str, advice: str = "", *, phase: str = "") -> None:
        when = f" during {phase}" if phase else ""
        message = f"the connection to the node was lost{when}, and {outcome}"
        super().__init__(f"{message}. {advice}" if advice else message)
        self.outcome = outcome
        self.advice = advice


class CommandError(NodeError):
    """A command exited with an unexpected status."""


class WaitTimeout(NodeError):
    """A wait timed out. The message includes the last observed state."""


class CleanupError(LabError):
    """Cleanup could not delete all resources. The message lists their IDs."""

    exit_code = EXIT_LEFT_BEHIND


class Interrupted(BaseException):
    """A signal stopped the run. Like KeyboardInterrupt, it is not caught by ``except Exception``."""

    exit_code = EXIT_INTERRUPTED


class ParseError(LabError):
    """Output from a node has an unexpected format. The message quotes it."""

    exit_code = EXIT_UNKNOWN

    def __init__(self, problem: str, text: str) -> None:
        excerpt = text if len(text) <= 200 else text[:200] + "…"
        super().__init__(f"{problem}: {excerpt!r}")


class Missing(LabError):
    """A value that a claim needs was not measured; the verdict is UNKNOWN, never a pass."""

    exit_code = EXIT_UNKNOWN


GATED_COMPONENTS = ("apiserver", "kubelet", "scheduler", "controller-manager")
PRIMARY_COMPONENTS = ("apiserver", "kubelet")
"""The components whose version and feature gates every attempt records."""
VERSION_PATTERN = re.compile(
    r"^v1\.(0|[1-9][0-9]*)\.(0|[1-9][0-9]*)"
    r"(?:-(?:alpha|beta|rc)\.[0-9.]+|-rc[1-9][0-9]*(?=\+k3s))?"
    r"(?:\+k3s[1-9][0-9]*|\+[0-9a-f]{8})?$"
)
"""The versions that a cell may have. Group 1 is the minor version."""
GATE_PATTERN = re.compile(rf"^([A-Za-z][A-Za-z0-9]*)=(true|false)(?:@({'|'.join(GATED_COMPONENTS)}))?$")


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class Gate:
    """A feature gate set by the user. If ``component`` is None, it applies to every component that knows it."""

    name: str
    enabled: bool
    component: str | None = None

    @classmethod
    def parse(cls, text: str) -> Gate:
        """Parse ``NAME=true|false[@COMPONENT]``, or raise UsageError."""
        match = GATE_PATTERN.fullmatch(text)
        if match is None:
            raise UsageError(
                f"{text!r} is not NAME=true or NAME=false, optionally with @apiserver, @kubelet, @scheduler or "
                "@controller-manager (example: PodLevelResourcesFixKubeletQOSClass=false)"
            )
        return cls(name=match[1], enabled=match[2] == "true", component=match[3])

    def __str__(self) -> str:
        suffix = f"@{self.component}" if self.component else ""
        value = "true" if self.enabled else "false"
        return f"{self.name}={value}{suffix}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Cell:
    """One configuration under test: a distribution, a version and feature gates.

    To add a dimension, such as the container runtime, extend ``changes``, ``flags``, ``as_json`` and ``from_json``.
    """

    distro: str
    version: str
    gates: tuple[Gate, ...] = ()
    """Sorted and unique: the last of a repeated gate wins, and a gate for one component follows the general one."""

    def __post_init__(self) -> None:
        unique = {(gate.name, gate.component or ""): gate for gate in self.gates}
        object.__setattr__(self, "gates", tuple(unique[key] for key in sorted(unique)))

    @property
    def minor(self) -> int:
        """The minor version: 36 for ``v1.36.3``."""
        match = VERSION_PATTERN.fullmatch(self.version)
        if match is None:
            raise UsageError(f"version {self.version!r} is not of the form v1.36.3")
        return int(match[1])

    @property
    def is_custom_build(self) -> bool:
        """Whether its binaries come from a folder. Their hash then follows the ``+``."""
        return re.search(r"\+[0-9a-f]{8}$", self.version) is not None

    @property
    def name(self) -> str:
        """Folder name: ``upstream-v1.37.2+PodLevelResourcesFixKubeletQOSClass=false``."""
        return "+".join([f"{self.distro}-{self.version}", *self.changes])

    @property
    def label(self) -> str:
        """Short text for a table row: ``v1.37.2 PodLevelResourcesFixKubeletQOSClass=false``."""
        return " ".join([self.version, *self.changes])

    @property
    def changes(self) -> tuple[str, ...]:
        """The differences from the default configuration, sorted."""
        return tuple(sorted(map(str, self.gates)))

    @property
    def leg(self) -> str:
        """The value of ``--gate-leg`` that selects this cell, if it has changes."""
        return f"{self.version}:{','.join(self.changes)}"

    def select_gates(self, component: str) -> dict[str, bool]:
        return {gate.name: gate.enabled for gate in self.gates if gate.component in (None, component)}

    def with_change(self, change: str) -> Cell:
        """Return a copy with another version, or with a feature gate such as ``NAME=false``."""
        if "=" in change:
            gate = Gate.parse(change)
            if gate.component:
                return replace(self, gates=(*self.gates, gate))
            others = [other for other in self.gates if other.name != gate.name]
            return replace(self, gates=(*others, gate))
        return replace(self, version=change)

    def as_json(self) -> JSON:
        gates = sorted(str(gate) for gate in self.gates)
        return {"distro": self.distro, "version": self.version, "gates": gates}

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Cell:
        gates = tuple(Gate.parse(text) for text in data["gates"])
        return cls(distro=data["distro"], version=data["version"], gates=gates)


class Verdict(enum.StrEnum):
    """The result of judging a claim. MISSED means that the prediction was wrong but the claim is not falsified."""

    HELD = "HELD"
    MISSED = "MISSED"
    FALSIFIED = "FALSIFIED"
    UNKNOWN = "UNKNOWN"


class Extended(dict[str, Any]):
    """A record in a view with ``extras`` that claims can read by name, but that are not listed, counted or compared.

    This adds names without changing the meaning of claims that iterate over the record.
    """

    def __init__(self, values: Mapping[str, Any], extras: Mapping[str, Any]) -> None:
        super().__init__(values)
        self.extras = extras

    def __missing__(self, key: str) -> Any:
        return self.extras[key]


@dataclass(frozen=True, slots=True)
class AbsentPod:
    """A pod that a claim is about, although it did not run. ``reason`` quotes the cluster, and can be long."""

    name: str
    fact: str
    """A clause such as ``did not run in step shortage``."""
    reason: str
    is_unstarted: bool = False
    """Whether it has never started, as opposed to one that has ended before."""

    def describe(self, *, with_reason: bool = True) -> str:
        """Return, for example, ``pod db did not run in step shortage: it was Pending``."""
        text = f"pod {self.name} {self.fact}"
        return f"{text}: {self.reason}" if with_reason else text


class DoubtKind(enum.Enum):
    """The check of :mod:`lab.claims.checks` that raised a doubt, in the order in which the checks run."""

    LATER_CLAIM = enum.auto()
    UNKNOWN_CHOICE = enum.auto()
    IMPOSSIBLE_TEXT = enum.auto()
    ABSENT_POD = enum.auto()
    DISTURBANCE = enum.auto()
    STAND_IN = enum.auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Doubt:
    """A reason not to trust a verdict. If it ``withholds`` the verdict, that is UNKNOWN; otherwise it is a warning."""

    kind: DoubtKind
    cause: str
    remedy: str = ""
    withholds: bool = True
    pod: AbsentPod | None = None
    decided: tuple[Read, ...] = field(default=(), compare=False)


def describe_doubts(doubts: Iterable[Doubt]) -> str:
    """Return ``cause: remedy`` for each doubt, separated by semicolons."""
    clauses = (f"{doubt.cause}: {doubt.remedy}" if doubt.remedy else doubt.cause for doubt in doubts)
    return "; ".join(dict.fromkeys(clauses))


@dataclass(frozen=True, slots=True, kw_only=True)
class Judgement:
    """One claim judged against one attempt. A ``warning`` is also the start of the ``reason``."""

    claim: str
    verdict: Verdict
    reason: str
    claim_digest: str
    falsify_digest: str = field(default="", compare=False)
    warning: str = ""
    doubts: tuple[Doubt, ...] = ()
    reads: tuple[Read, ...] = field(default=(), compare=False)
    """The measured values on which the verdict rests."""
    measured: str = field(default="", compare=False)
    """Those values as the end of a sentence, such as ``; found pods.web.phase='Running'``."""
    blame: Blame | None = field(default=None, compare=False)
    """Who can have made the verdict UNKNOWN. If a value is missing, :mod:`lab.results.blame` fills that in."""
    in_hindsight: Judgement | None = field(default=None, compare=False)
    """If the verdict is UNKNOWN because the claim was written after the attempt, the judgement apart from that."""

    @property
    def is_later(self) -> bool:
        """Whether the claim was written in this form after the attempt."""
        return any(doubt.kind is DoubtKind.LATER_CLAIM for doubt in self.doubts)

    @property
    def counts(self) -> bool:
        """Whether the verdict counts beside those of other attempts. An UNKNOWN must be one that the pods can cause."""
        return self.blame is None or self.blame.counts

    @property
    def withheld_by(self) -> Doubt | None:
        """The doubt that made the verdict UNKNOWN. None also if the claim's expressions gave no answer."""
        return next((doubt for doubt in self.doubts if doubt.withholds), None)

    @property
    def absent_pods(self) -> tuple[AbsentPod, ...]:
        """The pods that the claim is about, although they did not run."""
        return tuple(doubt.pod for doubt in self.doubts if doubt.pod)

    @property
    def stand_in(self) -> str:
        """Which stand-ins make the verdict UNKNOWN, with the remedies. It is also the start of the ``reason``."""
        return describe_doubts(doubt for doubt in self.doubts if doubt.kind is DoubtKind.STAND_IN)

    @property
    def decided(self) -> tuple[Read, ...]:
        return tuple(dict.fromkeys(read for doubt in self.doubts for read in doubt.decided))


@dataclass(frozen=True, slots=True, kw_only=True)
class Environment:
    """The environment of an attempt. Facts that could not be read are omitted.

    Cells are comparable only if ``must_agree`` is equal. ``shown`` is informational, such as the kernel version.
    """

    must_agree: Mapping[str, str] = field(default_factory=dict)
    shown: Mapping[str, str] = field(default_factory=dict)

    @property
    def invalid_reasons(self) -> tuple[str, ...]:
        """The reasons why measurements from this environment are invalid, if any."""
        if "stand-in" in self.shown.get("k3s", ""):
            return ("it ran on a stand-in for k3s",)
        return ()

    def as_json(self) -> JSON:
        return {
            "must_agree": dict(sorted(self.must_agree.items())),
            "shown": dict(sorted(self.shown.items())),
        }

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Environment:
        return cls(must_agree=dict(data["must_agree"]), shown=dict(data["shown"]))


@dataclass(frozen=True, slots=True, kw_only=True)
class Stamp:
    """The inputs of an attempt. ``inputs`` maps an input's name to its sha256 or its JSON value.

    Names: ``stage``, ``collect_version``, ``manifest/<case>``, ``script/<file>``, ``param/<name>``.
    """

    inputs: Mapping[str, Any]

    @property
    def digest(self) -> str:
        """sha256 of the canonical JSON of the inputs."""
        return sha256_json(dict(self.inputs))

    def difference(self, other: Stamp) -> list[str]:
        names = set(self.inputs) | set(other.inputs)
        return sorted(name for name in names if not _is_same_input(name, self.inputs, other.inputs))


def _is_same_input(name: str, first: Mapping[str, Any], second: Mapping[str, Any]) -> bool:
    """As in the digest, 1, 1.0 and true differ. Most inputs are equal hashes, which need no serialization."""
    if name not in first or name not in second:
        return False
    return repr(first[name]) == repr(second[name]) or canonical_json(first[name]) == canonical_json(second[name])


def canonical_json(value: Any) -> str:
    """Serialize deterministically: sorted keys, no spaces, no NaN."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def sha256_json(value: Any) -> str:
    return sha256_text(canonical_json(value))


def sha256_text(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
