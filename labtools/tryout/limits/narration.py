"""Say what happened in a round, and what is tried next."""

from labtools.tryout.limits.choice import NO_LIMIT, Purpose, Trial, TrialOutcome
from labtools.tryout.limits.search import Search, is_cut_short
from labtools.tryout.limits.state import SearchStatus
from labtools.tryout.limits.trials import Target

_PURPOSES = {
    Purpose.PROBE: ", to see whether memory is the cause",
    Purpose.CONTROL: ", to see whether it fails again",
}


def format_limit(limit_mib: float) -> str:
    """Return a quantity such as ``128Mi``, or ``none``."""
    return "none" if limit_mib == NO_LIMIT else f"{round(limit_mib, 1):g}Mi"


def describe_limit(limit_mib: float) -> str:
    """Return ``with 128Mi`` or ``without a limit``."""
    return "without a limit" if limit_mib == NO_LIMIT else f"with {format_limit(limit_mib)}"


def describe_trial(trial: Trial) -> str:
    if is_cut_short(trial):
        return "ran until the round ended early"
    if trial.outcome is TrialOutcome.UNDECIDED:
        if trial.failed_with:
            return f"failed, maybe because of {', '.join(trial.failed_with)}"
        return "not ready yet" if trial.is_slow else trial.detail
    if trial.outcome is TrialOutcome.UNSETTLED:
        return f"not settled after {trial.duration_s:g} s"
    if trial.outcome in (TrialOutcome.THRASHED, TrialOutcome.OUTGROWING):
        return trial.detail
    if trial.outcome is TrialOutcome.BLOCKED:
        return "depends on another container"
    if trial.outcome is TrialOutcome.KILLED and trial.detail:
        return trial.detail
    if trial.is_slow and trial.outcome is not TrialOutcome.STARVED:
        return f"not ready after {trial.duration_s:g} s"
    if trial.outcome.is_failure and trial.run_s is not None:
        return f"{trial.outcome.value} after {trial.run_s:.0f} s"
    return str(trial.outcome.value)


def describe_round(search: Search) -> list[str]:
    """Return a line for each limit that the last round has tested, except those that it has only confirmed again."""
    number = len(search.rounds)
    lines = []
    for target, item in search.targets.items():
        if len(item.trials) < number:
            continue
        trial = item.trials[-1]
        if item.status is SearchStatus.FOUND and target in search.found_before:
            continue
        result = f"{target.title} {describe_limit(trial.limit_mib)}: {describe_trial(trial)}"
        lines.append(f"round {number}: {result}; {_describe_next(search, target)}")
    return lines


def _describe_next(search: Search, target: Target) -> str:
    item = search.targets[target]
    if item.status is SearchStatus.FOUND:
        return "keeping that"
    if item.is_given_up or not search.needs_round:
        return "giving up"
    if item.is_waiting:
        return "waiting for other containers"
    limit_mib = search.read_next_limit(target)
    text = "trying again" if limit_mib == item.trials[-1].limit_mib else f"trying {format_limit(limit_mib)}"
    if item.obstacle and item.wish.purpose is not Purpose.PROBE:
        text += " (the highest allowed)"
    if search.duration_s != search.rounds[-1].duration_s:
        text += f" for {search.duration_s:g} s"
    return text + _PURPOSES.get(item.wish.purpose, "")
