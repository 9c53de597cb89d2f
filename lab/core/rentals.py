"""What became of the droplets of a command, and what they cost."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal
from enum import Enum, auto

from lab.core.formatting import count

MINIMUM_BILLED_S = 60.0
MINIMUM_DOLLARS = Decimal("0.01")


class RentalState(Enum):
    """How a rental ended. DELETED needs the API's confirmation for the droplet and for all that belongs to it."""

    NOT_CREATED = auto()
    DELETED = auto()
    KEPT = auto()
    UNCONFIRMED = auto()


@dataclass(frozen=True, slots=True)
class Rental:
    """The end of one rented node. ``dollars`` is known only for a deleted one."""

    state: RentalState
    dollars: Decimal = Decimal(0)


def compute_charge(hourly_price: Decimal, seconds: float) -> Decimal:
    """Return the US dollars for one droplet. DigitalOcean bills by the second, but at least a minute and a cent."""
    billed_s = Decimal(max(MINIMUM_BILLED_S, seconds))
    return max(MINIMUM_DOLLARS, hourly_price * billed_s / 3600)


def describe_rentals(rentals: Sequence[Rental]) -> list[str]:
    """Return a line for each way in which the rentals ended."""
    states = [rental.state for rental in rentals]
    if set(states) == {RentalState.NOT_CREATED}:
        return ["No droplet was created, so nothing is billed."]
    lines = []
    if deleted := states.count(RentalState.DELETED):
        firewalls = "its firewall" if deleted == 1 else "their firewalls"
        dollars = sum(rental.dollars for rental in rentals)
        lines.append(f"Deleted {count(deleted, 'droplet')} and {firewalls}. Cost: about ${dollars:.2f}.")
    if kept := states.count(RentalState.KEPT):
        lines.append(f"Kept {count(kept, 'droplet')}. Billing continues until you run `lab down`.")
    if unconfirmed := states.count(RentalState.UNCONFIRMED):
        droplets = count(unconfirmed, "droplet")
        lines.append(f"The cleanup of {droplets} is not confirmed. Billing may continue: run `lab gc`.")
    return lines
