"""Parse the claims in CLAIM.md and evaluate them against the view of a stage."""

import ast
import functools
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import yaml

from lab.claims.code_blocks import CodeBlock, find_code_blocks
from lab.claims.expressions import ExpressionError, Result, compile_expression, evaluate_condition, evaluate_expression
from lab.core.model import Cell, Judgement, UsageError, Verdict, sha256_json
from lab.core.reads import Read
from lab.manifest.yaml_values import read_values

_REQUIRED = ("id", "stage", "title", "when", "predict", "falsify")
_KEYS = (*_REQUIRED, "source", "headline", "cause", "effect")
_EFFECT_REQUIRED = ("label", "show")
_EFFECT_KEYS = (*_EFFECT_REQUIRED, "good")
_EXPRESSIONS = ("when", "predict", "falsify")
_EFFECT_EXPRESSIONS = ("show", "good")
_KEBAB = re.compile(r"[a-z][a-z0-9]*(-[a-z0-9]+)*")
_HINTS = {
    "\u00a0": "replace the no-break space with a space",
    "\n---": "put each claim in its own block, without ---",
    "\n\t": "indent with spaces, not tabs",
}
EFFECT = "{effect}"
"""In a headline, the measured value of the claim's effect."""
NOT_MEASURED = "not measured"
STAND_IN = " (stand-in)"
"""It follows a measured value that a stand-in of the lab decides."""
NO_VALUE = "the raw output has no valid value for it"


@dataclass(frozen=True, slots=True, kw_only=True)
class EffectRow:
    """A row of a report's effects table. The expression ``show`` gives the value, and ``good`` its colour."""

    label: str
    show: str
    good: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Claim:
    """A claim that starts at ``line`` of CLAIM.md, and has its ``predict`` key on ``predict_line``.

    ``headline`` is shown for the versions that support it, as :mod:`lab.claims.headlines` decides, and ``cause``
    follows it. ``effect`` is shown for every version, regardless of ``when``.
    """

    id: str
    stage: str
    title: str
    when: str
    predict: str
    falsify: str
    source: str | None = None
    headline: str | None = None
    cause: str | None = None
    effect: EffectRow | None = None
    line: int
    predict_line: int = field(default=0, compare=False)

    @property
    def digest(self) -> str:
        """The SHA-256 of the id, stage and three expressions. Editing descriptive text does not change it."""
        return sha256_json({key: getattr(self, key) for key in ("id", "stage", *_EXPRESSIONS)})

    @property
    def falsify_digest(self) -> str:
        """The SHA-256 of the id and ``falsify``, which tells a counterexample even after an edit of ``predict``."""
        return sha256_json({"id": self.id, "falsify": self.falsify})


def parse_claims(
    text: str, warn: Callable[[str], None] = lambda text: None, on_error: Callable[[str], None] | None = None
) -> tuple[Claim, ...]:
    """Parse the ``yaml`` blocks, each a claim or a list of claims. Raise UsageError with all errors and their lines.

    ``warn`` receives what looks like a claim but is not read. With ``on_error``, the valid claims are returned.
    """
    claims: dict[str, Claim] = {}
    errors = []
    # A retired copy without `yaml` must not take the id of its successor.
    standard_first = sorted(find_code_blocks(text), key=lambda code_block: code_block.kind != "standard")
    for code_block in standard_first:
        try:
            for claim in _parse_code_block(code_block):
                if claim.id in claims:
                    first = claims[claim.id]
                    message = f"id {claim.id!r} is already used on line {first.line}; choose another"
                    raise _make_error(claim.line, message)
                claims[claim.id] = claim
                if EFFECT in (claim.headline or "") and claim.effect is None:
                    warn(_locate(claim.line, f"the headline is not shown: it has {EFFECT}, so add an `effect`"))
                if claim.cause and claim.headline is None:
                    warn(_locate(claim.line, "the cause is not shown: it follows a `headline`, so add one"))
        except UsageError as error:
            if code_block.kind == "standard":
                errors.append(str(error))
            else:
                warn(f"{error}. This text is ignored")
    if not claims and not errors:
        errors.append(_locate(1, "no claim found; write each claim as a mapping in a ```yaml block"))
    if errors:
        if on_error is None:
            raise UsageError("\n".join(errors))
        on_error("\n".join(errors))
    if "\ufffd" in text:
        line = text.count("\n", 0, text.index("\ufffd")) + 1
        warn(_locate(line, "a character is not UTF-8 and is shown as \ufffd; save the file as UTF-8"))
    return tuple(sorted(claims.values(), key=lambda claim: claim.line))


def _parse_code_block(code_block: CodeBlock) -> list[Claim]:
    if not code_block.is_closed:
        raise _make_error(code_block.line - 1, "unclosed code block; close it with the fence that opens it")
    if code_block.kind == "foreign":
        raise _make_error(code_block.line, "if this is a claim, put it in a ```yaml block")
    return [_parse_claim(node, code_block.line) for node in _parse_mappings(code_block.text, code_block.line)]


def applies(claim: Claim, cell: Cell) -> bool:
    """Return whether the claim applies to the cell. Raise UsageError if ``when`` does not evaluate to a boolean."""
    result = _evaluate_when(claim.when, cell)
    if result.value is None:
        message = f"`when` of claim {claim.id} fails for {cell.name} (it can use minor, version and gate()): "
        raise _make_error(claim.line, message + result.reason)
    return bool(result.value)


@functools.lru_cache(maxsize=1024)
def _evaluate_when(expression: str, cell: Cell) -> Result:
    """Return the result of a ``when``, which many claims share and which reads no measurement."""
    return evaluate_condition(expression, cell, {})


def list_expressions(claim: Claim) -> list[ast.expr]:
    """Return the syntax trees of all expressions that read the view."""
    texts: list[str | None] = [claim.predict, claim.falsify]
    if claim.effect:
        texts += [claim.effect.show, claim.effect.good]
    return [compile_expression(text) for text in texts if text]


def judge(claim: Claim, cell: Cell, view: Mapping[str, Any] | None, problem: str = "") -> Judgement:
    """Return the verdict of a claim that :func:`applies` to the cell. Missing or invalid values give UNKNOWN.

    ``problem`` says why the view, or a value in it, is None. The cell's ``minor`` and ``version`` shadow its names.
    """
    reads: list[Read] = []
    measured = ""
    blame = None
    if view is None:
        verdict = Verdict.UNKNOWN
        reason = problem or "there is no record to judge"
    else:
        predicted = evaluate_condition(claim.predict, cell, view)
        falsified = evaluate_condition(claim.falsify, cell, view)
        verdict, reason = _decide_verdict(claim, predicted, falsified, problem)
        if verdict is Verdict.UNKNOWN:
            blame = (falsified if falsified.value is None else predicted).blame
        reads = falsified.trace.list_reads()
        measured = (falsified if verdict is Verdict.FALSIFIED else predicted).format_reads()
        if verdict is not Verdict.FALSIFIED:
            reads += predicted.trace.list_reads()
    distinct = tuple(dict.fromkeys(reads))
    return Judgement(
        claim=claim.id,
        verdict=verdict,
        reason=reason,
        claim_digest=claim.digest,
        falsify_digest=claim.falsify_digest,
        reads=distinct,
        measured=measured,
        blame=blame,
    )


def list_effect_reads(claim: Claim, cell: Cell, view: Mapping[str, Any]) -> list[Read]:
    return evaluate_expression(claim.effect.show, cell, view).trace.list_reads() if claim.effect else []


def _decide_verdict(claim: Claim, predicted: Result, falsified: Result, problem: str) -> tuple[Verdict, str]:
    if falsified.value is None:
        return Verdict.UNKNOWN, _explain_undecided(falsified, problem)
    if falsified.value and predicted.value:
        return Verdict.UNKNOWN, "claim contradicts itself"
    if falsified.value:
        return Verdict.FALSIFIED, f"falsified by {claim.falsify}{falsified.format_reads()}"
    if predicted.value is None:
        return Verdict.UNKNOWN, _explain_undecided(predicted, problem)
    if predicted.value:
        return Verdict.HELD, f"as predicted{predicted.format_reads()}"
    return Verdict.MISSED, f"predicted {claim.predict}{predicted.format_reads()}"


def _explain_undecided(result: Result, problem: str) -> str:
    if not result.lacks_cause:
        return result.reason
    return f"{result.reason}: {problem or NO_VALUE}"


def _locate(line: int, message: str) -> str:
    return f"CLAIM.md line {line}: {message}"


def _make_error(line: int, message: str) -> UsageError:
    return UsageError(_locate(line, message))


def _parse_mappings(code_block: str, first_line: int) -> list[yaml.MappingNode]:
    """Parse a block into YAML nodes, which unlike values keep line numbers and duplicate keys."""
    try:
        list(read_values(code_block))  # It limits nesting and aliases.
        root = yaml.compose(code_block, Loader=yaml.CSafeLoader)
    except yaml.YAMLError as error:
        raise _describe_yaml_error(error, code_block, first_line) from error
    nodes: list[Any] = root.value if isinstance(root, yaml.SequenceNode) else [root]
    for node in nodes:
        if not isinstance(node, yaml.MappingNode):
            line = first_line
            if node is not None:
                line += node.start_mark.line
            raise _make_error(line, "a yaml block must be a claim or a list of claims; fence other data as text")
    return nodes


def _describe_yaml_error(error: yaml.YAMLError, code_block: str, first_line: int) -> UsageError:
    line = first_line
    if mark := getattr(error, "problem_mark", None):
        # PyYAML reports an unterminated value after the last line.
        line += min(mark.line, code_block.count("\n"))
    problem = getattr(error, "problem", None) or error
    return _make_error(line, f"invalid YAML ({problem}); {_choose_hint(code_block)}")


def _choose_hint(code_block: str) -> str:
    for text, hint in _HINTS.items():
        if text in code_block:
            return hint
    return "quote strings that contain ': '"


def _parse_claim(node: yaml.MappingNode, first_line: int) -> Claim:
    line = first_line + node.start_mark.line
    values = _parse_fields(node, first_line, _KEYS, _REQUIRED)
    if _KEBAB.fullmatch(values["id"]) is None:
        raise _make_error(line, f"id {values['id']!r} is not in kebab-case (example: empty-block-is-burstable)")
    predict_key = next(key for key, _ in node.value if key.value == "predict")
    claim = Claim(**values, line=line, predict_line=first_line + predict_key.start_mark.line)
    for minor in range(28, 48):  # Report an invalid `when` now, not hours into a run.
        applies(claim, Cell(distro="upstream", version=f"v1.{minor}.0"))
    return claim


def _parse_fields(
    node: yaml.MappingNode, first_line: int, keys: Sequence[str], required: Sequence[str]
) -> dict[str, Any]:
    values: dict[str, Any] = {}
    for key_node, value_node in node.value:
        key = key_node.value
        line = first_line + key_node.start_mark.line
        if not isinstance(key, str) or key not in keys:
            shown = str(key)[:60]
            raise _make_error(line, f"unknown key {shown!r}; the keys are {', '.join(keys)}")
        if key in values:
            raise _make_error(line, f"duplicate key {key!r}; keep one")
        if key == "effect":
            if not isinstance(value_node, yaml.MappingNode):
                raise _make_error(line, "effect must have label and show")
            fields = _parse_fields(value_node, first_line, _EFFECT_KEYS, _EFFECT_REQUIRED)
            values[key] = EffectRow(**fields)
        else:
            values[key] = _parse_scalar(key, value_node, line)
    missing = [key for key in required if key not in values]
    if missing:
        subject = f"claim {values.get('id', '?')}" if required is _REQUIRED else "this effect"
        line = first_line + node.start_mark.line
        raise _make_error(line, f"{subject}: missing {', '.join(missing)}; add it")
    return values


def _parse_scalar(key: str, node: yaml.Node, line: int) -> str:
    if key == "when" and node.tag == "tag:yaml.org,2002:bool":
        return str(node.value.lower() in ("true", "yes", "on"))
    is_text = isinstance(node, yaml.ScalarNode) and node.tag == "tag:yaml.org,2002:str"
    if not is_text or not node.value.strip():
        raise _make_error(line, f"{key} must be a non-empty string; put it in quotes")
    if key not in (*_EXPRESSIONS, *_EFFECT_EXPRESSIONS):
        return str(node.value.strip())
    # Join the lines so that rewrapping an expression does not change the digest.
    lines = node.value.strip().splitlines()
    expression = " ".join(part.strip() for part in lines)
    try:
        compile_expression(expression)
    except ExpressionError as error:
        raise _make_error(line, f"{key} {expression[:120]!r} is not a valid expression: {error}") from error
    return expression
