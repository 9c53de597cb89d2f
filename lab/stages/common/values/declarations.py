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
"""The names that CLAIM.md may use for a stage's values. `lab plan` checks them before anything is measured.

For example, ``{"peak_mib": None}`` allows the attribute ``peak_mib``. None means that there are no further names to
check inside that value.
"""
Keys: TypeAlias = Mapping[str, Sequence[str]]
"""The names that exist in an experiment, by kind, such as ``{"pod": ["web", "db"]}``."""
NONE = "none"
"""The text that is exported for an empty string or list, because an empty field stands for a missing value."""


@dataclass(frozen=True, slots=True)
class Each:
    """Describes a collection that a claim in CLAIM.md can read, such as ``pods`` in ``pods['web']``.

    ``item`` describes the attributes of each member. ``kind`` says what the keys name, such as ``pod``; it is empty if
    the collection is a list. ``names`` are the valid keys, or None if any key is valid.
    """

    item: Shape
    kind: str = ""
    names: Sequence[str] | None = None


@dataclass(frozen=True, slots=True)
class Choices:
    """Describes a value that is a list of words from the fixed set ``names``, such as the kinds of a pod's events.

    A claim in CLAIM.md may not look for any other word in the list.
    """

    kind: str
    names: Sequence[str]


@dataclass(frozen=True, slots=True)
class PodNames:
    """Describes a value that is a list of pod names, such as ``evicted``, so that misspelt names in CLAIM.md are found.

    ``depth`` is 1 for a list of names, and 2 for a list of such lists.
    """

    depth: int = 1
    has_containers: bool = False
    """Whether the items also name a container, as in ``web/proxy``. CLAIM.md may compare such items with any text."""


class RecordShape(dict[str, "Shape"]):
    """The names of the values that a :class:`Record` declares, so that `lab plan` can find misspelt names in CLAIM.md.

    For example, the key ``peak_mib`` allows ``pods['web'].peak_mib``. ``extras`` marks the names that come from
    ``Record.extras``.
    """

    def __init__(self) -> None:
        super().__init__()
        self.extras: set[str] = set()


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """How `lab diff` compares a value between two results. Each flag states a property of the value.

    ``is_sampled``: the value varies between runs, and a difference up to ``noise`` is never a change.
    ``is_cumulative``: the value is a counter that grows with time, so `lab diff` compares only whether it is zero.
    ``is_setting``: the value follows from the pod's spec, like ``cpu.weight``, and not from the order of events.
    ``is_response``: the value says whether the API server accepted a request.
    ``is_aggregate``: the value is computed from all repetitions together.
    """

    is_compared: bool = True
    is_sampled: bool = False
    noise: float = 0.0
    is_cumulative: bool = False
    is_setting: bool = False
    is_response: bool = False
    is_aggregate: bool = False


SECONDS = "_s"
"""The suffix that marks a value as a time in seconds, as in ``startup_s``.

A value that is read from a container's log has no declared unit, so only its name can show that it is a time.
"""
EXACT = Rule()
SETTING = Rule(is_setting=True)
RESPONSE = Rule(is_setting=True, is_response=True)
SAMPLED = Rule(is_sampled=True)
NOT_COMPARED = Rule(is_compared=False)
"""Makes `lab diff` skip a value, for example because it always differs, is not measured, or summarises other values."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Value:
    """One measured value, as a row of `lab export`, `lab diff` or a table. ``value`` is None if it is missing.

    * ``pod``: empty for a value of the node
    * ``quantity``: the full name, in the form ``step: owner label``, such as ``start: container app cpu.weight``
    * ``subject``: the name without the particular step and container, such as ``cpu.weight (container)``
    * ``source``: the file and line of the raw output
    * ``is_withheld``: the value is left out as unreliable, for example because the node was short of CPU time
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
        """Whether the value is a time in seconds."""
        return self.unit == "s" or self.key.endswith(SECONDS)

    @property
    def quantity_in_step(self) -> str:
        """The name of the value without the step in which it was measured, such as ``container app cpu.weight``."""
        return _join_words(self.owner, self.label)


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """The pod, repetition and step to which a group of measured values belongs.

    In reports, the name of each value starts with ``step`` and ``title``, as in ``start: container app cpu.weight``.
    ``kind`` is what the innermost :class:`Collection` holds, such as ``container``.
    """

    pod: str = ""
    repetition: int = 1
    step: str = ""
    title: str = ""
    kind: str = ""


TOP = Place()


class Declaration(ABC, Generic[T]):
    """The base class of the entries of a :class:`Record`. Each declares one measured value or a group of them."""

    @abstractmethod
    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the measured values of ``item``, such as a pod, to the view: the data that claims in CLAIM.md read.

        The view has two parts, ``listed`` and ``extras``. A claim can read a value from either part by name, but
        ``pods['web'] == pods['db']`` compares only the values in ``listed``.
        """

    @abstractmethod
    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the values of ``item`` as rows for tables, `lab export` and `lab diff`."""

    @abstractmethod
    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the attribute names that this declaration lets CLAIM.md use, each mapped to its :data:`Shape`.

        For example, a number called ``peak_mib`` gives ``{"peak_mib": None}``, as a number has no parts to check.
        ``keys`` has the names that exist in the experiment, such as ``{"pod": ["web", "db"]}``.
        """


# Compared by identity, so that a stage is hashable.
@dataclass(frozen=True, eq=False)
class Record(Generic[T]):
    """Declares the values that a stage measures for each pod, each container or a similar item.

    A claim in CLAIM.md can read the values in both ``listed`` and ``extras`` by name, as in ``pods['web'].peak_mib``.
    A comparison such as ``pods['web'] == pods['db']`` uses only ``listed``. Add new values to ``extras``, so that
    existing claims keep their results.

    ``locate`` labels the item's rows in reports, for example with the pod's name; see :func:`locate_pod`.
    """

    listed: Sequence[Declaration[T]]
    extras: Sequence[Declaration[T]] = ()
    locate: Callable[[Place, Any, T], Place] = lambda place, key, item: place

    def build_view(self, item: T) -> dict[str, Any]:
        """Return the values of ``item`` as a claim in CLAIM.md reads them, such as ``{"peak_mib": 180}``."""
        listed: dict[str, Any] = {}
        extras: dict[str, Any] = {}
        self.add_to_view(item, listed, extras)
        return Extended(listed, extras) if extras else listed

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the measured values of ``item``, by name, to ``listed`` and ``extras``, for the claims in CLAIM.md.

        The two dictionaries may already hold the values of an enclosing object.
        """
        for declaration in self.listed:
            declaration.add_to_view(item, listed, extras)
        for declaration in self.extras:
            declaration.add_to_view(item, extras, extras)

    def list_values(self, item: T, place: Place = TOP, key: Any = "") -> list[Value]:
        """Return every value of ``item`` as a row for tables, `lab export` and `lab diff`."""
        place = self.locate(place, key, item)
        values: list[Value] = []
        for declaration in (*self.listed, *self.extras):
            values += declaration.iter_values(item, place)
        return values

    def list_table_values(self, item: T) -> list[Value]:
        """Return the values of ``item`` that have a ``table_order``, in that order, for the stage's table."""
        values = self.select(lambda field: bool(field.table_order)).list_values(item)
        return sorted(values, key=lambda value: value.table_order)

    def select(self, is_wanted: Callable[[Field[Any]], bool], *, with_keyed: bool = False) -> Record[T]:
        """Return a copy that declares only the fields that ``is_wanted`` accepts. The copy is quicker to evaluate.

        ``with_keyed`` also keeps every :class:`FieldPerKey`, such as the entry for additional cgroup files.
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
        """Return the attribute names that this record lets CLAIM.md use, each mapped to its :data:`Shape`.

        For example, a number called ``peak_mib`` gives ``{"peak_mib": None}``, as a number has no parts to check.
        ``keys`` has the names that exist in the experiment, such as ``{"pod": ["web", "db"]}``.
        """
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
    """Declares one measured value, such as a pod's ``peak_mib``.

    ``name`` is what a claim in CLAIM.md calls the value. Without a name, only reports and exports have the value.

    ``read`` and ``source`` are functions of the measured item, such as the pod. ``read`` returns the value, or None if
    it is missing. ``source`` returns the value's ``file:line`` in the raw output.
    """

    name: str
    read: Callable[[T], Any]
    source: Callable[[T], RawLine] = lambda item: ""
    _: KW_ONLY
    quantity: str | Callable[[T], str] | None = None
    """The name of the value in reports, such as ``cpu.weight``. The default is ``name``.

    A string is appended to the object's title, as in ``container app cpu.weight``. A function returns the whole name.
    """
    unit: str = ""
    rule: Rule = EXACT
    convert: Callable[[Any], tuple[Scalar, str]] | None = None
    """Converts the value for reports and exports, and returns ``(converted value, unit)``.

    For example, a ``memory.max`` of ``"268435456"`` becomes ``(256.0, "MiB")``. A claim in CLAIM.md still reads the
    unconverted value.
    """
    applies: Callable[[T], bool] = lambda item: True
    """Returns whether this field applies to the given object. If not, reports and exports have no row for the field."""
    table_order: int = 0
    """The position of the value in the stage's table of pod values, lowest first. With 0, the table omits it."""
    shape: Callable[[Keys], Shape] = lambda keys: None
    view: Callable[[T], Any] | None = None
    """Replaces ``read`` for the claims in CLAIM.md, for example to mark a text as masked or truncated."""
    why_unknown: Callable[[T], UnknownPart | None] = lambda item: None
    """Returns a reason to treat the value as missing, such as a node that was short of CPU time, or None."""

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Set ``listed[name]`` to the field's value, for the claims in CLAIM.md. Do nothing if ``name`` is empty."""
        if self.name:
            read = self.view or self.read
            listed[self.name] = self.why_unknown(item) or _strip_sources(read(item))

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the field's value as one row for reports and exports. A mapping gives one row per key."""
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
        """Return the field's name with its :data:`Shape`, so that `lab plan` can check the names in CLAIM.md.

        A number called ``peak_mib`` gives ``{"peak_mib": None}``. A field without a name gives ``{}``.
        """
        return {self.name: self.shape(keys)} if self.name else {}

    def _convert_for_reports(self, value: Any) -> tuple[Scalar, str]:
        if self.convert:
            return self.convert(value)
        return _to_scalar(value), self.unit

    def _name_quantity(self, item: T, place: Place) -> tuple[str, str]:
        """Return the value's name in reports as ``(owner, label)``, such as ``("container app", "cpu.weight")``."""
        if callable(self.quantity):
            return "", self.quantity(item)
        return place.title, self.name if self.quantity is None else self.quantity


@dataclass(frozen=True)
class FieldPerKey(Declaration[T]):
    """Declares one :class:`Field` per name, where the names vary by experiment or node, as extra cgroup files do.

    ``list_names(item)`` returns the names, and ``declare(name)`` returns the field for one name. ``kind`` says what the
    names stand for, such as ``file``.
    """

    kind: str
    list_names: Callable[[T], Iterable[str]]
    declare: Callable[[str], Field[T]]

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add a value to ``listed`` for each name in ``list_names(item)``, for the claims in CLAIM.md."""
        for name in self.list_names(item):
            self.declare(name).add_to_view(item, listed, extras)

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the rows for reports and exports for each name in ``list_names(item)``."""
        for name in self.list_names(item):
            yield from self.declare(name).iter_values(item, place)

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the names that a claim in CLAIM.md may read, such as those of the cgroup files in ``keys["file"]``."""
        return dict.fromkeys(keys.get(self.kind, ()))


@dataclass(frozen=True)
class Include(Declaration[T]):
    """Declares the values of a part of an object as if they were the object's own values.

    For example, a container includes the files of its cgroup. A claim in CLAIM.md therefore reads
    ``containers['app'].cpu_weight``, not ``containers['app'].cgroup.cpu_weight``.

    ``select(item)`` returns the part, and ``record`` declares the part's values. If ``select`` returns None, all these
    values are missing.
    """

    record: Record[Any]
    select: Callable[[T], Any]

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the values of ``select(item)``, such as a container's cgroup, to ``listed`` and ``extras``.

        If ``select`` returns None, each value is added as None.
        """
        part = self.select(item)
        if part is not None:
            self.record.add_to_view(part, listed, extras)
            return
        listed |= dict.fromkeys(_list_names(self.record.listed))
        extras |= dict.fromkeys(_list_names(self.record.extras))

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the values of ``select(item)``, such as a container's cgroup, as rows for reports and exports."""
        part = self.select(item)
        if part is not None:
            yield from self.record.list_values(part, place)

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the names by which a claim in CLAIM.md reads the values of ``record``, such as ``cpu_weight``."""
        return self.record.describe(keys)


@dataclass(frozen=True)
class Nested(Declaration[T]):
    """Declares a group of values that CLAIM.md reads through one attribute, ``name``.

    For example, the values of a pod's own cgroup are nested under ``pod``, as in ``pods['web'].pod.cpu_weight``.
    ``select(item)`` returns the cgroup in this case, and ``record`` declares the cgroup's values.
    """

    name: str
    record: Record[Any]
    select: Callable[[T], Any]

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Set ``listed[name]`` to the values of ``select(item)``, such as a pod's cgroup, for claims in CLAIM.md."""
        listed[self.name] = self.record.build_view(self.select(item))

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the values of ``select(item)``, such as a pod's cgroup, as rows for reports and exports."""
        yield from self.record.list_values(self.select(item), place, self.name)

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return ``{name: attributes}``, where ``attributes`` are the names that CLAIM.md may use after ``name``.

        For example, ``{"pod": {"cpu_weight": None}}`` allows ``pods['web'].pod.cpu_weight``.
        """
        return {self.name: self.record.describe(keys)}


@dataclass(frozen=True)
class Collection(Declaration[T]):
    """Declares the same values for each member of a group, such as each pod of a stage.

    For example, with the ``name`` "pods" and the ``kind`` "pod", a claim in CLAIM.md can read ``pods['web'].peak_mib``.
    ``select`` then returns the pods by name, and ``record`` declares the values of one pod.

    ``unlisted`` is for members that a claim can look up but that a loop skips, such as pods that no longer exist.
    """

    name: str
    record: Record[Any]
    select: Callable[[T], Mapping[Any, Any]]
    kind: str = ""
    unlisted: Collection[T] | None = None

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Set ``listed[name]`` to the values of every member, such as every pod, for the claims in CLAIM.md."""
        if not self.name:
            return
        members = self._build_views(item)
        if self.unlisted:
            members = Extended(members, self.unlisted._build_views(item))
        listed[self.name] = members if self.kind else list(members.values())

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield the values of every member of the collection, such as every pod, as rows for reports and exports."""
        place = replace(place, kind=self.kind or place.kind)
        for key, member in self.select(item).items():
            yield from self.record.list_values(member, place, key)
        if self.unlisted:
            yield from self.unlisted.iter_values(item, place)

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the keys and attributes that a claim in CLAIM.md may use, as in ``{"pods": Each(...)}``.

        Return ``{}`` if the collection has no name.
        """
        if not self.name:
            return {}
        member = self.record.describe(keys)
        return {self.name: Each(member, self.kind, keys.get(self.kind))}

    def _build_views(self, item: T) -> dict[Any, Any]:
        members = self.select(item)
        return {key: self.record.build_view(member) for key, member in members.items()}


@dataclass(frozen=True)
class Alias(Declaration[T]):
    """Declares a value only for the claims in CLAIM.md, such as ``class`` as a second name for ``status_class``.

    Reports and exports omit the alias, because they already have the value in another form.
    """

    declaration: Field[T] | Nested[T]

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the value to ``listed`` under the name of the alias, for the claims in CLAIM.md."""
        self.declaration.add_to_view(item, listed, extras)

    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield nothing, because an alias has no rows in reports and exports."""
        yield from ()

    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the name that CLAIM.md may use for the alias, with its :data:`Shape`, such as ``{"class": None}``."""
        return self.declaration.describe(keys)


def locate_pod(place: Place, name: str, item: object) -> Place:
    """Return ``place`` with the pod set to ``name``. Use it as ``Record.locate`` for objects keyed by pod name."""
    return replace(place, pod=name)


def locate_repetition(place: Place, number: int, item: object) -> Place:
    """Return ``place`` with the repetition set. Use it as ``Record.locate`` for objects keyed by repetition."""
    return replace(place, repetition=number)


def locate_repeated_pod(place: Place, key: tuple[int, str], item: object) -> Place:
    """Return ``place`` with the repetition and pod set. Use it as ``Record.locate`` for keys like ``(1, "web")``."""
    repetition, pod = key
    return replace(place, repetition=repetition, pod=pod)


def locate_by_title(template: str) -> Callable[[Place, str, Any], Place]:
    """Return a function for ``Record.locate`` that puts a title, made from ``template``, before each value's name.

    With the template ``volume {}``, the ``size_mib`` of the volume ``cache`` is called ``volume cache size_mib``.
    """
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
