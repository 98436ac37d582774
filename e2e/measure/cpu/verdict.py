"""Checks that the clusters performed their duties. Without that, a low CPU time means nothing."""

import statistics
from dataclasses import dataclass
from enum import IntEnum

from chain import Chain, Submissions
from spec import SLOT_SECONDS

# A busy machine can cost a slot.
REQUIRED_SHARE = 0.9


class ExitCode(IntEnum):
    MEASURED = 0
    WRONG = 1
    NOT_MEASURED = 2


@dataclass(frozen=True)
class Performance:
    """What a cluster submitted for the measured slots."""

    attestations_due: int
    attestations: Submissions
    aggregates: Submissions
    # From the head event to the attestation. None without attestations.
    median_delay_ms: float | None

    @property
    def has_attested(self) -> bool:
        return len(self.attestations) >= REQUIRED_SHARE * self.attestations_due


@dataclass(frozen=True)
class Problem:
    exit_code: ExitCode
    message: str


def performance(chain: Chain, slots: range) -> Performance:
    attestations = {duty: each for duty, each in chain.attestations.items() if duty.slot in slots}
    aggregates = {duty: each for duty, each in chain.aggregates.items() if duty.slot in slots}
    delays = [each.received_at - chain.announced_at[duty.slot] for duty, each in attestations.items()]

    return Performance(
        attestations_due=sum(len(chain.duties(slot)) for slot in slots),
        attestations=attestations,
        aggregates=aggregates,
        median_delay_ms=statistics.median(delays) * SLOT_SECONDS * 1000 if delays else None,
    )


def signatures_differ(ours: Submissions, theirs: Submissions) -> bool:
    return any(ours[duty].signature != theirs[duty].signature for duty in ours.keys() & theirs.keys())


def find_problem(current: Performance, previous: Performance | None) -> Problem | None:
    """Compares two clusters with the same keys. Without a previous program, only the number of attestations is checked."""
    if previous is not None and not previous.has_attested:
        return Problem(ExitCode.NOT_MEASURED, "the previous program missed too many attestations for a comparison")
    if not current.has_attested:
        return Problem(ExitCode.WRONG, "the current program missed too many attestations")
    if previous is None:
        return None

    if len(current.aggregates) < REQUIRED_SHARE * len(previous.aggregates) - 1:
        return Problem(ExitCode.WRONG, "the current program missed aggregates that the previous one published")
    if signatures_differ(current.attestations, previous.attestations):
        return Problem(ExitCode.WRONG, "the two programs' attestation signatures differ")
    if signatures_differ(current.aggregates, previous.aggregates):
        return Problem(ExitCode.WRONG, "the two programs' selection proofs differ")
    return None
