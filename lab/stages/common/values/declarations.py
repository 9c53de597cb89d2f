"""Declare the measured values of a stage.

A :class:`Record` lists the values of one kind of object, such as a pod. The lab derives three things from it:

* the data that the predictions (claims) in CLAIM.md are checked against;
* the rows of tables, `lab export` and `lab diff`;
* the names that `lab plan` accepts in CLAIM.md.

For example, a stage has parsed its raw output into these pods. The cgroup of ``db`` could not be read:

>>> pods = {"web": {"peak": 180, "line": 12}, "db": {"peak": None, "line": None}}

A :class:`Field` declares one value: its name in claims, how to read it from a pod, and the raw line that it came from.
A :class:`Collection` repeats the pod's record for every pod, and ``locate_pod`` puts the pod's name into its rows:

>>> peak = Field("peak_mib", lambda pod: pod["peak"], lambda pod: f"cgroups.jsonl:{pod['line']}", unit="MiB")
>>> pod_record = Record([peak], locate=locate_pod)
>>> record = Record([Collection("pods", pod_record, lambda pods: pods, kind="pod")])

A claim such as ``pods['web'].peak_mib < 200`` is checked against this data, which is called the *view*:

>>> record.build_view(pods)
{'pods': {'web': {'peak_mib': 180}, 'db': {'peak_mib': None}}}

Tables, `lab export` and `lab diff` get one row for each value. A missing value stays None and has no source:

>>> [(row.pod, row.quantity, row.value, row.unit, row.source) for row in record.list_values(pods)]
[('web', 'peak_mib', 180, 'MiB', 'cgroups.jsonl:12'), ('db', 'peak_mib', None, 'MiB', '')]

Before anything is measured, `lab plan` checks the names in a claim against this tree, which is called the *shape*:

>>> record.describe({"pod": ["web", "db"]})
{'pods': Each(item={'peak_mib': None}, kind='pod', names=['web', 'db'])}
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any, override

from lab.core.model import Extended
from lab.core.partial_text import UnknownPart
from lab.core.texts import printable
from lab.parsers.inside import Sourced
from lab.parsers.raw_lines import RawLine

type Scalar = float | int | str | None
type Shape = Mapping[str, Shape] | Each | Choices | PodNames | None
"""A tree of the attribute names that CLAIM.md may use. `lab plan` checks against it to find misspelt names.

For example, ``{"pod": {"cpu_weight": None}}`` allows ``.pod.cpu_weight``. None marks a leaf of the tree, such as a
number.
"""
type Keys = Mapping[str, Sequence[str]]
"""The names that exist in an experiment, by kind, such as ``{"pod": ["web", "db"]}``."""
NONE = "none"
"""The text that `lab export` writes for an empty string or list, because a blank CSV cell means "not measured"."""


@dataclass(frozen=True, slots=True)
class Each:
    """Tells `lab plan` which names are valid in an expression such as ``pods['web'].peak_mib``.

    ``item`` has the valid attributes, such as ``peak_mib``. ``names`` has the valid keys, such as ``web``, or is None
    if any key is valid. ``kind`` is the word for such a key, such as "pod". It is empty for a list, which has no keys.
    """

    item: Shape
    kind: str = ""
    names: Sequence[str] | None = None


@dataclass(frozen=True, slots=True)
class Choices:
    """Describes a measured list whose items come from a fixed set of words, such as the kinds of a pod's events.

    ``names`` has the possible words. If a prediction in CLAIM.md tests for any other word, `lab plan` reports a typo.
    """

    kind: str
    names: Sequence[str]


@dataclass(frozen=True, slots=True)
class PodNames:
    """Marks a result as a list of pod names, such as the list of evicted pods.

    If a prediction in CLAIM.md compares that list with an unknown pod name, `lab plan` reports a typo. ``depth`` is 1
    for a list of names, and 2 for a list of such lists.
    """

    depth: int = 1
    has_containers: bool = False
    """True if the items are container names, such as ``web/proxy``, instead of pod names, such as ``web``."""


class RecordShape(dict[str, "Shape"]):
    """The names that a record's values have in CLAIM.md, such as ``peak_mib``, as the keys of a dictionary.

    `lab plan` reports any other name in a prediction as a typo.
    """

    def __init__(self) -> None:
        super().__init__()
        self.extras: set[str] = set()
        """The keys whose values are ignored when CLAIM.md compares two pods, as in ``pods['web'] == pods['db']``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """How `lab diff` compares a value between two results. Each flag states a property of the value.

    ``is_sampled``: the value varies between runs, and a difference up to ``noise`` is never a change.
    ``is_cumulative``: the value is a counter that grows with time, so `lab diff` compares only whether it is zero.
    ``is_setting``: the value follows from the pod's spec, like ``cpu.weight``, and not from the order of events.
    ``is_response``: the value says whether the API server accepted a request.
    ``is_aggregate``: the value is computed from all repetitions together.
    ``is_sampled_if_varying``: the value counts as sampled if it varies between the attempts of one Kubernetes version.
    """

    is_compared: bool = True
    is_sampled: bool = False
    noise: float = 0.0
    is_cumulative: bool = False
    is_setting: bool = False
    is_response: bool = False
    is_aggregate: bool = False
    is_sampled_if_varying: bool = False


SECONDS = "_s"
"""The suffix that marks a value as a time in seconds, as in ``startup_s``.

A value that is read from a container's log has no declared unit, so only its name can show that it is a time.
"""
EXACT = Rule()
SETTING = Rule(is_setting=True)
RESPONSE = Rule(is_setting=True, is_response=True)
SAMPLED = Rule(is_sampled=True)
PRINTED_NUMBER = Rule(is_sampled_if_varying=True)
"""For a number that the user's own program has printed. It can be a setting as well as a measurement."""
NOT_COMPARED = Rule(is_compared=False)
"""Makes `lab diff` skip a value, for example one that differs in every run or that only summarises other values."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Value:
    """One measured value, as a row of `lab export`, `lab diff` or a table. ``value`` is None if it is missing.

    * ``pod``: empty for a value of the node
    * ``quantity``: the full name, such as ``start: container app cpu.weight``
    * ``step``, ``owner`` and ``label``: the parts of that name, here ``start``, ``container app`` and ``cpu.weight``
    * ``subject``: the name in general terms, such as ``cpu.weight (container)``
    * ``source``: the file and line of the raw output
    * ``is_withheld``: the value is left out as unreliable, for example because the node was short of CPU time
    * ``time_s``: the time of a sample, an event, or the start or end of a step; None for any other value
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
    time_s: float | None = None

    @property
    def is_time(self) -> bool:
        return self.unit == "s" or self.key.endswith(SECONDS)

    @property
    def quantity_in_step(self) -> str:
        """The value's name without its step: ``container app cpu.weight`` for ``start: container app cpu.weight``."""
        return _join_words(self.owner, self.label)


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """The pod, repetition and container to which some measured values belong. Reports label the values with it.

    * ``pod`` and ``repetition``: for example, ``web`` and 2
    * ``step``: the name of an entry of ``[[steps]]`` in cases.toml, such as ``start``
    * ``title``: the part of the pod, such as ``container app``
    * ``kind``: the type of that part, such as ``container``
    """

    pod: str = ""
    repetition: int = 1
    step: str = ""
    title: str = ""
    kind: str = ""


TOP = Place()


class Declaration[T](ABC):
    """The base class of the entries of a :class:`Record`. Each declares one measured value or a group of them."""

    @abstractmethod
    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the measured values of ``item``, such as a pod, to the data against which CLAIM.md is checked.

        That data consists of two dictionaries, ``listed`` and ``extras``. A prediction can use a value from either. But
        if it compares whole pods, as in ``pods['web'] == pods['db']``, only ``listed`` counts.
        """

    @abstractmethod
    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        """Yield a report row for each declared value of ``item``, a measured object such as a pod.

        ``place`` has the pod name and repetition with which to label the rows.
        """

    @abstractmethod
    def describe(self, keys: Keys) -> dict[str, Shape]:
        """Return the names that predictions in CLAIM.md can use for the declared values, so that typos can be found.

        The names form a tree with None at its leaves: ``{"cgroup": {"cpu_weight": None}}`` allows
        ``cgroup.cpu_weight``. ``keys`` has the names of the experiment's pods, containers and so on, as in
        ``{"pod": ["web", "db"]}``.
        """


# Compared by identity, so that a stage is hashable.
@dataclass(frozen=True, eq=False)
class Record[T]:
    """Declares the values that a stage measures for each pod, each container or a similar item.

    ``listed`` and ``extras`` both declare fields that a prediction in CLAIM.md can use, as in ``pods['web'].peak_mib``.
    A comparison of whole pods, such as ``pods['web'] == pods['db']``, covers only the fields in ``listed``. So declare
    any new field in ``extras``, where it cannot change the verdict of an existing comparison.

    ``locate`` labels the item's rows in reports, for example with the pod's name.
    """

    listed: Sequence[Declaration[T]]
    extras: Sequence[Declaration[T]] = ()
    locate: Callable[[Place, Any, T], Place] = lambda place, key, item: place

    def build_view(self, item: T) -> dict[str, Any]:
        """Return the values of ``item`` by name, such as ``{"peak_mib": 180}``, for checking against CLAIM.md."""
        listed: dict[str, Any] = {}
        extras: dict[str, Any] = {}
        self.add_to_view(item, listed, extras)
        return Extended(listed, extras) if extras else listed

    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        """Add the measured values of ``item``, such as a pod, to ``listed`` and ``extras``, by field name.

        The predictions in CLAIM.md are checked against these two dictionaries, which match the record's two lists of
        fields.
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
        """Return a copy of this record with only the fields that ``is_wanted`` accepts, so that fewer values are read.

        Fields whose names vary by experiment, such as cgroup files that the user lists, are not passed to
        ``is_wanted``. They are all kept if ``with_keyed`` is true.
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
        """Return the names that predictions in CLAIM.md can use for this record's values, so that typos can be found.

        The result has the form that :meth:`Declaration.describe` explains.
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
class Field[T](Declaration[T]):
    """Declares one measured value, such as a pod's peak memory usage.

    >>> peak = Field("peak_mib", read=lambda pod: pod["peak"])
    >>> Record([peak]).build_view({"peak": 180})
    {'peak_mib': 180}

    The predictions in CLAIM.md refer to the value by its ``name``. If the name is empty, they cannot use the value.
    ``read`` returns the value, or None if it is missing. If the value is a mapping, reports get a row for each key.
    ``source`` returns the ``file:line`` of the raw output from which the value came.
    """

    name: str
    read: Callable[[T], Any]
    source: Callable[[T], RawLine] = lambda item: ""
    _: KW_ONLY
    quantity: str | Callable[[T], str] | None = None
    """The label of the value in reports, such as "cpu.weight". By default, reports use the field's ``name``.

    Reports put the value's container in front of the label, as in "container app cpu.weight". To prevent that, pass a
    function that returns the complete label.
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
    """An optional function that reads the value for checking CLAIM.md. Reports still use the function ``read``.

    For example, it can mark a container's log as truncated, so that a prediction about the lost lines is UNKNOWN.
    """
    why_unknown: Callable[[T], UnknownPart | None] = lambda item: None
    """Returns a reason to treat the value as missing, such as a node that was short of CPU time, or None."""

    @override
    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        if self.name:
            read = self.view or self.read
            listed[self.name] = self.why_unknown(item) or _strip_sources(read(item))

    @override
    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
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

    @override
    def describe(self, keys: Keys) -> dict[str, Shape]:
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
class FieldPerKey[T](Declaration[T]):
    """Declares measured values whose names are not known in advance, such as the cgroup files that a user asks for.

    >>> files = FieldPerKey(
    ...     kind="file",
    ...     list_names=lambda cgroup: cgroup.keys(),
    ...     declare=lambda name: Field(name, lambda cgroup: cgroup[name]),
    ... )
    >>> Record([files]).build_view({"pids_max": "100", "pids_current": "3"})
    {'pids_max': '100', 'pids_current': '3'}
    """

    kind: str
    list_names: Callable[[T], Iterable[str]]
    declare: Callable[[str], Field[T]]

    @override
    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        for name in self.list_names(item):
            self.declare(name).add_to_view(item, listed, extras)

    @override
    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        for name in self.list_names(item):
            yield from self.declare(name).iter_values(item, place)

    @override
    def describe(self, keys: Keys) -> dict[str, Shape]:
        return dict.fromkeys(keys.get(self.kind, ()))


@dataclass(frozen=True)
class Include[T](Declaration[T]):
    """Includes the fields of one :class:`Record` in another, without an additional level of nesting.

    Here a container includes the fields of its cgroup. A prediction in CLAIM.md can then say ``cpu_weight`` instead of
    ``cgroup.cpu_weight``:

    >>> cgroup_record = Record([Field("cpu_weight", lambda cgroup: cgroup["cpu.weight"])])
    >>> container_record = Record([Include(cgroup_record, select=lambda container: container["cgroup"])])
    >>> container_record.build_view({"cgroup": {"cpu.weight": 20}})
    {'cpu_weight': 20}

    If the container has no cgroup, the values are missing:

    >>> container_record.build_view({"cgroup": None})
    {'cpu_weight': None}
    """

    record: Record[Any]
    select: Callable[[T], Any]

    @override
    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        part = self.select(item)
        if part is not None:
            self.record.add_to_view(part, listed, extras)
            return
        listed |= dict.fromkeys(_list_names(self.record.listed))
        extras |= dict.fromkeys(_list_names(self.record.extras))

    @override
    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        part = self.select(item)
        if part is not None:
            yield from self.record.list_values(part, place)

    @override
    def describe(self, keys: Keys) -> dict[str, Shape]:
        return self.record.describe(keys)


@dataclass(frozen=True)
class Nested[T](Declaration[T]):
    """Nests the fields of one :class:`Record` under a name in another.

    Here the fields of a pod's cgroup are nested under ``cgroup``. A prediction in CLAIM.md then says
    ``cgroup.cpu_weight``:

    >>> cgroup_record = Record([Field("cpu_weight", lambda cgroup: cgroup["cpu.weight"])])
    >>> pod_record = Record([Nested("cgroup", cgroup_record, select=lambda pod: pod["files"])])
    >>> pod_record.build_view({"files": {"cpu.weight": 20}})
    {'cgroup': {'cpu_weight': 20}}
    """

    name: str
    record: Record[Any]
    select: Callable[[T], Any]

    @override
    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        listed[self.name] = self.record.build_view(self.select(item))

    @override
    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        yield from self.record.list_values(self.select(item), place, self.name)

    @override
    def describe(self, keys: Keys) -> dict[str, Shape]:
        return {self.name: self.record.describe(keys)}


@dataclass(frozen=True)
class Collection[T](Declaration[T]):
    """Repeats the fields of a :class:`Record` for each of several items, such as each pod of a stage.

    With this declaration, a prediction in CLAIM.md can use ``pods['web'].peak_mib``:

    >>> pod_record = Record([Field("peak_mib", lambda pod: pod["peak"])])
    >>> pods = Collection("pods", pod_record, select=lambda node: node["pods"], kind="pod")
    >>> Record([pods]).build_view({"pods": {"web": {"peak": 180}, "db": {"peak": 95}}})
    {'pods': {'web': {'peak_mib': 180}, 'db': {'peak_mib': 95}}}

    ``kind`` says what the keys are. Without it, the keys are dropped and ``pods`` is a list. If the first argument is
    empty, predictions cannot use the values, which then appear only in reports.
    """

    name: str
    record: Record[Any]
    select: Callable[[T], Mapping[Any, Any]]
    kind: str = ""
    unlisted: Collection[T] | None = None
    """Further items, such as deleted pods, that CLAIM.md can look up by name but that a loop over all items skips."""

    @override
    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        if not self.name:
            return
        members = self._build_views(item)
        if self.unlisted:
            members = Extended(members, self.unlisted._build_views(item))
        listed[self.name] = members if self.kind else list(members.values())

    @override
    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        place = replace(place, kind=self.kind or place.kind)
        for key, member in self.select(item).items():
            yield from self.record.list_values(member, place, key)
        if self.unlisted:
            yield from self.unlisted.iter_values(item, place)

    @override
    def describe(self, keys: Keys) -> dict[str, Shape]:
        if not self.name:
            return {}
        member = self.record.describe(keys)
        return {self.name: Each(member, self.kind, keys.get(self.kind))}

    def _build_views(self, item: T) -> dict[Any, Any]:
        members = self.select(item)
        return {key: self.record.build_view(member) for key, member in members.items()}


@dataclass(frozen=True)
class Alias[T](Declaration[T]):
    """Declares a value that CLAIM.md can read, but that reports and exports omit because they have it in another form.

    It can be a second name, such as ``class`` for ``status_class``, or a derived value, such as ``ratio``.
    """

    declaration: Declaration[T]

    @override
    def add_to_view(self, item: T, listed: dict[str, Any], extras: dict[str, Any]) -> None:
        self.declaration.add_to_view(item, listed, extras)

    @override
    def iter_values(self, item: T, place: Place) -> Iterator[Value]:
        yield from ()

    @override
    def describe(self, keys: Keys) -> dict[str, Shape]:
        return self.declaration.describe(keys)


def locate_pod(place: Place, name: str, item: object) -> Place:
    """Return a copy of ``place`` whose ``pod`` field is ``name``, so that reports attribute the values to that pod."""
    return replace(place, pod=name)


def locate_repetition(place: Place, number: int, item: object) -> Place:
    """Return a copy of ``place`` whose ``repetition`` field is ``number``, so that reports show that number."""
    return replace(place, repetition=number)


def locate_repeated_pod(place: Place, key: tuple[int, str], item: object) -> Place:
    """Return a copy of ``place`` with the fields ``repetition`` and ``pod`` from a ``key`` such as ``(1, "web")``."""
    repetition, pod = key
    return replace(place, repetition=repetition, pod=pod)


def locate_by_title(template: str) -> Callable[[Place, str, Any], Place]:
    """Return a function that makes reports put a title, made from ``template``, before the name of each value.

    With the template ``volume {}``, the ``size_mib`` of the volume ``cache`` is called ``volume cache size_mib``. Pass
    the function to a :class:`Record` as ``locate``.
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
