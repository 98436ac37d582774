"""A behaviour of the proved system that is built step by step, for any concrete cluster."""

import itertools
from collections.abc import Callable
from dataclasses import fields
from operator import attrgetter
from typing import NamedTuple

from cluster import Lock, Message, Node, Refused
from logic import Function, Table, Term, variables
from system import State, Step, World, initial, permit


class TracedWorld(World):
    """Its nodes, locks and messages are those that a trace has named. It notes the conditions that do not hold."""

    def __init__(self, slots_per_epoch: int, first_lock: Lock) -> None:
        super().__init__()
        self.members: dict[str, list[Term]] = {"Node": [], "Message": [], "Lock": [first_lock]}
        self.thresholds: dict[Lock, int] = {}
        self.broken_rules: list[str] = []
        self.broken_assumptions: set[str] = set()
        self.every = self.for_all
        self.kind, self.source, self.height = attrgetter("kind"), attrgetter("source"), attrgetter("height")
        self.lock_of = self.group_lock = attrgetter("lock")
        self.first_lock, self.begins_after = first_lock, attrgetter("begins_after")
        self.member = lambda n, q: n.lock == q.lock and n.operator in q.operators
        self.is_threshold = lambda q: len(q.operators) >= self.thresholds[q.lock]
        self.slots_per_epoch = slots_per_epoch
        self.epoch = lambda t: t // slots_per_epoch
        self.last_slot = lambda e: (e + 1) * slots_per_epoch - 1

    def for_all(self, function: Function) -> bool:
        choices = itertools.product(*(self.members[sort] for _, sort in variables(function)))
        return all(itertools.starmap(function, choices))

    def rule(self, name: str, condition: Term = True, otherwise: Term = True) -> Term:
        if otherwise is True and not condition:
            self.broken_rules.append(name)
        return condition

    def assume(self, name: str, condition: Term = True, otherwise: Term = True) -> Term:
        """The code cannot keep an assumption, so the trace goes on. The node counts as a liar from then on."""
        if not condition:
            self.broken_assumptions.add(name)
        return True


class Behaviour(NamedTuple):
    """Each step gives a new behaviour, so a search can try several."""

    world: TracedWorld
    state: State
    # Each with the node that has broken it.
    broken_assumptions: frozenset[tuple[str, Node]] = frozenset()

    def then(self, step: Callable[..., Step], *arguments: Term) -> Behaviour:
        w = self.world
        w.broken_rules, w.broken_assumptions = [], set()
        conditions, after = step(w, self.state, *arguments)
        if not all(conditions):
            raise Refused(f"{step.__name__} breaks {w.broken_rules or 'a condition'}")
        # Only the steps of a node have assumptions, and the node is their first argument.
        broken = {(name, arguments[0]) for name in w.broken_assumptions}
        return Behaviour(w, after, self.broken_assumptions | broken)

    def permitting(self, n: Node, m: Message, relevant: list[Message]) -> Behaviour:
        """The step `permit` quantifies only over what the node has on record or has lost, which must be `relevant`."""
        members = self.world.members
        every, members["Message"] = members["Message"], relevant
        try:
            return self.then(permit, n, m)
        finally:
            members["Message"] = every


def begin(world: TracedWorld, now: int) -> Behaviour:
    blank: dict[str, Term] = {field.name: lambda *_: -1 for field in fields(State)}
    blank |= {"now": now, "successor": lambda c: c}
    state = initial(world, State(**blank))
    return Behaviour(world, State(**{name: Table(it) if callable(it) else it for name, it in vars(state).items()}))
