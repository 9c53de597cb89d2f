"""Where the search for one limit stands."""

import enum
from dataclasses import dataclass, field

from labtools.tryout.limits.bounds import Obstacle
from labtools.tryout.limits.choice import Trial, Wish


class SearchStatus(enum.Enum):
    """Whether the search for one limit goes on, and how it has ended."""

    OPEN = enum.auto()
    FOUND = enum.auto()
    LOWER_BOUND = enum.auto()
    """It has survived a limit, but may need more in a longer watch."""
    AT_BOUND = enum.auto()
    """It has failed under the highest limit that is allowed."""
    OTHER_PROBLEM = enum.auto()


@dataclass(slots=True, kw_only=True)
class LimitSearch:
    """The search for one limit. ``limit_mib`` is that of the next round; ``obstacle`` keeps it below ``wish``.

    ``trials`` has one trial for each round until the search was given up.
    """

    limit_mib: float
    wish: Wish
    status: SearchStatus = SearchStatus.OPEN
    trials: list[Trial] = field(default_factory=list)
    obstacle: Obstacle | None = None
    is_waiting: bool = False
    """Whether other containers have to go first."""

    @property
    def is_given_up(self) -> bool:
        return self.status not in (SearchStatus.OPEN, SearchStatus.FOUND)
