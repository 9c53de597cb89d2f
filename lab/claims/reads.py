"""Find the values that a claim reads, and whose they are, without a measurement."""

from __future__ import annotations

import ast
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import TypeAlias

from lab.claims.api_objects import ApiShape
from lab.claims.expressions import ANY_TEXT, decide_from_name
from lab.claims.language import Claim, list_expressions
from lab.stages.common.values.declarations import Choices, Each, PodNames, RecordShape, Shape

OWNERS = ("step", "pod", "container")
"""The kinds of collections whose members own values. Any other value belongs to the stage."""


@dataclass(frozen=True, slots=True)
class Guard:
    """A ``test`` that must have the truth ``outcome`` before a claim reads the pod whose name is in ``variable``."""

    variable: str
    test: ast.expr
    outcome: bool

    def excludes(self, pod: str) -> bool:
        """Return whether the name alone rules out a pod, as ``p != 'big'`` does for ``big``."""
        return decide_from_name(self.test, self.variable, pod) is (not self.outcome)


@dataclass(frozen=True, slots=True, kw_only=True)
class Read:
    """The value ``name`` of an ``owner``. ``step``, ``pod`` and ``container`` are None if they may be any."""

    owner: str = "stage"
    name: str = ""
    step: str | None = None
    pod: str | None = None
    container: str | None = None
    is_counted: bool = False
    """Whether the claim asks how many or which pods this list has."""
    length: int = 0
    """The length of the list with which the claim compares it, if any."""
    is_of_listed_pod: bool = False
    """Whether the pod is taken from a list, as in ``pods[evicted[0]]``."""
    guards: tuple[Guard, ...] = ()
    """What the name of the pod has to pass, if it may be any."""
    excluded: frozenset[str] = frozenset()
    """The pods that the enclosing comprehension leaves out by name, if this is a list of a step."""

    def may_be_of(self, pod: str) -> bool:
        """Return whether the value may be that of a pod."""
        if self.pod is not None:
            return self.pod == pod
        return pod not in self.excluded and not any(guard.excludes(pod) for guard in self.guards)

    @property
    def value(self) -> str:
        """The name under which substitutions declare it, such as ``pod.restarts``."""
        return f"{self.owner}.len({self.name})" if self.is_counted else f"{self.owner}.{self.name}"

    def enter(self, kind: str, key: str | None) -> Read:
        """Return the place of a member of a collection."""
        if kind == "step":
            return replace(self, owner=kind, step=key)
        if kind == "pod":
            return replace(self, owner=kind, pod=key)
        if kind == "container":
            return replace(self, owner=kind, container=key)
        return self


@dataclass(frozen=True, slots=True)
class Mention:
    """A text that a claim compares with something, or with which it selects a pod.

    It ``is_pod`` only if it can be nothing else. So ``'web'`` is a pod in ``pods['web']``, ``'web' in evicted`` and
    ``evicted[:1] == ['web']``, but not in ``[evicted[0], pods.web.reason] == ['web', 'Evicted']``.
    """

    text: str
    is_pod: bool
    lists: tuple[Read, ...] = ()
    """The lists of pods in which the claim may look for it."""
    is_container: bool = False
    """Whether it can only be meant as a whole entry of ``killed_containers``, such as ``web/app``."""
    comparison: ast.AST | None = None
    """The comparison that has it, unless it selects a pod."""
    is_exclusion: bool = False
    """Whether a comprehension leaves out this pod, as in ``for p in evicted if p != 'big'``."""


@dataclass(frozen=True, slots=True)
class _Part:
    """A record or collection of the view."""

    shape: Mapping[str, Shape] | Each
    place: Read


@dataclass(frozen=True, slots=True)
class _List:
    """A list that the claim builds."""

    items: _Options


@dataclass(frozen=True, slots=True)
class _Pods:
    """Names of pods from ``read``: a list of lists at a ``depth`` of 2, and one name at 0."""

    read: Read
    depth: int
    is_head: bool = False
    """Whether only the first pods of the list are left, as in ``evicted[:2]``."""
    has_containers: bool = False


@dataclass(frozen=True, slots=True)
class _PodName:
    """Any key of ``pods`` that passes the ``guards``."""

    guards: tuple[Guard, ...] = ()


@dataclass(frozen=True, slots=True)
class _Slices:
    """``parents``, if the names of its slices are known."""

    names: Sequence[str]


class _ContainerName:
    """Any key of a pod's ``containers``."""


_Options: TypeAlias = "list[_Part | _List | _Pods | _PodName | _ContainerName | _Slices | Choices | str | None]"
"""What an expression may evaluate to. A string is a constant, and None is anything that holds no further values.

Choices stand for both such a list and its items.
"""


def list_reads(claim: Claim, shape: Mapping[str, Shape]) -> list[Read]:
    """Return the values that a claim may read. Using a whole record reads its listed values."""
    return list(dict.fromkeys(_search(claim, shape).reads))


def find_unknown_choices(claim: Claim, shape: Mapping[str, Shape]) -> list[str]:
    """Describe every text that should be one of some fixed words, such as the names of the slices, and is not."""
    return list(dict.fromkeys(_search(claim, shape).errors))


def list_mentions(claim: Claim, shape: Mapping[str, Shape]) -> list[Mention]:
    """Return the texts with which a claim may name pods."""
    return list(dict.fromkeys(_search(claim, shape).mentions))


def _search(claim: Claim, shape: Mapping[str, Shape]) -> _Finder:
    finder = _Finder(_Part(shape, Read()))
    for expression in list_expressions(claim):
        finder.read_all(finder.resolve(expression, {}))
    return finder


def list_words(claim: Claim) -> set[str]:
    """Return the attributes and keys in a claim's expressions. They include the name of every value that it names."""
    words = set()
    for expression in list_expressions(claim):
        for node in ast.walk(expression):
            match node:
                case ast.Attribute(attr=word) | ast.Constant(value=str(word)):
                    words.add(word)
    return words


class _Finder:
    def __init__(self, view: _Part) -> None:
        self.reads: list[Read] = []
        self.errors: list[str] = []
        self.mentions: list[Mention] = []
        self._view = view

    def resolve(self, node: ast.AST, variables: Mapping[str, _Options]) -> _Options:
        """Record the reads of an expression, and return what it may evaluate to."""
        match node:
            case ast.Constant(value=str(text)):
                return [text]
            case ast.Name(id=name):
                if name in variables:
                    return variables[name]
                return self._select([self._view], [name])
            case ast.Attribute():
                return self._select(self.resolve(node.value, variables), [node.attr])
            case ast.Subscript(slice=ast.Slice(upper=upper)):
                self.resolve(node.slice, variables)
                return _slice(self.resolve(node.value, variables), has_end=isinstance(upper, ast.Constant))
            case ast.Subscript():
                containers = self.resolve(node.value, variables)
                keys = self.resolve(node.slice, variables)
                # A list of the claim can have texts of different meanings.
                return [None if isinstance(item, str) else item for item in self._select(containers, keys)]
            case ast.List() | ast.Tuple():
                return self._resolve_list(node, variables)
            case ast.ListComp() | ast.GeneratorExp():
                return self._resolve_comprehension(node, variables)
            case ast.IfExp():
                self.resolve(node.test, variables)
                body = self.resolve(node.body, _narrow(variables, node.test, outcome=True))
                return body + self.resolve(node.orelse, _narrow(variables, node.test, outcome=False))
            case ast.BoolOp():
                return self._resolve_and_or(node, variables)
            case ast.Call(func=ast.Name(id="len" | "list" | "sorted" | "min" | "max" as function)):
                items = self._iterate_arguments(node, variables)
                if function in ("len", "sorted"):
                    self._count(items, depth=0)
                return [_List(items)] if function in ("list", "sorted") else [None, *_list_words(items)]
            case ast.Compare(ops=[ast.In() | ast.NotIn()]):
                self._resolve_membership(node, variables)
                return [None]
        children = node.args if isinstance(node, ast.Call) else ast.iter_child_nodes(node)
        sides = [self.resolve(child, variables) for child in children if isinstance(child, ast.expr)]
        operands = [option for side in sides for option in side]
        self.read_all(operands)
        if isinstance(node, ast.Compare | ast.Call):
            self._check_choices(operands)
            self._compare_lists(operands)
        if _tests_equality(node):
            for left, right in pairwise(sides):
                self._mention(node, left, right)
                self._mention(node, right, left)
        return _join(operands) if isinstance(node, ast.BinOp) else [None]

    def _resolve_and_or(self, node: ast.BoolOp, variables: Mapping[str, _Options]) -> _Options:
        operands: _Options = []
        for operand in node.values:
            operands += self.resolve(operand, variables)
            variables = _narrow(variables, operand, outcome=isinstance(node.op, ast.And))
        self.read_all(operands)
        return _join(operands)

    def _mention(self, comparison: ast.AST, side: _Options, other_side: _Options) -> None:
        others = _list_words(other_side)
        pods = [other for other in others if isinstance(other, _Pods)]
        is_entry = bool(pods) and pods == others
        is_pod = is_entry and not any(entry.has_containers for entry in pods)
        is_container = is_entry and all(entry.has_containers for entry in pods)
        lists = tuple(entry.read for entry in pods)
        for word in _list_words(side):
            if word and isinstance(word, str):
                self.mentions.append(Mention(word, is_pod, lists, is_container, comparison))
            elif is_container and isinstance(word, _ContainerName):
                self.mentions.append(Mention(ANY_TEXT, is_pod, lists, is_container, comparison))

    def _check_choices(self, operands: _Options) -> None:
        words = _list_words(operands)
        texts = [word for word in words if isinstance(word, str)]
        for choices in words:
            if isinstance(choices, Choices):
                available = ", ".join(map(repr, choices.names))
                unknown = [text for text in texts if text not in choices.names]
                self.errors += [f"unknown {choices.kind} {text!r}; available: {available}" for text in unknown]

    def _count(self, options: _Options, depth: int, names: _Options | None = None, length: int = 0) -> None:
        """Record that the claim depends on whether these pods, or any, are in a list at all."""
        pods = [name if isinstance(name, str) else None for name in names or [None]]
        for option in options:
            if isinstance(option, _Pods) and option.depth == depth and not option.is_head:
                self.reads += [replace(option.read, is_counted=True, pod=pod, length=length) for pod in pods]

    def _compare_lists(self, operands: _Options) -> None:
        for names in _list_literals(operands):
            self._count(operands, 1, names, len(names))
            self._count(operands, 2, names, len(names))

    def read_all(self, options: _Options) -> None:
        """Record everything that comparing these would read."""
        for option in options:
            if isinstance(option, _List):
                self.read_all(option.items)
            elif isinstance(option, _Part):
                self.read_all(self._select([option], [None]))

    def _resolve_list(self, node: ast.List | ast.Tuple, variables: Mapping[str, _Options]) -> _Options:
        items: _Options = []
        for element in node.elts:
            items += self.resolve(element, variables)
        return [_List(items)]

    def _iterate_arguments(self, node: ast.Call, variables: Mapping[str, _Options]) -> _Options:
        items: _Options = []
        for argument in node.args:
            items += self._iterate(self.resolve(argument, variables))
        return items

    def _resolve_comprehension(self, node: ast.ListComp | ast.GeneratorExp, outer: Mapping[str, _Options]) -> _Options:
        variables = dict(outer)
        first_read = len(self.reads)
        excluded: set[str] = set()
        for clause in node.generators:
            iterable = self.resolve(clause.iter, variables)
            variables[ast.unparse(clause.target)] = self._iterate(iterable)
            self._count(iterable, depth=1)
            for test in clause.ifs:
                excluded |= self._resolve_filter(test, variables)
                variables = _narrow(variables, test, outcome=True)
        items = self.resolve(node.elt, variables)
        for index, read in enumerate(self.reads[first_read:], first_read):
            if read.owner == "step":
                self.reads[index] = replace(read, excluded=read.excluded | excluded)
        return [_List(items)]

    def _resolve_filter(self, test: ast.expr, variables: Mapping[str, _Options]) -> set[str]:
        """Record the ``if`` of a comprehension, and return the pods that it names in order to leave them out."""
        first_mention = len(self.mentions)
        self.resolve(test, variables)
        names = [name for name, options in variables.items() if any(map(_may_name_pod, options))]
        guards = [Guard(name, test, outcome=True) for name in names]
        excluded = set()
        for index, mention in enumerate(self.mentions[first_mention:], first_mention):
            if mention.comparison and any(guard.excludes(mention.text) for guard in guards):
                self.mentions[index] = replace(mention, is_exclusion=True)
                excluded.add(mention.text)
        return excluded

    def _resolve_membership(self, node: ast.Compare, variables: Mapping[str, _Options]) -> None:
        keys = self.resolve(node.left, variables)
        self.read_all(keys)
        containers = self.resolve(node.comparators[0], variables)
        if any(isinstance(option, _Pods) and not option.depth for option in containers):
            # It looks for a part of a name.
            return
        self._mention(node, keys, containers)
        self._mention(node, [option for option in containers if isinstance(option, _List)], keys)
        self._check_choices(keys + containers)
        self._count(containers, 1, keys)
        self._compare_lists(keys + containers)
        for option in containers:
            if isinstance(option, _Slices) or (isinstance(option, _Part) and not _is_list(option)):
                self._select([option], keys)
            else:
                self.read_all([option])

    def _iterate(self, options: _Options) -> _Options:
        items: _Options = []
        for option in options:
            if isinstance(option, _List | _Pods) or (isinstance(option, _Part) and _is_list(option)):
                items += self._select([option], [None])
            elif isinstance(option, Choices):
                items.append(option)
            else:
                # A mapping gives its keys, but only if none of its listed values is missing.
                self._select([option], [None])
                items.append(_describe_key(option))
        return items

    def _select(self, options: _Options, keys: _Options) -> _Options:
        selected: _Options = []
        for option in options:
            if isinstance(option, _List):
                selected += option.items
            elif isinstance(option, _Pods):
                selected.append(replace(option, depth=option.depth - 1) if option.depth else None)
            elif isinstance(option, _Slices):
                unknown = [key for key in keys if isinstance(key, str) and key not in option.names]
                self.errors += [f"unknown slice {key}; available: {', '.join(option.names)}" for key in unknown]
                selected.append(None)
            elif isinstance(option, _Part):
                for key in keys:
                    name = key if isinstance(key, str) else None
                    place = option.place
                    if isinstance(key, _Pods):
                        place = replace(place, is_of_listed_pod=True, guards=key.read.guards)
                    elif isinstance(key, _PodName):
                        place = replace(place, guards=key.guards)
                    selected += self._select_key(_Part(option.shape, place), name)
            else:
                selected.append(option if isinstance(option, Choices) else None)
        return selected

    def _select_key(self, part: _Part, key: str | None) -> _Options:
        shape = part.shape
        if isinstance(shape, Each):
            place = part.place.enter(shape.kind, key)
            if shape.kind.endswith("pod") and key is not None:
                self.mentions.append(Mention(key, is_pod=True))
            if isinstance(shape.item, PodNames):
                return [_Pods(place, shape.item.depth)]
            if shape.item is None or isinstance(shape.item, Choices):
                return [shape.item]
            return [_Part(shape.item, place)]
        selected: _Options = []
        names = _list_names(shape) if key is None else [key]
        for name in names:
            child = shape.get(name)
            if isinstance(shape, ApiShape) or isinstance(child, ApiShape):
                selected.append(self._select_api_field(part.place, name, child))
            elif isinstance(child, Each) and child.kind in ("", *OWNERS):
                selected.append(_Part(child, part.place))
            else:
                read = replace(part.place, name=name)
                self.reads.append(read)
                if isinstance(child, PodNames):
                    selected.append(_Pods(read, child.depth, has_containers=child.has_containers))
                elif isinstance(child, Each) and child.kind == "slice" and child.names:
                    selected.append(_Slices(child.names))
                else:
                    selected.append(child if isinstance(child, Choices) else None)
        return selected

    def _select_api_field(self, parent: Read, name: str, shape: Shape) -> _Part | None:
        """Each field on the way is a read, which is named by its path, such as ``status.conditions``."""
        path = f"{parent.name}.{name}" if parent.name else name
        place = replace(parent, name=path)
        self.reads.append(place)
        return _Part(shape, place) if isinstance(shape, ApiShape | Each) else None


def _tests_equality(node: ast.AST) -> bool:
    match node:
        case ast.Compare(ops=operators):
            return all(isinstance(operator, ast.Eq | ast.NotEq) for operator in operators)
        case ast.Call(func=ast.Name(id="same")):
            return True
    return False


def _slice(options: _Options, *, has_end: bool) -> _Options:
    sliced: _Options = []
    for option in options:
        if isinstance(option, _Pods):
            sliced.append(replace(option, is_head=has_end and option.depth == 1) if option.depth else None)
        else:
            sliced.append(option)
    return sliced


def _list_literals(options: _Options) -> list[_Options]:
    """Return every list of texts that the claim builds, also inside other lists."""
    literals = []
    for option in options:
        if isinstance(option, _List):
            has_texts = any(isinstance(item, str) for item in option.items)
            literals += [option.items] if has_texts else _list_literals(option.items)
    return literals


def _list_words(options: _Options) -> _Options:
    """Return the constants, the choices and the pods, also those in lists, and None for anything else."""
    words: _Options = []
    for option in options:
        if isinstance(option, _List):
            words += _list_words(option.items)
        else:
            words.append(None if isinstance(option, _Part) else option)
    return words


def _join(operands: _Options) -> _Options:
    """Return what ``+`` or ``or`` makes of lists. The sum of two texts is another text."""
    lists: _Options = [operand for operand in operands if isinstance(operand, _List | Choices)]
    words = _list_words(lists)
    pods: _Options = [operand for operand in operands if isinstance(operand, _Pods) and operand.depth]
    joined = [_List(words), *pods] if words else pods
    return joined if len(lists) + len(pods) == len(operands) else [None, *joined]


def _describe_key(option: object) -> _PodName | _ContainerName | None:
    """Return what iterating over a mapping gives."""
    kind = option.shape.kind if isinstance(option, _Part) and isinstance(option.shape, Each) else ""
    if kind == "pod":
        return _PodName()
    return _ContainerName() if kind == "container" else None


def _may_name_pod(option: object) -> bool:
    if isinstance(option, _Pods):
        return not option.depth and not option.has_containers
    return isinstance(option, _PodName | str)


def _narrow(variables: Mapping[str, _Options], test: ast.expr, *, outcome: bool) -> dict[str, _Options]:
    """Return what the variables may be where a test has had this outcome."""
    narrowed = dict(variables)
    for variable in variables.keys() & {node.id for node in ast.walk(test) if isinstance(node, ast.Name)}:
        guard = Guard(variable, test, outcome)
        options: _Options = []
        for option in variables[variable]:
            if isinstance(option, _PodName):
                options.append(_PodName((*option.guards, guard)))
            elif isinstance(option, _Pods) and _may_name_pod(option):
                options.append(replace(option, read=replace(option.read, guards=(*option.read.guards, guard))))
            elif not (isinstance(option, str) and guard.excludes(option)):
                options.append(option)
        narrowed[variable] = options
    return narrowed


def _is_list(part: _Part) -> bool:
    return isinstance(part.shape, Each) and not part.shape.kind


def _list_names(shape: Mapping[str, Shape]) -> list[str]:
    extras = shape.extras if isinstance(shape, RecordShape) else set()
    return [name for name in shape if name not in extras]
