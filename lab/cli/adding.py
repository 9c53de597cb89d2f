"""`lab summary --add`: check the attempts of other folders, store them, and say what became of them."""

from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from lab.cli.reader import Reader
from lab.core.formatting import count
from lab.core.model import ResultsError, UsageError
from lab.experiment.model import Experiment
from lab.report.omissions import describe_mixed, format_detail
from lab.results.choice import (
    format_attempt,
    get_choice_key,
    get_facts,
    rank,
)
from lab.results.contrast import combine, contrast, list_doubts
from lab.results.grid import build_grid
from lab.results.identity.compare import name_inputs
from lab.results.identity.stored import identify, list_changes
from lab.results.importing import Offer, plan_import, store_offers
from lab.results.pool import pool
from lab.results.reading import read
from lab.results.store import QUICK_RUN, Attempt, Store
from lab.terminal import console

_REMEDIES = (
    format_detail("if your attempts are outdated, add those of all versions at once, or first measure them again"),
    format_detail("if the others are, add them to another folder with --results; `lab diff` compares two folders"),
)


def add_results(folders: Sequence[Path], reader: Reader, store: Store) -> None:
    """Import the attempts of all folders, or none of them."""
    offered = []
    for folder in folders:
        attempts = _list_all(Store(folder), reader)
        if not attempts:
            raise UsageError(f"--add {folder}: no results found")
        reader.check_offered(folder, attempts)
        if all(_is_of_other_experiment(attempt, reader) for attempt in attempts):
            raise ResultsError(
                f"--add changed nothing: {folder} has results of another experiment. They record no claim and no pod "
                f"of {reader.experiment.folder}. Name their experiment, as in `lab summary FOLDER --add {folder}`"
            )
        offered += attempts
    known = _list_all(store, reader)
    offers = plan_import(offered, known, reader.claims)
    new = [offer.attempt for offer in offers if offer.is_new]
    if problems := _list_problems(known, new, reader.experiment):
        raise ResultsError("\n".join(["--add changed nothing. With these attempts:", *problems, *_REMEDIES]))
    stored = store_offers(offers, store)
    report_offers(offers, known)
    _report_replacements(known, new, reader.experiment)
    _report_contrast(known, stored, reader)


def _is_of_other_experiment(attempt: Attempt, reader: Reader) -> bool:
    """Return whether an attempt records none of the experiment's claims and none of its pods."""
    experiment = reader.experiment
    claims = {claim.digest for claim in reader.claims.claims}
    if experiment.load_error or claims.intersection(attempt.claim_digests or ()):
        return False
    if identify(attempt, experiment).experiment_error:
        # The experiment has no settings for this stage.
        return True
    pods = {f"manifest/{name}" for name in experiment.cases if not experiment.is_built_in(name)}
    measured = pods.intersection(attempt.stamp.inputs)
    return measured <= set(list_changes(attempt, experiment))


def _list_all(store: Store, reader: Reader) -> list[Attempt]:
    return store.attempts(on_damaged_reference=reader.report_damaged_reference) + store.attempts(quick=True)


def _list_problems(known: Sequence[Attempt], new: Sequence[Attempt], experiment: Experiment) -> list[str]:
    """Return why the summary would refuse the results afterwards, or which newer attempts have other inputs."""
    before = {get_choice_key(attempt): attempt for attempt in _choose_own(known, experiment)}
    after = _choose_own([*known, *new], experiment)
    problems = describe_mixed(build_grid([*known, *new], experiment))
    if not before and after and _would_hide_current_reference(known, after, experiment):
        names = name_inputs(list_changes(after[0], experiment))
        text = f"the summary would open with {format_attempt(after[0])}, which differs in {names}"
        problems.append(format_detail(text))
    for attempt in _choose_own(new, experiment):
        old = before.get(get_choice_key(attempt), attempt)
        if rank(old) <= rank(attempt) or list_changes(old, experiment):
            continue
        if changes := list_changes(attempt, experiment):
            names = name_inputs(changes)
            text = f"{format_attempt(attempt)} differs in {names} from your {format_attempt(old)}"
            problems.append(format_detail(text))
    return problems


def _would_hide_current_reference(
    known: Sequence[Attempt], user_attempts: Sequence[Attempt], experiment: Experiment
) -> bool:
    """The user's results come before the reference, even if none of them fits the files."""
    if not all(list_changes(attempt, experiment) for attempt in user_attempts):
        return False
    return not all(list_changes(attempt, experiment) for attempt in build_grid(known, experiment).chosen)


def _choose_own(attempts: Sequence[Attempt], experiment: Experiment) -> list[Attempt]:
    user_attempts = [attempt for attempt in attempts if not attempt.is_reference]
    return list(build_grid(user_attempts, experiment).chosen)


def _report_replacements(known: Sequence[Attempt], new: Sequence[Attempt], experiment: Experiment) -> None:
    before = _list_pooled(known, experiment)
    after = {attempt.measurement for attempt in _list_pooled([*known, *new], experiment)}
    if replaced := sum(attempt.measurement not in after for attempt in before):
        console.note(f"--add: {count(replaced, 'attempt')} of yours replaced by a newer one.")
    keys = {get_choice_key(attempt) for attempt in before if attempt.measurement in after}
    valid = [attempt for attempt in new if attempt.is_counted and not attempt.is_reference]
    if older := sum(get_choice_key(attempt) in keys and attempt.measurement not in after for attempt in valid):
        console.note(f"--add: {count(older, 'added attempt')} with other inputs or nodes than yours, and in no table.")


def _list_pooled(attempts: Sequence[Attempt], experiment: Experiment) -> list[Attempt]:
    return build_grid([attempt for attempt in attempts if not attempt.is_reference], experiment).pooled


def _report_contrast(known: Sequence[Attempt], stored: Sequence[Attempt], reader: Reader) -> None:
    """Say how the added attempts that reports show differ from the user's earlier ones of their stages."""
    experiment = reader.experiment
    before = _choose_own(known, experiment)
    contrasts = []
    for attempt in _choose_own([*known, *stored], experiment):
        if attempt not in stored:
            continue
        added = read(attempt, reader.claims, experiment)
        peers = [peer for peer in before if peer.stage == attempt.stage]
        peers.sort(key=lambda peer: (get_facts(peer) != get_facts(added), peer.cell != added.cell))
        peer = read(peers[0], reader.claims, experiment) if peers else None
        result = pool([added])
        contrasts.append(contrast(pool([peer]), result, experiment) if peer else list_doubts(result))
    combined = combine(contrasts)
    if differences := combined.list_differences():
        console.note(f"--add: your attempts and the added ones differ in {', '.join(differences)}.")
    for text in (*combined.disturbances, *combined.warnings):
        console.warn(text)


def report_offers(offers: Sequence[Offer], known: Sequence[Attempt]) -> None:
    """Count each offer once. A copy of a ``known`` attempt that counts is a duplicate, whatever the claims are now."""
    valid = {attempt.measurement for attempt in known if attempt.is_counted}
    added = 0
    duplicates = 0
    exclusions: Counter[str] = Counter()
    for offer in offers:
        attempt = offer.attempt
        if not attempt.is_counted and attempt.measurement not in valid:
            exclusions["; ".join(attempt.exclusion_reasons) or QUICK_RUN] += 1
        elif offer.is_new:
            added += 1
        else:
            duplicates += 1
    text = f"{count(added, 'attempt')} added"
    if reference := sum(offer.is_new and offer.attempt.is_counted and offer.attempt.is_reference for offer in offers):
        text += f" ({reference} as reference, because they came with the lab)"
    console.note(f"--add: {text}, {duplicates} already here, {exclusions.total()} not counted.")
    for reason, number in exclusions.items():
        console.warn(f"{count(number, 'attempt')} not counted: {reason}")
