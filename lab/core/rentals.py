"""What became of the rented nodes of a command, and what they cost."""

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal
from enum import Enum, auto

from lab.core.formatting import count

MINIMUM_BILLED_S = 60.0
MINIMUM_DOLLARS = Decimal("0.01")


class RentalState(Enum):
    """How a rental ended. DELETED needs the API's confirmation for the node and for all that belongs to it."""

    NOT_CREATED = auto()
    DELETED = auto()
    KEPT = auto()
    UNCONFIRMED = auto()


@dataclass(frozen=True, slots=True)
class Rental:
    """The end of one rented node. ``dollars`` is known only for a deleted one."""

    state: RentalState
    dollars: Decimal = Decimal(0)
    noun: str = "node"
    """What the provider calls a node."""
    companion: str = ""
    """What is deleted with it, such as a firewall."""


def compute_charge(hourly_price: Decimal, seconds: float) -> Decimal:
    """Return the US dollars for one droplet. DigitalOcean bills by the second, but at least a minute and a cent."""
    billed_s = Decimal(max(MINIMUM_BILLED_S, seconds))
    return max(MINIMUM_DOLLARS, hourly_price * billed_s / 3600)


def describe_rentals(rentals: Sequence[Rental]) -> list[str]:
    if not rentals:
        return []
    noun = rentals[0].noun
    companion = rentals[0].companion
    states = [rental.state for rental in rentals]
    if set(states) == {RentalState.NOT_CREATED}:
        return [f"No {noun} was created, so nothing is billed."]
    lines = []
    if deleted := states.count(RentalState.DELETED):
        subject = count(deleted, noun)
        if companion:
            subject += f" and its {companion}" if deleted == 1 else f" and their {companion}s"
        dollars = sum(rental.dollars for rental in rentals)
        lines.append(f"Deleted {subject}. Cost: about ${dollars:.2f}.")
    if kept := states.count(RentalState.KEPT):
        lines.append(f"Kept {count(kept, noun)}. Billing continues until you run `lab down`.")
    if unconfirmed := states.count(RentalState.UNCONFIRMED):
        lines.append(f"The cleanup of {count(unconfirmed, noun)} is not confirmed. Billing may continue: run `lab gc`.")
    return lines
