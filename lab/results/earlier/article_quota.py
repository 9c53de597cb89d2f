"""Recognize a measurement that had the article's quota beside one of the user, where the lab now omits it."""

from lab.experiment.model import Experiment
from lab.results.store import Attempt
from lab.stages.quota import has_default_quota

QUOTA_INPUT = "manifest/quota"


def has_omitted_quota(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a measurement had the article's quota, and a new one would not, although nobody has said so."""
    had_quota = attempt.stage == "quota" and QUOTA_INPUT in attempt.stamp.inputs
    return had_quota and experiment.get_settings("quota").default_quota is None and not has_default_quota(experiment)
