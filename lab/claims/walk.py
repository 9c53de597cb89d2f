"""Check a claim against the shape of its stage's view, without a measurement.

The walk finds wrong names, the texts that stand for pods, and the values that the claim may read. It takes every
branch. Only the evaluator can tell which values a verdict has really read.
"""

import ast
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from lab.claims.api_objects import ApiShape
from lab.claims.expressions import compile_expression
from lab.claims.kill_counts import OOM_KILLS, counts_kills
from lab.claims.language import Claim, list_expressions
from lab.core.reads import Keys, Read
from lab.stages.common.values.declarations import Choices, Each, PodNames, RecordShape, Shape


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
    is_in_filter: bool = False
    """Whether it stands in the ``if`` of a comprehension."""

    @property
    def is_exclusion(self) -> bool:
        """Whether a comprehension leaves out this pod, as in ``for p in evicted if p != 'big'``."""
        operators = self.comparison.ops if isinstance(self.comparison, ast.Compare) else []
        return self.is_in_filter and any(isinstance(operator, ast.NotEq | ast.NotIn) for operator in operators)


@dataclass(frozen=True, slots=True)
class _Part:
    """A part of the view. It ``is_head`` if only the first pods of a list are left, as in ``evicted[:2]``."""

    shape: Shape
    keys: Keys
    is_head: bool = False

    @property
    def depth(self) -> int | None:
        """0 for the name of a pod, 1 for a list of names, 2 for a list of those, and otherwise None."""
        return self.shape.depth if isinstance(self.shape, PodNames) else None

    @property
    def has_keys(self) -> bool:
        return isinstance(self.shape, Mapping) or (isinstance(self.shape, Each) and bool(self.shape.kind))


type _Options = list[_Part | _Options | str | None]
"""What an expression may evaluate to: parts of the view, lists that the claim builds, and constant texts.

None is anything else.
"""


class Walk:
    """The findings about one claim. ``reads`` leaves out the effect, which decides no verdict."""

    def __init__(self, claim: Claim, shape: Mapping[str, Shape]) -> None:
        self.unknown_names: list[str] = []
        self.unknown_choices: list[str] = []
        """An error for each text that should be one of some fixed words, such as the kinds of events."""
        self.mentions: list[Mention] = []
        self.reads: list[Read] = []
        self.filtered: set[Read] = set()
        """The reads that the ``if`` of a comprehension may skip."""
        self._view = _Part({**shape, "minor": None, "version": None}, ())
        self._is_in_filter = False
        for text in (claim.predict, claim.falsify):
            self._flatten(self._resolve(compile_expression(text), {}))
        if counts_kills(list_expressions(claim)[:2]):
            self.reads += [replace(read, is_counted=True) for read in self.reads if read.name == OOM_KILLS]
        reads = list(dict.fromkeys(self.reads))
        for expression in list_expressions(claim)[2:]:
            self._resolve(expression, {})
        self.reads = reads

    @property
    def errors(self) -> list[str]:
        """A message for each name and each text that the view cannot have."""
        return list(dict.fromkeys([*self.unknown_names, *self.unknown_choices]))

    def _resolve(self, node: ast.AST, variables: Mapping[str, _Options]) -> _Options:
        """Record what an expression reads, and return what it may evaluate to."""
        match node:
            case ast.Constant(value=str(text)):
                return [text]
            case ast.Name(id=name):
                return variables[name] if name in variables else self._select([self._view], [name], node)
            case ast.Attribute():
                return self._select(self._resolve(node.value, variables), [node.attr], node)
            case ast.Subscript(slice=ast.Slice(upper=upper)):
                self._resolve(node.slice, variables)
                return [_slice(option, upper) for option in self._resolve(node.value, variables)]
            case ast.Subscript(slice=key):
                owners = self._resolve(node.value, variables)
                if isinstance(key, ast.Constant):
                    items = self._select(owners, [str(key.value)], node)
                else:
                    items = self._select(owners, self._resolve(key, variables))
                # A list of the claim can have texts of different meanings.
                return [None if isinstance(item, str) else item for item in items]
            case ast.List() | ast.Tuple():
                return [self._resolve_all(node.elts, variables)]
            case ast.ListComp() | ast.GeneratorExp():
                return [self._resolve_comprehension(node, variables)]
            case ast.IfExp():
                self._flatten(self._resolve(node.test, variables))
                return self._resolve_all([node.body, node.orelse], variables)
            case ast.Call(func=ast.Name(id="len" | "list" | "sorted" | "min" | "max" as function)):
                arguments = self._resolve_all(node.args, variables)
                if function in ("len", "sorted"):
                    self._count(arguments)
                items = self._iterate(arguments)
                return [items] if function in ("list", "sorted") else [None, *self._flatten(items)]
            case ast.Compare(ops=[ast.In() | ast.NotIn()]):
                self._resolve_membership(node, variables)
                return [None]
        return self._resolve_operation(node, variables)

    def _resolve_all(self, nodes: Sequence[ast.expr], variables: Mapping[str, _Options]) -> _Options:
        return [option for node in nodes for option in self._resolve(node, variables)]

    def _resolve_operation(self, node: ast.AST, variables: Mapping[str, _Options]) -> _Options:
        children = [*node.args, *node.keywords] if isinstance(node, ast.Call) else ast.iter_child_nodes(node)
        sides = [self._resolve(child, variables) for child in children if isinstance(child, ast.expr | ast.keyword)]
        operands = [option for side in sides for option in side]
        leaves = self._flatten(operands)
        if isinstance(node, ast.BinOp | ast.BoolOp):
            return _join(operands)
        self._check_choices(leaves)
        self._compare_lists(operands)
        if _tests_equality(node):
            for left, right in pairwise(sides):
                self._mention(node, left, right)
                self._mention(node, right, left)
        return [None]

    def _resolve_comprehension(self, node: ast.ListComp | ast.GeneratorExp, outer: Mapping[str, _Options]) -> _Options:
        variables = dict(outer)
        first_read = len(self.reads)
        was_in_filter = self._is_in_filter
        for clause in node.generators:
            iterable = self._resolve(clause.iter, variables)
            self._count(iterable)
            variables[ast.unparse(clause.target)] = self._iterate(iterable)
            self._is_in_filter = True
            self._flatten(self._resolve_all(clause.ifs, variables))
            self._is_in_filter = was_in_filter
        items = self._resolve(node.elt, variables)
        if any(clause.ifs for clause in node.generators):
            self.filtered.update(set(self.reads[first_read:]) - set(self.reads[:first_read]))
        return items

    def _resolve_membership(self, node: ast.Compare, variables: Mapping[str, _Options]) -> None:
        keys = self._resolve(node.left, variables)
        first_read = len(self.reads)
        containers = self._resolve(node.comparators[0], variables)
        if isinstance(node.left, ast.Constant):
            self._record_search(containers, str(node.left.value), first_read)
        self._flatten(keys)
        if any(isinstance(option, _Part) and option.depth == 0 for option in containers):
            # It looks for a part of a name.
            return
        mappings = [option for option in containers if isinstance(option, _Part) and option.has_keys]
        members = self._select([*mappings], keys)
        self.reads += [Read.locate(member.keys) for member in members if isinstance(member, _Part)]
        lists = [option for option in containers if option not in mappings]
        self._mention(node, keys, lists)
        self._mention(node, [option for option in lists if isinstance(option, list)], keys)
        self._check_choices(self._flatten(keys + lists))
        self._count(lists, keys)
        self._compare_lists(keys + lists)

    def _record_search(self, containers: _Options, item: str, first_read: int) -> None:
        """Note that the lists and API messages which were read since ``first_read`` are only searched for one text."""
        parts = [option for option in containers if isinstance(option, _Part) and not option.is_head]
        lists = [Read.locate(part.keys) for part in parts if part.depth == 1 or isinstance(part.shape, Choices)]
        lists += [read for part in parts if (read := Read.locate(part.keys)).value == "step.message"]
        recent = self.reads[first_read:]
        self.reads[first_read:] = [replace(read, item=item) if read in lists else read for read in recent]

    def _mention(self, comparison: ast.AST, side: _Options, other_side: _Options) -> None:
        others = self._flatten(other_side)
        parts = [other for other in others if isinstance(other, _Part) and other.depth is not None]
        is_entry = bool(parts) and len(parts) == len(others)
        of_containers = [isinstance(part.shape, PodNames) and part.shape.has_containers for part in parts]
        mention = Mention(
            text="",
            is_pod=is_entry and not any(of_containers),
            lists=tuple(Read.locate(part.keys) for part in parts),
            is_container=is_entry and all(of_containers),
            comparison=comparison,
            is_in_filter=self._is_in_filter,
        )
        self.mentions += [replace(mention, text=leaf) for leaf in self._flatten(side) if leaf and isinstance(leaf, str)]

    def _check_choices(self, leaves: _Options) -> None:
        texts = [leaf for leaf in leaves if isinstance(leaf, str)]
        for choices in [leaf.shape for leaf in leaves if isinstance(leaf, _Part)]:
            if isinstance(choices, Choices):
                available = ", ".join(map(repr, choices.names))
                unknown = [text for text in texts if text not in choices.names]
                self.unknown_choices += [f"unknown {choices.kind} {text!r}; available: {available}" for text in unknown]

    def _count(self, options: _Options, names: _Options | None = None, length: int = 0, depth: int = 1) -> None:
        """Record that the claim depends on whether these pods, or any, are in a list at all."""
        pods = [name if isinstance(name, str) else None for name in names or [None]]
        for option in options:
            if isinstance(option, _Part) and option.depth == depth and not option.is_head:
                read = Read.locate(option.keys)
                self.reads += [replace(read, is_counted=True, pod=pod, length=length) for pod in pods]

    def _compare_lists(self, operands: _Options) -> None:
        for names in _list_literals(operands):
            for depth in (1, 2):
                self._count(operands, names, len(names), depth)

    def _flatten(self, options: _Options) -> _Options:
        """Return the texts and single values among the options. Using a whole record reads its listed values."""
        leaves: _Options = []
        for option in options:
            if isinstance(option, list):
                leaves += self._flatten(option)
            elif isinstance(option, _Part) and isinstance(option.shape, Mapping | Each):
                self._flatten(self._select([option], [None]))
                leaves.append(None)
            else:
                leaves.append(option)
        return leaves

    def _iterate(self, options: _Options) -> _Options:
        """Return the items of lists. A mapping gives its keys, which are unknown."""
        items: _Options = []
        for option in options:
            has_keys = isinstance(option, _Part) and option.has_keys
            items += [None] if has_keys else self._select([option], [None])
        return items

    def _select(self, options: _Options, keys: _Options, node: ast.expr | None = None) -> _Options:
        """Return the members with these keys. A key that is written in ``node`` has to exist."""
        selected: _Options = []
        for option in options:
            if isinstance(option, _Part):
                for key in keys:
                    selected += self._select_key(option, key if isinstance(key, str) else None, node)
            else:
                selected += option if isinstance(option, list) else [None]
        return selected

    def _select_key(self, part: _Part, key: str | None, node: ast.expr | None) -> _Options:
        shape = part.shape
        # A claim may test for any other key, but the lab reads only some slices.
        if key is not None and (node or (isinstance(shape, Each) and shape.kind == "slice")):
            self._check_key(shape, key, node)
        if isinstance(shape, PodNames):
            return [replace(part, shape=replace(shape, depth=shape.depth - 1)) if shape.depth else None]
        if isinstance(shape, Each):
            if shape.kind.endswith("pod") and key is not None:
                self.mentions.append(Mention(key, is_pod=True))
            return [self._enter(part, key if shape.kind else None, shape.item)]
        if not isinstance(shape, Mapping):
            return [part]
        extras = shape.extras if isinstance(shape, RecordShape) else ()
        names = [name for name in shape if name not in extras] if key is None else [key]
        return [self._enter(part, name, shape.get(name)) for name in names]

    def _enter(self, parent: _Part, key: str | None, shape: Shape) -> _Part:
        part = _Part(shape, (*parent.keys, key))
        if not isinstance(shape, Mapping | Each):
            self.reads.append(Read.locate(part.keys))
        return part

    def _check_key(self, shape: Shape, key: str, node: ast.expr | None) -> None:
        if isinstance(shape, Mapping) and key in shape:
            return
        owner = ast.unparse(node.value) if isinstance(node, ast.Attribute | ast.Subscript) else ""
        # Extended resources, such as example.com/gpu, depend on the node.
        is_extended = isinstance(shape, Each) and shape.kind != "slice" and "/" in key
        if isinstance(shape, Each) and shape.names is not None and key not in shape.names and not is_extended:
            available = ", ".join(shape.names) or "none (an upgrade needs --path)"
            self.unknown_names.append(f"unknown {shape.kind} {key}; available: {available}")
        elif isinstance(shape, Choices) and isinstance(node, ast.Attribute):
            self.unknown_names.append(f"{owner} has no {key}; write {key!r} in {owner}")
        elif isinstance(shape, Mapping):
            problem = f"{owner} has no {key}" if owner else f"unknown name {key}"
            error = f"{problem}; available: {', '.join(sorted(shape))}"
            if not isinstance(shape, ApiShape):
                self.unknown_names.append(error)
            elif isinstance(node, ast.Attribute):
                self.unknown_names.append(f"{error}. If it is a field of a newer Kubernetes, write [{key!r}]")


def list_words(claim: Claim) -> set[str]:
    """Return the attributes and keys in a claim's expressions. They include the name of every value that it names."""
    words = set()
    for expression in list_expressions(claim):
        for node in ast.walk(expression):
            match node:
                case ast.Attribute(attr=word) | ast.Constant(value=str(word)):
                    words.add(word)
    return words


def _tests_equality(node: ast.AST) -> bool:
    match node:
        case ast.Compare(ops=operators):
            return all(isinstance(operator, ast.Eq | ast.NotEq) for operator in operators)
        case ast.Call(func=ast.Name(id="same")):
            return True
    return False


def _slice(option: _Part | _Options | str | None, end: ast.expr | None) -> _Part | _Options | None:
    """A part of a text is another text."""
    if isinstance(option, _Part) and option.depth is not None:
        return replace(option, is_head=isinstance(end, ast.Constant) and option.depth == 1) if option.depth else None
    return None if isinstance(option, str) else option


def _list_literals(options: _Options) -> list[_Options]:
    """Return every list of texts that the claim builds, also inside other lists."""
    literals = []
    for option in options:
        if isinstance(option, list):
            has_texts = any(isinstance(item, str) for item in option)
            literals += [option] if has_texts else _list_literals(option)
    return literals


def _join(operands: _Options) -> _Options:
    """Return what ``+`` or ``or`` makes of lists. The sum of two texts is another text."""

    def is_list(option: object) -> bool:
        is_measured = isinstance(option, _Part) and (bool(option.depth) or isinstance(option.shape, Choices))
        return is_measured or isinstance(option, list)

    return [option if is_list(option) else None for option in operands]
