"""Name a measured value that a claim reads, and its step, pod and container."""

from dataclasses import dataclass, replace

Keys = tuple[str | int | slice | None, ...]
"""The way to a value in a stage's view, such as ``("pods", "web", "phase")``. None stands for any key."""
PODS = "pods"
"""The name of the value that says which pods exist."""
_COLLECTIONS = ("steps", "runs", "neighbours", PODS, "containers")
SAMPLES = "samples"
_CGROUPS = ("pod", "container")


@dataclass(frozen=True, slots=True, kw_only=True)
class Read:
    """The value ``name`` of an ``owner``, which is the ``stage``, a ``step``, a ``pod`` or a ``container``.

    ``step``, ``pod`` and ``container`` are None if they may be any.
    """

    owner: str = "stage"
    name: str = ""
    step: str | None = None
    pod: str | None = None
    container: str | None = None
    item: str | None = None
    """The text that the claim looks for in this list or message, or what it reads of this cgroup, node or samples."""
    is_counted: bool = False
    """Whether the claim asks how many or which pods this list has, and not only for their order."""
    length: int = 0
    """The length of the list with which the claim compares it, if any."""

    @classmethod
    def locate(cls, keys: Keys, item: str | None = None) -> Read:
        """Return the value to which the keys lead. A field of a pod's status is named by its whole path.

        >>> read = Read.locate(("steps", "start", "pods", "web", "status", "conditions", 0, "type"))
        >>> read.step, read.pod, read.value
        ('start', 'web', 'pod.status.conditions.type')
        """
        read = cls(item=item)
        rest = list(keys)
        while len(rest) > 2 and rest[0] in _COLLECTIONS:
            collection, key, *rest = rest
            read = read._enter(collection, None if key is None else str(key))
        name, *fields = [key for key in rest if isinstance(key, str)] or [""]
        if name == "status":
            return replace(read, name=".".join([name, *fields]))
        if name == PODS and fields:
            return replace(read, name=name, pod=fields[0])
        if name in (*_CGROUPS, "node", SAMPLES) and fields:
            return replace(read, name=name, item=fields[0])
        return replace(read, name=name)

    def _enter(self, collection: object, key: str | None) -> Read:
        if collection == "steps":
            return replace(self, owner="step", step=key)
        if collection == PODS:
            return replace(self, owner="pod", pod=key)
        if collection == "containers":
            return replace(self, owner="container", container=key)
        return self

    @property
    def value(self) -> str:
        """The name under which stand-ins declare it, such as ``pod.restarts``."""
        return f"{self.owner}.len({self.name})" if self.is_counted else f"{self.owner}.{self.name}"

    @property
    def declared_as(self) -> set[str]:
        """The names of all declarations that cover it. One about a whole list also covers its length."""
        return {self.value, f"{self.owner}.{self.name}", f"{self.owner}.*"}

    @property
    def is_of_pod(self) -> bool:
        return self.owner in ("pod", "container")

    def may_be_of(self, pod: str) -> bool:
        return self.pod in (None, pod)
