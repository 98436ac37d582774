"""The system that is proved: one validator, the honest nodes of all its locks, and every step that they can take.

Liars have no state, because they count as having signed everything. There is no consensus: any node may be asked to
sign any message at any time. `w.rule` marks what the code enforces, and `w.assume` what it cannot enforce. Both are
listed in docs/protocol/proof.md.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

from logic import Function, Term, both, choose, either, higher, implies, lower, no, put

# The three parts of a watermark. A message's kind is the part that its height counts for: TARGET for a vote, and SLOT
# for a block. A block has the source 0, so it surrounds nothing. The height -1 stands for `None`.
SOURCE, TARGET, SLOT = PARTS = (0, 1, 2)


class World:
    """What never changes. The proof leaves all of it open except for `axioms`, and a run chooses a small instance."""

    every: Callable[[Function], Term]  # The universal quantifier.
    kind: Function
    source: Function
    height: Function  # A vote's target epoch, or a block's slot.
    lock_of: Function  # A node is one operator's share in one lock, so an operator is a new node after each change.
    first_lock: Term
    begins_after: Function  # The last epoch of the shares that a lock replaces.
    group_lock: Function  # A group is any set of a lock's operators, liars included.
    member: Function
    is_threshold: Function
    epoch: Function
    last_slot: Function
    slots_per_epoch: Term

    def __init__(self, without: tuple[str, ...] = ()) -> None:
        self.without = without
        self.names: set[str] = set()

    def rule(self, name: str, condition: Term = True, otherwise: Term = True) -> Term:
        """The condition or value that a rule gives, and `otherwise` in a world without that rule."""
        self.names.add(name)
        return otherwise if name in self.without else condition

    assume = rule

    def some(self, function: Function) -> Term:
        """The existential quantifier over messages."""
        return no(self.every(lambda m: no(function(m))))


def axioms(w: World) -> list[Term]:
    """All that the proof knows of its world. arithmetic.py derives the first three from the formulas of the code."""

    def share_a_node(q: Term, r: Term) -> Term:
        are_thresholds = both(w.is_threshold(q), w.is_threshold(r), w.group_lock(q) == w.group_lock(r))
        return implies(are_thresholds, no(w.every(lambda n: no(both(w.member(n, q), w.member(n, r))))))

    return [
        w.rule("threshold", w.assume("few liars", w.every(share_a_node))),
        w.every(lambda t, u: implies(t <= u, w.epoch(t) <= w.epoch(u))),
        w.every(lambda t, e: (t <= w.last_slot(e)) == (w.epoch(t) <= e)),
        w.every(lambda n, q: implies(w.member(n, q), w.lock_of(n) == w.group_lock(q))),
        w.every(lambda m: either(w.kind(m) == TARGET, both(w.kind(m) == SLOT, w.source(m) == 0))),
        w.every(lambda m: both(w.source(m) >= 0, w.height(m) >= 0)),
    ]


@dataclass(frozen=True)
class State:
    now: Term  # The slot.
    # A node's disk.
    record: Function  # (node, message): the ledger has this record.
    floor: Function  # (node, part)
    top: Function  # (node, part): the ledger's watermark.
    has_promise: Function  # (node)
    promise: Function  # (node): the last epoch of its shares.
    waits: Function  # (node): the marker of a restored backup.
    # A node's process (`Trust`).
    started: Function  # (node): the slot of its start.
    has_limits: Function  # (node): `until` is known.
    until: Function  # (node): the slot up to which it may have signed what no peer has reported.
    stored: Function  # (node, part): the limit that it has passed to the ledger.
    trusts: Function  # (node)
    # What has happened, whether or not anybody remembers it.
    permitted: Function  # (node, message): the present ledger has recorded it, and may have pruned it since.
    signed: Function  # (node, message): the partial signature has left the node.
    signed_at: Function  # (node, message): the slot in which it last did.
    is_exposed: Function  # (node): its ledger has lost a promise, and no wait makes up for that.
    endorsed: Function  # (node, lock): the node has signed this new lock with its old shares.
    is_void: Function  # (lock): its ceremony was given up.
    is_complete: Function  # (lock)
    has_ended: Function  # (lock): its successor is complete.
    successor: Function  # (lock)
    dealers: Function  # (lock): the group that made its successor.


Step = tuple[list[Term], State]  # The conditions of a step, and the state after it.


def epoch_of(w: World, m: Term) -> Term:
    """`Watermark::epoch`."""
    return choose(w.kind(m) == TARGET, w.height(m), w.epoch(w.height(m)))


def reach(w: World, t: Term, k: Term) -> Term:
    """The greatest height that can have been signed by slot t (`PreviousSignatures::by`)."""
    return choose(k == TARGET, w.epoch(t + 1), t + 1)


def is_double(w: World, a: Term, b: Term) -> Term:
    return both(a != b, w.kind(a) == w.kind(b), w.height(a) == w.height(b))


def surrounds(w: World, a: Term, b: Term) -> Term:
    return both(w.kind(a) == TARGET, w.kind(b) == TARGET, w.source(a) < w.source(b), w.height(b) < w.height(a))


def has_earlier_source(w: World, m: Term) -> Term:
    return either(w.source(m) < w.height(m), w.source(m) == 0)


def is_lost(s: State, n: Term, m: Term) -> Term:
    return both(s.signed(n, m), no(s.permitted(n, m)))


def is_over(w: World, s: State, m: Term) -> Term:
    return epoch_of(w, m) + 1 < w.epoch(s.now)


def is_old(w: World, s: State, n: Term, m: Term) -> Term:
    return s.signed_at(n, m) + 2 * w.slots_per_epoch <= s.now


def is_shut(w: World, s: State, n: Term, m: Term) -> Term:
    """Whether the node refuses every new message of that height."""
    return either(w.height(m) <= s.floor(n, w.kind(m)), is_over(w, s, m))


def is_source_safe(w: World, s: State, n: Term, m: Term) -> Term:
    return either(w.source(m) <= s.floor(n, SOURCE), is_old(w, s, n, m))


def has_no_gap(w: World, s: State, n: Term) -> Term:
    """Whether a comparison of watermarks shows every lost signature that the node could still contradict."""
    return w.every(lambda m: implies(is_lost(s, n, m), either(is_shut(w, s, n, m), w.height(m) > s.top(n, w.kind(m)))))


def is_pledged(s: State, n: Term, c: Term) -> Term:
    return both(s.endorsed(n, c), no(s.is_void(c)))


def is_bound(w: World, s: State, n: Term, c: Term) -> Term:
    """Whether the ledger has the promise on which lock c relies, if it relies on one."""
    has_it = both(s.has_promise(n), s.promise(n) <= w.begins_after(c))
    return implies(is_pledged(s, n, c), has_it)


def is_long_ended(w: World, s: State, c: Term) -> Term:
    return both(s.has_ended(c), w.begins_after(s.successor(c)) + 1 < w.epoch(s.now))


def first_floor(w: World, n: Term, k: Term) -> Term:
    """`Handover::history`. The first lock may begin after epoch -1, and its floors then refuse nothing."""
    last = w.begins_after(w.lock_of(n))
    source = w.rule("first source", higher(last - 1, 0), 0)
    target, slot = w.rule("first target", last, -1), w.rule("first slot", w.last_slot(last), -1)
    return choose(k == SOURCE, source, choose(k == TARGET, target, slot))


def is_sound(w: World, s: State, n: Term) -> Term:
    """What holds of a ledger by itself. It is part of the invariant, so it also holds of every copy of a ledger."""

    def covers(m: Term) -> Term:
        is_under_floor = both(w.height(m) <= s.floor(n, w.kind(m)), w.source(m) <= s.floor(n, SOURCE))
        is_covered = both(either(s.record(n, m), is_under_floor), w.height(m) <= s.top(n, w.kind(m)))
        return choose(s.permitted(n, m), is_covered, no(s.record(n, m)))

    floors = [both(first_floor(w, n, k) <= s.floor(n, k), s.floor(n, k) <= s.top(n, k)) for k in PARTS]
    return both(w.every(covers), *floors)


def initial(w: World, any_state: State) -> State:
    """Nothing is signed, and only the first lock exists. The time and all that has no meaning yet are arbitrary."""
    flags = "record has_promise waits has_limits trusts permitted signed is_exposed endorsed is_void has_ended".split()
    return replace(
        any_state,
        **dict.fromkeys(flags, lambda *_: False),
        floor=lambda n, k: first_floor(w, n, k),
        top=lambda n, k: first_floor(w, n, k),
        started=lambda n: any_state.now,
        is_complete=lambda c: c == w.first_lock,
    )


def mark(source: Term, target: Term, slot: Term) -> Function:
    return lambda k: choose(k == SOURCE, source, choose(k == TARGET, target, slot))


def mark_of(w: World, m: Term) -> Function:
    """`Watermark::of`."""
    return lambda k: choose(k == SOURCE, w.source(m), choose(k == w.kind(m), w.height(m), -1))


def raised(marks: Function, n: Term, to: Function) -> Function:
    """`Watermark::raised_to`."""
    return put(marks, (n,), lambda k: higher(marks(n, k), to(k)))


def tick(w: World, s: State, t: Term) -> Step:
    return [t >= s.now], replace(s, now=t)


# The ledger.


def permit(w: World, s: State, n: Term, m: Term) -> Step:
    """`Engine::request_permit` and `Ledger::permit`."""
    k, is_vote = w.kind(m), w.kind(m) == TARGET
    is_new, is_limited = no(s.record(n, m)), both(s.has_limits(n), no(s.trusts(n)))

    def no_record(conflicts: Function) -> Term:
        return w.every(lambda a: no(both(s.record(n, a), conflicts(a))))

    def keeps_source(a: Term) -> Term:
        return implies(both(is_vote, is_lost(s, n, a), is_old(w, s, n, a)), w.source(m) >= w.source(a))

    def is_in_time(c: Term) -> Term:
        return implies(both(s.is_exposed(n), is_pledged(s, n, c)), epoch_of(w, m) <= w.begins_after(c))

    conditions = [
        # `History::check_attestation`, `check_not_slashable_with`, `check_vote_floor` and `History::check_block`.
        w.rule("double vote", implies(is_vote, no_record(lambda a: is_double(w, m, a)))),
        w.rule("double block", implies(no(is_vote), no_record(lambda a: is_double(w, m, a)))),
        w.rule("surrounding", no_record(lambda a: surrounds(w, m, a))),
        w.rule("surrounded", no_record(lambda a: surrounds(w, a, m))),
        w.rule("source floor", implies(both(is_new, is_vote), w.source(m) >= s.floor(n, SOURCE))),
        w.rule("target floor", implies(both(is_new, is_vote), w.height(m) > s.floor(n, TARGET))),
        w.rule("slot floor", implies(both(is_new, no(is_vote)), w.height(m) > s.floor(n, SLOT))),
        # `Present::check`, `Window::admits` and `validation::intrinsic`.
        w.rule("present", w.height(m) <= reach(w, s.now, k)),
        w.rule("deadline", no(is_over(w, s, m))),
        w.rule("earlier source", has_earlier_source(w, m)),
        # `Clearance::allows`, with `covers` and `PreviousSignatures::allow`.
        w.rule("clearance", either(s.trusts(n), s.has_limits(n))),
        w.rule("stored limit", implies(is_limited, s.stored(n, k) >= reach(w, s.until(n), k))),
        w.rule("source limit", implies(both(is_limited, is_vote), w.source(m) >= reach(w, s.until(n), TARGET) - 1)),
        w.assume("justification", w.every(keeps_source)),
        # `Ceremony::begin` stores only a complete lock. The others are `Handover::check` and `Engine::check_request`.
        w.rule("complete lock", s.is_complete(w.lock_of(n))),
        w.rule("promise", implies(s.has_promise(n), epoch_of(w, m) <= s.promise(n))),
        w.rule("wait", no(s.waits(n))),
        w.assume("timely meeting", w.every(is_in_time)),
    ]
    record, permitted = put(s.record, (n, m), True), put(s.permitted, (n, m), True)
    return conditions, replace(s, record=record, permitted=permitted, top=raised(s.top, n, mark_of(w, m)))


def release(w: World, s: State, n: Term, m: Term) -> Step:
    """`Engine::admit_signature`. It is a step of its own, so a node may crash between the record and the signature."""
    after = replace(s, signed=put(s.signed, (n, m), True), signed_at=put(s.signed_at, (n, m), s.now))
    return [w.rule("record first", s.permitted(n, m))], after


def prune(w: World, s: State, n: Term, m: Term) -> Step:
    """`History::prune_votes`, `History::prune_blocks` and `Ledger::compact`, for any record at any time."""
    of = mark_of(w, m)
    source, target = w.rule("pruned source", of(SOURCE), 0), w.rule("pruned target", of(TARGET), -1)
    to = mark(source, target, w.rule("pruned slot", of(SLOT), -1))
    after = replace(s, record=put(s.record, (n, m), False), floor=raised(s.floor, n, to), top=raised(s.top, n, to))
    return [s.record(n, m)], after


def raise_floor(w: World, s: State, n: Term, source: Term, target: Term, slot: Term) -> Step:
    """`History::raise` for any other cause: a first record, an import, a late claim or a false one."""
    to = mark(source, target, slot)
    return [], replace(s, floor=raised(s.floor, n, to), top=raised(s.top, n, to))


# Restarts and the rollback check.


def restart(w: World, s: State, n: Term) -> Step:
    """`Trust::new`. The disk stays, with the marker of a restored backup."""
    return [], replace(
        s,
        started=put(s.started, (n,), s.now),
        has_limits=put(s.has_limits, (n,), False),
        stored=put(s.stored, (n,), -1),
        trusts=put(s.trusts, (n,), False),
        waits=put(s.waits, (n,), w.rule("lasting wait", s.waits(n), False)),
    )


def restore(w: World, s: State, n: Term, copy: State, is_marked: Term) -> Step:
    """The node starts with an earlier ledger. `phalanx restore` marks it, and a plain copy has no marker."""

    def of_copy(name: str) -> Function:
        return put(getattr(s, name), (n,), lambda *rest: getattr(copy, name)(n, *rest))

    disk = {name: of_copy(name) for name in "record floor top has_promise promise permitted".split()}
    after = replace(restart(w, s, n)[1], **disk, waits=put(s.waits, (n,), is_marked))
    is_earlier = w.every(lambda m: implies(copy.permitted(n, m), s.permitted(n, m)))
    lacks_promise = no(w.every(lambda c: is_bound(w, after, n, c)))
    # After an earlier restore, the peers' votes in the promised epoch could end the wait.
    is_kept_waiting = both(is_marked, is_long_ended(w, s, w.lock_of(n)))
    is_exposed = put(s.is_exposed, (n,), both(lacks_promise, no(is_kept_waiting)))
    return [
        is_sound(w, copy, n),
        w.assume("earlier copy", both(is_earlier, has_no_gap(w, after, n))),
    ], replace(after, is_exposed=is_exposed)


def is_behind(s: State, n: Term, seen: Function) -> Term:
    """`Ledger::lacking`. The code compares with an earlier watermark, so it is behind at least as often."""
    return either(*(seen(k) > s.top(n, k) for k in PARTS))


def reconciled(w: World, s: State, n: Term, seen: Function) -> State:
    """`Ledger::reconcile`, which changes no floor unless the ledger is behind."""
    top, must_rise = raised(s.top, n, seen), w.rule("reconcile", is_behind(s, n, seen), False)
    return replace(s, top=top, floor=put(s.floor, (n,), lambda k: choose(must_rise, top(n, k), s.floor(n, k))))


def limited(s: State, n: Term, t: Term) -> State:
    return replace(s, has_limits=put(s.has_limits, (n,), True), until=put(s.until, (n,), t))


def limit(w: World, s: State, n: Term, t: Term) -> Step:
    """`Trust::previous_process_end`: without the word of its peers, the node counts the limits from slot t."""
    return [w.rule("own start", t >= s.started(n))], limited(s, n, t)


def hear(
    w: World, s: State, n: Term, t: Term, source: Term, target: Term, slot: Term, agreed: Term, has_honest_peer: Term
) -> Step:
    """Peers vouch for the time after slot t. Honest ones claim this watermark, and f + 1 reach the source `agreed`."""
    claim = mark(source, target, slot)
    # `Trust::claimed_floor`. Whatever the code believes beyond this is a step `raise_floor`.
    seen = mark(agreed, *(lower(claim(k), reach(w, s.started(n), k)) for k in (TARGET, SLOT)))
    # `Trust::finish_raising` asks `Trust::has_unconfirmed_source` about what `Ledger::reconcile` reports.
    is_reported = either(is_behind(s, n, seen), s.top(n, SOURCE) + 1 < s.top(n, TARGET))
    is_disputed = both(is_reported, source > higher(agreed, s.top(n, SOURCE)))

    def is_claimed(m: Term) -> Term:
        is_in_claim = both(w.height(m) <= claim(w.kind(m)), w.source(m) <= source)
        return implies(both(has_honest_peer, is_lost(s, n, m), s.signed_at(n, m) > t), is_in_claim)

    def still_shows(m: Term) -> Term:
        is_higher = either(w.height(m) > s.top(n, w.kind(m)), w.source(m) > s.top(n, SOURCE))
        return implies(is_lost(s, n, m), either(is_higher, is_source_safe(w, s, n, m)))

    return [
        w.rule("vouching peers", has_honest_peer),  # `Trust::claims_complete_since`.
        w.rule("dispute", no(is_disputed)),
        w.assume("delivery", w.every(is_claimed)),
        w.assume("no hiding vote", w.every(still_shows)),
    ], limited(reconciled(w, s, n, seen), n, t)


def store_limit(w: World, s: State, n: Term, k: Term) -> Step:
    """`PreviousSignatures::floor_in` and `Trust::take_floors`. The limit of the source is never stored."""
    height = reach(w, s.until(n), k)
    after = reconciled(w, s, n, lambda part: choose(part == k, height, s.top(n, part)))
    return [s.has_limits(n), either(k == TARGET, k == SLOT)], replace(after, stored=put(s.stored, (n, k), height))


def trust(w: World, s: State, n: Term) -> Step:
    """`Trust::settle` ends the limits."""
    is_recent = reach(w, s.until(n), TARGET) + 1 >= w.epoch(s.now)
    are_stored = both(*(s.stored(n, k) >= reach(w, s.until(n), k) for k in (TARGET, SLOT)))
    return [
        s.has_limits(n),
        w.rule("two epochs", s.now >= s.until(n) + 2 * w.slots_per_epoch),
        w.rule("floor before trust", implies(is_recent, are_stored)),
    ], replace(s, trusts=put(s.trusts, (n,), True))


def trust_unchecked(w: World, s: State, n: Term) -> Step:
    """`rollback::begin` with `--trust-ledger`, before genesis, in a cluster of one, or with unused shares."""
    is_latest = w.every(lambda m: no(is_lost(s, n, m)))
    return [w.assume("true word", is_latest)], replace(s, trusts=put(s.trusts, (n,), True))


# The change to new shares.


def expire(w: World, s: State, n: Term, e: Term) -> Step:
    """`Ledger::expire`, for a promise or for a proven end, true or false. An earlier epoch stays."""
    last = choose(s.has_promise(n), lower(s.promise(n), e), e)
    return [], replace(s, has_promise=put(s.has_promise, (n,), True), promise=put(s.promise, (n,), last))


def meet(w: World, s: State, n: Term) -> Step:
    """`exchange_proofs` and `expire_replaced_shares`: the node meets one that has the proof of its end, whoever dials."""
    successor = s.successor(w.lock_of(n))
    told = expire(w, s, n, w.begins_after(successor))[1]
    has_promise = put(s.has_promise, (n,), w.rule("told end", True, s.has_promise(n)))
    return [
        s.has_ended(w.lock_of(n)),
        # No other lock that the node has signed can become complete any more, so the step `give_up` can come first.
        w.every(lambda c: implies(is_pledged(s, n, c), c == successor)),
    ], replace(told, has_promise=has_promise, is_exposed=put(s.is_exposed, (n,), False))


def endorse(w: World, s: State, n: Term, c: Term) -> Step:
    """`Ceremony::begin`: the ledger promises the last epoch of the old shares, and the node then signs the new lock."""
    last = w.begins_after(c)
    signed_up_to = higher(s.top(n, TARGET), w.epoch(s.top(n, SLOT)))
    return [
        s.is_complete(w.lock_of(n)),
        w.rule("one change", no(s.has_promise(n))),  # `require_no_promise`.
        w.rule("true promise", signed_up_to <= last),  # `Ledger::promise_handover`.
        # `require_ready_for_ceremony`, which `phalanx edit` does not call.
        w.rule("no change in the wait", no(s.waits(n))),
        w.assume("timely meeting", implies(s.is_exposed(n), w.every(lambda d: no(is_pledged(s, n, d))))),
        w.assume("timely promise", implies(w.some(lambda m: is_lost(s, n, m)), w.epoch(s.now + 1) <= last)),
    ], replace(expire(w, s, n, last)[1], endorsed=put(s.endorsed, (n, c), True))


def complete(w: World, s: State, c: Term, q: Term) -> Step:
    """The last honest node of the dealers q has signed lock c, so a liar may have the whole lock from now on."""
    old = w.group_lock(q)
    return [
        no(s.is_complete(c)),
        no(s.is_void(c)),
        w.rule("enough dealers", w.is_threshold(q)),  # `Outcome::dealers`.
        w.rule("all dealers", w.every(lambda n: implies(w.member(n, q), s.endorsed(n, c)))),
    ], replace(
        s,
        is_complete=put(s.is_complete, (c,), True),
        has_ended=put(s.has_ended, (old,), True),
        successor=put(s.successor, (old,), c),
        dealers=put(s.dealers, (old,), q),
    )


def give_up(w: World, s: State, c: Term) -> Step:
    """A ceremony ends, and nobody will ever have its lock."""
    return [no(s.is_complete(c))], replace(s, is_void=put(s.is_void, (c,), True))


def withdraw(w: World, s: State, n: Term) -> Step:
    """`Ledger::withdraw_handover`. A ceremony calls it only before the node has signed, and an operator at any time."""
    are_void = w.every(lambda c: implies(s.endorsed(n, c), s.is_void(c)))
    return [w.assume("true withdrawal", are_void)], replace(s, has_promise=put(s.has_promise, (n,), False))


def see_peers_attest(w: World, s: State, n: Term, q: Term, e: Term) -> Step:
    """`DoppelgangerCheck::note_verified_peer` ends the wait, because the group q has attested in epoch e."""

    def attests(n: Term) -> Term:
        return implies(w.member(n, q), w.some(lambda m: both(s.signed(n, m), w.kind(m) == TARGET, w.height(m) == e)))

    return [
        w.every(attests),
        w.rule("attesting threshold", w.is_threshold(q)),
        w.rule("verified shares", w.group_lock(q) == w.lock_of(n)),  # `Engine::sample_share`.
        w.rule("recent votes", e + 1 >= w.epoch(s.now)),  # `Engine::handle_peer_partials`.
    ], replace(s, waits=put(s.waits, (n,), False))


def see_quiet_chain(w: World, s: State, n: Term) -> Step:
    """`DoppelgangerCheck::take_liveness` ends the wait. A quiet chain proves nothing, so only the peers' words count."""
    own = n

    def is_unpromised(n: Term) -> Term:
        return implies(both(w.lock_of(n) == w.lock_of(own), n != own), no(s.has_promise(n)))

    return [
        # `RestoredShares::assess`. The old ledger of an operator that has switched keeps its promise.
        w.rule("unpromised peers", w.every(is_unpromised)),
        w.assume("surviving promise", implies(s.has_ended(w.lock_of(n)), no(w.every(is_unpromised)))),
    ], replace(s, waits=put(s.waits, (n,), False))


def confirm(w: World, s: State, n: Term) -> Step:
    """The same on the operator's word, `slashing resume --no-new-shares`."""
    return [w.assume("true confirmation", no(s.has_ended(w.lock_of(n))))], replace(s, waits=put(s.waits, (n,), False))


STEPS: list[Callable[..., Step]] = [
    *(tick, permit, release, prune, raise_floor),
    *(restart, restore, limit, hear, store_limit, trust, trust_unchecked),
    *(expire, meet, endorse, complete, give_up, withdraw, see_peers_attest, see_quiet_chain, confirm),
]
