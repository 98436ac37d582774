//! Decides whether it is safe to advise a deposit, and which deposits are needed.
//!
//! Deposits are irreversible, so [`advise`] recommends one only if all of these hold:
//!
//! 1. At least one beacon node has a head that is recent by the local clock. All such beacon nodes agree on the validators' credentials and
//!    funding.
//! 2. No validator in the cluster lock has, or will get, withdrawal credentials that differ from the lock's.
//! 3. Enough nodes are running this exact lock and can perform their duties.
//! 4. The amount is certain to activate the validator. The effective balance rises only when the actual balance exceeds it by a margin. So
//!    the same deposits can reach 32 ETH if credited in one epoch, but fall short if credited in several. The amount must suffice either
//!    way.
//!
//! Rule 2 has an exception for an existing validator whose key was split into shares, because its credentials were set before the cluster
//! existed. A validator is treated as such if it is already fully funded and the lock has no deposit data for it.
//!
//! The relevant chain rules are `apply_pending_deposit`, `process_effective_balance_updates` and `is_eligible_for_activation_queue` in the
//! Electra consensus specification.

use std::collections::BTreeMap;

use eth::{DepositData, Hash32, Slot};

use crate::deposit::{self, Balance};
use crate::{Error, GroupKey, Lock};

/// How many slots a beacon node's head may lag behind the clock and still be trusted for deposit advice. The current slot's block may not
/// have arrived yet, and the previous slot may be empty.
pub const MAX_HEAD_AGE: u64 = 2;

/// A validator that is in the beacon chain's validator registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registered {
    /// The validator's withdrawal credentials, as set by its first valid deposit.
    pub withdrawal_credentials: Hash32,
    /// The validator's balance, if its status is `pending_initialized`. `None` once the chain has set the validator's activation
    /// eligibility epoch.
    pub waiting: Option<Balance>,
}

/// One beacon node's view of a lock's validators and their pending deposits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    pub head: Slot,
    /// The wall-clock slot on this machine at the moment when `head` was received. Comparing the two shows how old the head was.
    pub present: Slot,
    pub is_verified: bool,
    pub validators: BTreeMap<GroupKey, Registered>,
    /// The pending deposits, in queue order. `None` if the queue is unknown.
    pub queue: Option<Vec<DepositData>>,
}

impl Observation {
    /// Returns true if the beacon node's head is not optimistic, and is recent enough to reflect the latest deposits. Returns false for a
    /// head more than one slot in the future, which means that one of the clocks is wrong.
    pub fn is_fresh(&self) -> bool {
        let allowed = self.present.0.saturating_sub(MAX_HEAD_AGE)..=self.present.0.saturating_add(1);
        self.is_verified && allowed.contains(&self.head.0)
    }

    /// Returns true if the chain's pending deposit queue is needed to work out which deposits the lock's validators still need. The queue
    /// is tens of megabytes, so it is only fetched in that case.
    pub fn needs_queue(&self, lock: &Lock) -> bool {
        let is_funded = |known: &Registered| known.waiting.is_none_or(|balance| balance.activates_with(&[]));
        !lock
            .validators
            .iter()
            .all(|validator| self.validators.get(&validator.group_key).is_some_and(is_funded))
    }
}

/// What is known about whether an operator's node is ready to perform duties for the validators that are to be funded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// The node is not connected, or has not yet reported which lock it runs.
    Absent,
    /// The node's cluster lock differs from the one that lists the validators to be funded, so the node may not have their key shares.
    OtherLock,
    /// The node runs the cluster lock that lists the validators to be funded, but reports that it cannot perform its duties.
    Unable,
    /// The operator's node runs the cluster lock that lists the validators to be funded, but does not report whether it can perform its
    /// duties. This happens if the node leaves signing to an external validator client, or runs software other than Phalanx.
    Unreported,
    /// The node uses the cluster lock that lists the validators to be funded, and reports that it can perform its duties.
    Able,
}

impl NodeState {
    /// Returns true if [`has_enough_nodes`] should count this node as able to perform the validators' duties.
    ///
    /// That includes [`NodeState::Unreported`] nodes, which run the right cluster lock but do not report whether they can perform duties.
    /// Any advice to deposit must list those nodes, so that the user can first check with their operators.
    pub fn counts(self) -> bool {
        matches!(self, NodeState::Able | NodeState::Unreported)
    }
}

/// Returns true if enough nodes can perform duties for the validators in `lock` to reach both the consensus quorum and the signing
/// threshold.
///
/// `nodes` has one entry per operator. A node counts if it runs this lock and has not reported that it is unable to perform duties.
pub fn has_enough_nodes(lock: &Lock, nodes: &[NodeState]) -> bool {
    let definition = &lock.definition;
    let counted = nodes.iter().filter(|node| node.counts()).count();
    counted >= qbft::quorum(definition.operators.len()) && counted as u64 >= definition.threshold
}

/// The result of `advise`: which deposits to make so that all validators in a cluster lock can be activated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    /// The validators without a valid deposit.
    pub unpaid: Vec<GroupKey>,
    /// The deposit amounts that each validator without a valid deposit needs, in Gwei. They must be deposited in this order.
    pub amounts: Vec<u64>,
    /// The verified deposit data from the cluster lock, for the validators that have no valid deposit yet. There is one entry per validator
    /// and distinct amount. If a validator needs two deposits of the same amount, the same entry serves for both.
    pub deposits: Vec<DepositData>,
    /// The validators that have a deposit, but need another one to reach the 32 ETH effective balance for activation.
    pub top_ups: Vec<TopUp>,
    /// The number of validators that need no further deposit, but are still waiting for the chain to credit their queued deposits.
    pub queued: usize,
    /// The validators with a queued deposit that the chain will drop because its signature is invalid.
    pub dropped: Vec<GroupKey>,
    /// The on-chain withdrawal credentials that differ from the lock's, by validator. A mismatch is tolerated, and listed here, only if the
    /// validator is fully funded and has no deposit data in the lock. Any other mismatch makes `advise` fail.
    pub other_credentials: BTreeMap<GroupKey, Hash32>,
}

impl Advice {
    /// Whether any validator still needs a first deposit or a top-up before it can be activated.
    pub fn needs_payment(&self) -> bool {
        !self.unpaid.is_empty() || !self.top_ups.is_empty()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopUp {
    /// The public key of the validator that needs another deposit.
    pub key: GroupKey,
    /// The validator's balance plus its queued deposits, in Gwei.
    pub paid: u64,
    /// How much more must be deposited to activate the validator, in Gwei. Always a multiple of 1 ETH.
    ///
    /// The effective balance ignores small increases, so activation can depend on whether the deposits are credited in one epoch or over
    /// several. This amount is enough either way.
    pub missing: u64,
    /// True if the validator is on the chain, and false if its first deposit is still queued.
    pub is_registered: bool,
}

/// The reason why it is not safe to make a deposit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Blocker {
    /// A deposit is unsafe because the chain's current state is unknown. No beacon node has a non-optimistic head that is at most
    /// `MAX_HEAD_AGE` slots old.
    NoFreshHead,
    /// These validators have withdrawal credentials that differ from the lock's, so their stake would go elsewhere. This is permanent.
    ForeignCredentials(BTreeMap<GroupKey, Hash32>),
    /// A deposit is unsafe, because the beacon nodes disagree about the validators' on-chain state or queued deposits. A beacon node counts
    /// only if its head is recent and not optimistic.
    Disagreement,
    /// No beacon node with a fresh head returned the pending deposit queue.
    UnknownQueue,
    /// Too few nodes are ready to reach consensus and sign for these validators. A node counts only if it uses this cluster lock and has
    /// not reported that it cannot perform its duties.
    TooFewNodes,
    /// The deposit amounts in the cluster lock are invalid: one is out of range, or their sum is below the 32 ETH needed for activation.
    Amounts(Error),
    /// A validator needs a deposit, but the cluster lock has no valid deposit data or no withdrawal address for it. This is reported only
    /// if no other blocker applies.
    ///
    /// The `Advice` still says which validators need funding, and how much. It contains no signed deposit data.
    NoDeposit(Box<Advice>),
}

/// Returns the deposits that the lock's validators still need. `nodes` has one entry per operator, and `observations` has one per beacon
/// node that responded.
///
/// # Errors
/// Returns the reason why no deposit can safely be advised.
pub fn advise(lock: &Lock, nodes: &[NodeState], observations: &[Observation]) -> Result<Advice, Blocker> {
    let mut advice = Advice::default();
    let mut unpaid = Vec::new();
    for (position, standing) in agreed_standings(lock, observations)?.into_iter().enumerate() {
        let key = lock.validators[position].group_key;
        if standing.has_dropped {
            advice.dropped.push(key);
        }
        let other = standing.credentials.filter(|credentials| !lock.is_withdrawal(position, credentials));
        advice.other_credentials.extend(other.map(|credentials| (key, credentials)));
        match standing.funds {
            Funds::None => {
                unpaid.push(position);
                advice.unpaid.push(key);
            }
            Funds::Short(top_up) => advice.top_ups.push(top_up),
            Funds::Queued => advice.queued += 1,
            Funds::Enough => {}
        }
    }
    if !unpaid.is_empty() {
        advice.amounts = lock.definition.activating_deposits().map_err(Blocker::Amounts)?;
    }
    if advice.needs_payment() && !has_enough_nodes(lock, nodes) {
        return Err(Blocker::TooFewNodes);
    }
    let mut distinct = advice.amounts.clone();
    distinct.dedup();
    let mut deposits = Vec::new();
    for position in unpaid {
        for amount in &distinct {
            let Some(signed) = signed_deposit(lock, position, *amount) else {
                return Err(Blocker::NoDeposit(Box::new(advice)));
            };
            deposits.push(signed);
        }
    }
    Ok(Advice { deposits, ..advice })
}

/// A validator's funding state once the chain has processed its deposit queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Standing {
    /// The validator's withdrawal credentials, if it has a valid deposit.
    credentials: Option<Hash32>,
    funds: Funds,
    has_dropped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Funds {
    None,
    Short(TopUp),
    Queued,
    Enough,
}

/// Returns each validator's withdrawal credentials and whether it is fully funded, counting queued deposits.
///
/// Uses only beacon nodes whose head is verified and recent (`Observation::is_fresh`), and fails if they disagree.
fn agreed_standings(lock: &Lock, observations: &[Observation]) -> Result<Vec<Standing>, Blocker> {
    let fresh: Vec<&Observation> = observations.iter().filter(|observed| observed.is_fresh()).collect();
    let first = fresh.first().ok_or(Blocker::NoFreshHead)?;
    let mut complete = Vec::new();
    for observed in &fresh {
        let standings = standings(lock, observed);
        // One beacon node's word is enough to keep people from paying.
        require_own_credentials(lock, &standings)?;
        if observed.queue.is_some() || !observed.needs_queue(lock) {
            complete.push(standings);
        }
    }
    let differ = fresh.iter().any(|observed| observed.validators != first.validators);
    if differ || complete.windows(2).any(|pair| pair[0] != pair[1]) {
        return Err(Blocker::Disagreement);
    }
    complete.pop().ok_or(Blocker::UnknownQueue)
}

fn require_own_credentials(lock: &Lock, standings: &[Standing]) -> Result<(), Blocker> {
    let foreign = standings.iter().enumerate().filter_map(|(position, standing)| {
        let credentials =
            standing.credentials.filter(|credentials| !lock.is_withdrawal(position, credentials))?;
        let validator = &lock.validators[position];
        let is_exempt =
            validator.deposits.is_empty() && matches!(standing.funds, Funds::Enough | Funds::Queued);
        if is_exempt { None } else { Some((validator.group_key, credentials)) }
    });
    let foreign: BTreeMap<GroupKey, Hash32> = foreign.collect();
    if foreign.is_empty() { Ok(()) } else { Err(Blocker::ForeignCredentials(foreign)) }
}

/// Returns, for each validator in the cluster lock, its withdrawal credentials and whether its deposits are enough to activate it. Uses one
/// beacon node's view, including its queue of pending deposits.
fn standings(lock: &Lock, observed: &Observation) -> Vec<Standing> {
    let keys = || lock.validators.iter().map(|validator| validator.group_key);
    let mut queued: BTreeMap<GroupKey, Vec<&DepositData>> = keys().map(|key| (key, Vec::new())).collect();
    for deposit in observed.queue.iter().flatten() {
        queued.entry(GroupKey(deposit.pubkey)).and_modify(|deposits| deposits.push(deposit));
    }
    keys().map(|key| standing(lock, key, observed.validators.get(&key), &queued[&key])).collect()
}

fn standing(
    lock: &Lock,
    key: GroupKey,
    registered: Option<&Registered>,
    queued: &[&DepositData],
) -> Standing {
    // The chain drops the deposits of an unknown key until one has a valid signature. That one makes the validator.
    // Of all later ones only the amount counts, whatever their signatures and credentials are.
    let (validator, later, has_dropped) = match registered {
        Some(registered) => (*registered, queued, false),
        None => {
            let is_valid = |queued: &&DepositData| deposit::is_signed(queued, lock.definition.fork_version);
            let Some(first) = queued.iter().position(is_valid) else {
                return Standing { credentials: None, funds: Funds::None, has_dropped: !queued.is_empty() };
            };
            let DepositData { withdrawal_credentials, amount, .. } = *queued[first];
            let made =
                Registered { withdrawal_credentials, waiting: Some(Balance::of_first_deposit(amount)) };
            (made, &queued[first + 1..], first > 0)
        }
    };
    let later: Vec<u64> = later.iter().map(|deposit| deposit.amount).collect();
    let is_registered = registered.is_some();
    let funds = match validator.waiting {
        None => Funds::Enough,
        Some(balance) if is_registered && balance.activates_with(&[]) => Funds::Enough,
        Some(balance) if balance.activates_with(&later) => Funds::Queued,
        Some(balance) => {
            let paid = later.iter().fold(balance.actual, |sum, amount| sum.saturating_add(*amount));
            Funds::Short(TopUp { key, paid, missing: balance.missing_after(&later), is_registered })
        }
    };
    Standing { credentials: Some(validator.withdrawal_credentials), funds, has_dropped }
}

/// Returns the signed deposit data that the cluster lock holds for the validator at `position` and for `amount` Gwei. Returns `None` unless
/// the chain would accept it, and the stake would go to that validator's withdrawal address in the cluster lock.
fn signed_deposit(lock: &Lock, position: usize, amount: u64) -> Option<DepositData> {
    let validator = &lock.validators[position];
    let is_good = |signed: &DepositData| {
        (signed.pubkey, signed.amount) == (validator.group_key.0, amount)
            && lock.is_withdrawal(position, &signed.withdrawal_credentials)
            && deposit::is_signed(signed, lock.definition.fork_version)
    };
    validator.deposits.iter().copied().find(is_good)
}
