"""Declare the measured values of a stage.

A :class:`Record` lists the values of one kind of object, such as a pod. The view that claims read, the names that
`lab plan` accepts, and the rows of tables, `lab export` and `lab diff` with their links all derive from it.

For example, a stage has parsed its raw output into these pods. The cgroup of ``db`` could not be read:

>>> pods = {"web": {"peak": 180, "line": 12}, "db": {"peak": None, "line": None}}

A :class:`Field` declares one value: its name in claims, how to read it from a pod, and the raw line that it came from.
A :class:`Collection` repeats the pod's record for every pod, and ``locate_pod`` puts the pod's name into its rows:

>>> peak = Field("peak_mib", lambda pod: pod["peak"], lambda pod: f"cgroups.jsonl:{pod['line']}", unit="MiB")
>>> pod_record = Record([peak], locate=locate_pod)
>>> record = Record([Collection("pods", pod_record, lambda pods: pods, kind="pod")])

Claims read the *view*, as in ``pods['web'].peak_mib < 200``:

>>> record.build_view(pods)
{'pods': {'web': {'peak_mib': 180}, 'db': {'peak_mib': None}}}

Tables, `lab export` and `lab diff` get one row for each value. A missing value stays None and has no source:

>>> [(row.pod, row.quantity, row.value, row.unit, row.source) for row in record.list_values(pods)]
[('web', 'peak_mib', 180, 'MiB', 'cgroups.jsonl:12'), ('db', 'peak_mib', None, 'MiB', '')]

Before anything is measured, `lab plan` checks the names in a claim against the *shape*:

>>> record.describe({"pod": ["web", "db"]})
{'pods': Each(item={'peak_mib': None}, kind='pod', names=['web', 'db'])}
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any, Generic, TypeAlias, TypeVar

from lab.core.model import Extended
from lab.core.partial_text import UnknownPart
from lab.core.texts import printable
from lab.observe.inside import Sourced
from lab.observe.raw_lines import RawLine

T = TypeVar("T")
Scalar: TypeAlias = float | int | str | None
Shape: TypeAlias = "Mapping[str, Shape] | Each | Choices | PodNames | None"
"""A record, a collection, a list of fixed words or of pods, or a value whose content is not checked."""
Keys: TypeAlias = Mapping[str, Sequence[str]]
"""The names that an experiment gives to each kind of thing, such as its pods."""
NONE = "none"
"""The exported text of what is known to be empty. An empty cell is a missing value."""


@dataclass(frozen=True, slots=True)
class Each:
    """A mapping whose keys are ``names`` of some ``kind``, or a list if that is empty. None allows any key."""

    item: Shape
    kind: str = ""
    names: Sequence[str] | None = None


@dataclass(frozen=True, slots=True)
class Choices:
    """A list whose items are among the ``names`` of some ``kind``. A claim may compare them with no other text."""

    kind: str
    names: Sequence[str]


@dataclass(frozen=True, slots=True)
class PodNames:
    """The names of pods in lists that are nested to this ``depth``. A claim may compare them with no other text."""

    depth: int = 1
    has_containers: bool = False
    """Whether a name continues with that of a container, as in ``web/proxy``. Any text may be compared with those."""


class RecordShape(dict[str, "Shape"]):
    """The shape of a record. ``extras`` are the names that a claim does not get when it uses the whole record."""

    def __init__(self) -> None:
        super().__init__()
        self.extras: set[str] = set()


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """How `lab diff` compares a value. Samples vary between runs; a difference up to ``noise`` is never a change.

    A cumulative counter grows with the time that a run took, so only whether it is zero counts. A setting, such as
    ``cpu.weight``, is computed from the pod's spec, so it does not depend on the order of events. A response says
    whether the API server has accepted a request. An aggregate is one value that rests on all repetitions.
    """

    is_compared: bool = True
    is_sampled: bool = False
    noise: float = 0.0
    is_cumulative: bool = False
    is_setting: bool = False
    is_response: bool = False
    is_aggregate: bool = False


SECONDS = "_s"
"""The end of the name by which claims read a time. A value in a container's log declares its unit in no other way."""
EXACT = Rule()
SETTING = Rule(is_setting=True)
RESPONSE = Rule(is_setting=True, is_response=True)
SAMPLED = Rule(is_sampled=True)
NOT_COMPARED = Rule(is_compared=False)
"""For what differs between any two runs, is not measured, or only summarises values that are compared."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Value:
    """A measured value, or None if missing. ``pod`` is empty for the node; ``source`` is its raw line.

    ``name``, ``rule`` and ``table_order`` are those of its :class:`Field`. The parts of ``quantity`` are the ``step``,
    the ``owner``, such as a container, and the ``label``, which ends with the ``key`` of a value in a mapping.
    ``subject`` is the same in every step and container: for ``start: container app cpu.weight``, it is
    ``cpu.weight (container)``. ``is_withheld`` means that it is missing because a starved node may have decided it.
    """

    pod: str
    quantity: str
    value: Scalar
    unit: str = ""
    repetition: int = 1
    source: RawLine = ""
    name: str = ""
    rule: Rule = EXACT
    table_order: int = 0
    step: str = ""
    owner: str = ""
    label: str = ""
    key: str = ""
    subject: str = ""
    is_withheld: bool = False

    @property
    def is_time(self) -> bool:
        """Whether it is a time in seconds."""
        return self.unit == "s" or self.key.endswith(SECONDS)

    @property
    def quantity_in_step(self) -> str:
        """The quantity without its step."""
        return _join_words(self.owner, self.label)


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """Where the values of a record belong. Their quantities start with ``step`` and ``title``.

    ``kind`` is that of the innermost :class:`Collection` that has one, such as ``container``.
    """

    pod: str = ""
    repetition: int = 1
    step: str = ""
    title: str = ""
    kind: str = ""


TOP = Place()


class Declaration(ABC, Generic[T]):
    """A line of a record."""

    @abstractmethod
    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add what claims can read."""

    @abstractmethod
    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the rows."""

    @abstractmethod
    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the names that claims may use."""


# Compared by identity, so that a stage is hashable.
@dataclass(frozen=True, eq=False)
class Record(Generic[T]):
    """The values of one kind of object.

    Add new values to ``extras``, which claims read by name. ``listed`` also decides what a claim gets when it counts,
    compares or iterates over the record. ``locate`` returns the place of an object from that of its parent and its key.
    """

    listed: Sequence[Declaration[T]]
    extras: Sequence[Declaration[T]] = ()
    locate: Callable[[Place, Any, T], Place] = lambda place, key, item: place

    def build_view(self, item: T) -> dict[str, Any]:
        """Return what claims can read."""
        listed: dict[str, Any] = {}
        extras: dict[str, Any] = {}
        self.add_to_view(item, listed, extras)
        return Extended(listed, extras) if extras else listed

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add what claims can read to the view of another record."""
        for declaration in self.listed:
            declaration.add_to_view(item, listed, extras)
        for declaration in self.extras:
            declaration.add_to_view(item, extras, extras)

    def list_values(self, item: T, place: Place = TOP, key: Any = "") -> list[Value]:
        """Return a row for every value."""
        place = self.locate(place, key, item)
        values: list[Value] = []
        for declaration in (*self.listed, *self.extras):
            values += declaration.iter_values(item, place)
        return values

    def list_table_values(self, item: T) -> list[Value]:
        """Return the rows that have a ``table_order``, in that order."""
        values = self.select(lambda field: bool(field.table_order)).list_values(item)
        return sorted(values, key=lambda value: value.table_order)

    def select(self, is_wanted: Callable[[Field[Any]], bool], *, with_keyed: bool = False) -> Record[T]:
        """Return the record with only some fields, whose rows are quicker to list.

        ``with_keyed`` keeps those whose names depend on the experiment or the node.
        """

        def reduce(declaration: Any) -> Any:
            return replace(declaration, record=declaration.record.select(is_wanted, with_keyed=with_keyed))

        kept: list[Declaration[T]] = []
        for declaration in (*self.listed, *self.extras):
            if isinstance(declaration, Collection) and declaration.unlisted:
                kept.append(replace(reduce(declaration), unlisted=reduce(declaration.unlisted)))
            elif isinstance(declaration, Include | Nested | Collection):
                kept.append(reduce(declaration))
            elif isinstance(declaration, Field):
                if is_wanted(declaration):
                    kept.append(declaration)
            elif isinstance(declaration, FieldPerKey) and with_keyed:
                kept.append(declaration)
        return Record(kept, locate=self.locate)

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the names that claims may use."""
        shape = RecordShape()
        for declaration in (*self.listed, *self.extras):
            part = declaration.describe(keys)
            shape.update(part)
            if isinstance(part, RecordShape):
                shape.extras |= part.extras
        shape.extras.update(_list_names(self.extras))
        return shape


@dataclass(frozen=True)
class Field(Declaration[T]):
    """A value. Claims read it as ``name``; without a name it is only exported.

    ``read`` returns None if it is missing. A list is exported as one text, and a mapping as a row per key. ``source``
    returns its ``file:line``, unless ``read`` returns :class:`Sourced` values.
    """

    name: str
    read: Callable[[T], Any]
    source: Callable[[T], RawLine] = lambda item: ""
    _: KW_ONLY
    quantity: str | Callable[[T], str] | None = None
    """Its name in reports, after the title of the record; by default ``name``. A function also replaces the title."""
    unit: str = ""
    rule: Rule = EXACT
    convert: Callable[[Any], tuple[Scalar, str]] | None = None
    """Returns the number and the unit for reports, if these differ from what claims read."""
    applies: Callable[[T], bool] = lambda item: True
    """Whether the object has such a value at all. If not, there is no row."""
    table_order: int = 0
    """If positive, the stage's table of pod values shows it, after those with a lower number."""
    shape: Callable[[Keys], Shape] = lambda keys: None
    view: Callable[[T], Any] | None = None
    """Returns what claims read, if they treat a masked or cut value differently than reports do."""
    why_unknown: Callable[[T], UnknownPart | None] = lambda item: None
    """Returns why the value is not the pod's own, as on a starved node. It is then missing, for that reason."""

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the value without its sources."""
        if self.name:
            read = self.view or self.read
            listed[self.name] = self.why_unknown(item) or _strip_sources(read(item))

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the rows. A missing value has no source."""
        if not self.applies(item):
            return
        is_unknown = self.why_unknown(item) is not None
        content = None if is_unknown else self.read(item)
        if content == "":
            content = NONE
        owner, stem = self._name_quantity(item, place)
        general_stem = self.name if callable(self.quantity) and self.name else stem
        for keys, leaf in _iter_leaves((), content):
            label = _join_words(stem, *keys)
            quantity = _join_words(owner, label)
            value = _strip_sources(leaf)
            source: RawLine = ""
            if value is not None:
                source = leaf.source if isinstance(leaf, Sourced) else self.source(item)
            number, unit = (None, self.unit) if is_unknown else self._convert_for_reports(value)
            yield Value(
                pod=place.pod,
                quantity=f"{place.step}: {quantity}" if place.step else quantity,
                value=number,
                unit=unit,
                repetition=place.repetition,
                source=source,
                name=self.name,
                rule=self.rule,
                table_order=self.table_order,
                step=place.step,
                owner=owner,
                label=label,
                key=" ".join(keys),
                subject=_join_words(general_stem, *keys, place.kind and f"({place.kind})"),
                is_withheld=is_unknown,
            )

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return its name."""
        return {self.name: self.shape(keys)} if self.name else {}

    def _convert_for_reports(self, value: Any) -> tuple[Scalar, str]:
        if self.convert:
            return self.convert(value)
        return _to_scalar(value), self.unit

    def _name_quantity(self, item: T, place: Place) -> tuple[str, str]:
        """Return the owner, and the name of the value within it."""
        if callable(self.quantity):
            return "", self.quantity(item)
        return place.title, self.name if self.quantity is None else self.quantity


@dataclass(frozen=True)
class FieldPerKey(Declaration[T]):
    """Values whose names depend on the experiment or the node. ``kind`` selects the names that claims may use."""

    kind: str
    list_names: Callable[[T], Iterable[str]]
    declare: Callable[[str], Field[T]]

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the values that the object has."""
        for name in self.list_names(item):
            self.declare(name).add_to_view(item, listed, extras)

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the rows of the values that the object has."""
        for name in self.list_names(item):
            yield from self.declare(name).iter_values(item, place)

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the names of its kind."""
        return dict.fromkeys(keys.get(self.kind, ()))


@dataclass(frozen=True)
class Include(Declaration[T]):
    """The values of another record, as if they were declared here. All are missing if ``select`` returns None."""

    record: Record[Any]
    select: Callable[[T], Any]

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the values of the other record."""
        part = self.select(item)
        if part is not None:
            self.record.add_to_view(part, listed, extras)
            return
        listed |= dict.fromkeys(_list_names(self.record.listed))
        extras |= dict.fromkeys(_list_names(self.record.extras))

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the rows of the other record."""
        part = self.select(item)
        if part is not None:
            yield from self.record.list_values(part, place)

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the names of the other record."""
        return self.record.describe(keys)


@dataclass(frozen=True)
class Nested(Declaration[T]):
    """Another record under a name."""

    name: str
    record: Record[Any]
    select: Callable[[T], Any]

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the view of the other record."""
        listed[self.name] = self.record.build_view(self.select(item))

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the rows of the other record."""
        yield from self.record.list_values(self.select(item), place, self.name)

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return its name."""
        return {self.name: self.record.describe(keys)}


@dataclass(frozen=True)
class Collection(Declaration[T]):
    """Records by key, such as the pods by name. Without a ``name`` they are only exported.

    ``kind`` is what the keys name; without one, claims get a list. ``unlisted`` has members that claims read by key,
    but do not get when they iterate.
    """

    name: str
    record: Record[Any]
    select: Callable[[T], Mapping[Any, Any]]
    kind: str = ""
    unlisted: Collection[T] | None = None

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the view of every member."""
        if not self.name:
            return
        members = self._build_views(item)
        if self.unlisted:
            members = Extended(members, self.unlisted._build_views(item))
        listed[self.name] = members if self.kind else list(members.values())

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the rows of every member."""
        place = replace(place, kind=self.kind or place.kind)
        for key, member in self.select(item).items():
            yield from self.record.list_values(member, place, key)
        if self.unlisted:
            yield from self.unlisted.iter_values(item, place)

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return its name."""
        if not self.name:
            return {}
        member = self.record.describe(keys)
        return {self.name: Each(member, self.kind, keys.get(self.kind))}

    def _build_views(self, item: T) -> dict[Any, Any]:
        members = self.select(item)
        return {key: self.record.build_view(member) for key, member in members.items()}


@dataclass(frozen=True)
class Alias(Declaration[T]):
    """Another way for claims to read values that have their rows elsewhere."""

    declaration: Field[T] | Nested[T]

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the value."""
        self.declaration.add_to_view(item, listed, extras)

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield nothing."""
        yield from ()

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return its name."""
        return self.declaration.describe(keys)


def locate_pod(place: Place, name: str, item: object) -> Place:
    """Return the place of a record whose key is the name of a pod."""
    return replace(place, pod=name)


def locate_repetition(place: Place, number: int, item: object) -> Place:
    """Return the place of a record whose key is the number of a repetition."""
    return replace(place, repetition=number)


def locate_repeated_pod(place: Place, key: tuple[int, str], item: object) -> Place:
    """Return the place of a record whose key is the number of a repetition and the name of a pod."""
    repetition, pod = key
    return replace(place, repetition=repetition, pod=pod)


def locate_by_title(template: str) -> Callable[[Place, str, Any], Place]:
    """Return a ``locate`` function that formats the key as the title, as in ``volume {}``."""
    return lambda place, key, item: replace(place, title=template.format(key))


def _list_names(declarations: Iterable[Declaration[Any]]) -> list[str]:
    names: list[str] = []
    for declaration in declarations:
        names.extend(declaration.describe({}))
    return names


def _strip_sources(content: Any) -> Any:
    if isinstance(content, Sourced):
        return content.value
    if type(content) is dict:
        return {key: _strip_sources(child) for key, child in content.items()}
    return content


def _iter_leaves(keys: tuple[str, ...], content: Any) -> Iterator[tuple[tuple[str, ...], Any]]:
    if not isinstance(content, dict):
        yield keys, content
        return
    for key, child in content.items():
        yield from _iter_leaves((*keys, str(key)), child)


def _join_words(*words: str) -> str:
    return " ".join(filter(None, words))


def _to_scalar(value: Any) -> Scalar:
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, list | tuple):
        return printable(", ".join(map(str, value))) or NONE
    if value is None or isinstance(value, int | float):
        return value
    return printable(value)
