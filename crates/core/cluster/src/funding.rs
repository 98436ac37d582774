//! Whether anybody may be told to make a deposit, and which one.
//!
//! A deposit cannot be taken back, so [`advise`] asks for one only if all of this holds:
//!
//! 1. The chain is seen at a head that is fresh by the clock, and all beacon nodes with such a head agree.
//! 2. No validator of the lock has, or will get, other withdrawal credentials than the lock names. Exempt is one that
//!    needs no payment and has no deposit in the lock: its key was split, and it had its credentials before.
//! 3. Enough nodes run this very lock and are able to do their duties.
//! 4. The amount activates the validator, in whichever epochs the chain credits its deposits.
//!
//! The rules of the chain are `apply_pending_deposit`, `process_effective_balance_updates` and
//! `is_eligible_for_activation_queue` of the Electra consensus specification.

use std::collections::BTreeMap;

use eth::{DepositData, Hash32, Slot};

use crate::deposit::{self, Balance};
use crate::{Error, GroupKey, Lock};

/// How many slots a head may be behind the clock. The block of the present slot may not be there yet, and the slot
/// before it may be empty.
pub const MAX_HEAD_AGE: u64 = 2;

/// A validator that the chain knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registered {
    /// Where its stake goes. Its first valid deposit has set them.
    pub withdrawal_credentials: Hash32,
    /// Its balance, as long as the chain has not found it eligible for activation.
    pub waiting: Option<Balance>,
}

/// What one beacon node tells about the validators of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// The slot of its head.
    pub head: Slot,
    /// The slot by this node's clock when the beacon node named its head.
    pub present: Slot,
    /// Whether its execution client has verified the head.
    pub is_verified: bool,
    /// Those of the lock's validators that are on the chain.
    pub validators: BTreeMap<GroupKey, Registered>,
    /// The queue of deposits, in its order; `None` if it is not known.
    pub queue: Option<Vec<DepositData>>,
}

impl Observation {
    /// Whether the beacon node can know recent deposits. A head in the future shows that one of the clocks is wrong.
    pub fn is_fresh(&self) -> bool {
        let allowed = self.present.0.saturating_sub(MAX_HEAD_AGE)..=self.present.0.saturating_add(1);
        self.is_verified && allowed.contains(&self.head.0)
    }

    /// Whether the queue of deposits can change the advice. It has tens of megabytes, so it is fetched only then.
    pub fn needs_queue(&self, lock: &Lock) -> bool {
        let is_funded = |known: &Registered| known.waiting.is_none_or(|balance| balance.activates_with(&[]));
        !lock
            .validators
            .iter()
            .all(|validator| self.validators.get(&validator.group_key).is_some_and(is_funded))
    }
}

/// What is known of an operator's node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// It is not connected, or has not told yet which lock it runs.
    Absent,
    /// It runs another lock, and may lack the key shares of new validators.
    OtherLock,
    /// It runs the lock, and says that it cannot do its duties.
    Unable,
    /// It runs the lock, but does not tell whether it can do its duties: a validator client signs, or its program is another.
    Unreported,
    /// It runs the lock, and says that it can do its duties.
    Able,
}

impl NodeState {
    /// Whether the node counts for [`has_enough_nodes`]. Whoever shows the advice has to name the nodes that are
    /// [`NodeState::Unreported`], so that their operators are asked.
    pub fn counts(self) -> bool {
        matches!(self, NodeState::Able | NodeState::Unreported)
    }
}

/// Whether these nodes can agree on a duty and sign it.
pub fn has_enough_nodes(lock: &Lock, nodes: &[NodeState]) -> bool {
    let definition = &lock.definition;
    let counted = nodes.iter().filter(|node| node.counts()).count();
    counted >= qbft::quorum(definition.operators.len()) && counted as u64 >= definition.threshold
}

/// What has to be paid so that all validators are activated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    /// The validators without a valid deposit.
    pub unpaid: Vec<GroupKey>,
    /// What each of them needs, in Gwei and in the order of payment.
    pub amounts: Vec<u64>,
    /// The lock's deposits for them, one for each validator and distinct amount. They are verified.
    pub deposits: Vec<DepositData>,
    /// The validators whose deposits are not enough.
    pub top_ups: Vec<TopUp>,
    /// How many validators have enough only with what is queued.
    pub queued: usize,
    /// The validators with a queued deposit that the chain will drop for its signature.
    pub dropped: Vec<GroupKey>,
    /// The credentials that are not those of the lock, of validators that need no payment and have no deposit in the lock.
    pub other_credentials: BTreeMap<GroupKey, Hash32>,
}

impl Advice {
    /// Whether anything has to be paid.
    pub fn needs_payment(&self) -> bool {
        !self.unpaid.is_empty() || !self.top_ups.is_empty()
    }
}

/// A validator that needs one more deposit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopUp {
    /// The validator.
    pub key: GroupKey,
    /// Its balance and its queued deposits, in Gwei.
    pub paid: u64,
    /// The smallest deposit of whole ETH that is sure to activate it, in Gwei.
    pub missing: u64,
    /// Whether it is on the chain. Otherwise its first deposit is still queued.
    pub is_registered: bool,
}

/// Why nobody may be told to pay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Blocker {
    /// No beacon node has a verified head that is fresh.
    NoFreshHead,
    /// The stakes of these validators go to these credentials, which are not those of the lock. That lasts for good.
    ForeignCredentials(BTreeMap<GroupKey, Hash32>),
    /// Beacon nodes with fresh heads tell different things about the validators or their deposits.
    Disagreement,
    /// No beacon node with a fresh head tells the queue of deposits.
    UnknownQueue,
    /// Too few nodes run the lock and are able to do their duties.
    TooFewNodes,
    /// The lock's deposit amounts cannot activate a validator.
    Amounts(Error),
    /// The chain and the nodes allow the payments of this advice, but the lock lacks a valid deposit or a withdrawal address
    /// for an unpaid validator. The advice has no deposits.
    NoDeposit(Box<Advice>),
}

/// Says what has to be paid for the validators of the lock. `nodes` has an entry for each operator, and `observations`
/// one for each beacon node that has answered.
///
/// # Errors
/// Why nobody may be told to pay.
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

/// What a validator will have when the chain has worked through its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Standing {
    /// Its withdrawal credentials, if it has a valid deposit.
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

/// The standing of each validator, if it is the same at all beacon nodes that can know it.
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

/// The standing of each validator of the lock, as one beacon node tells it.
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

/// The lock's deposit of this amount, if the chain would take it and the stake would go to the lock's address.
fn signed_deposit(lock: &Lock, position: usize, amount: u64) -> Option<DepositData> {
    let validator = &lock.validators[position];
    let is_good = |signed: &DepositData| {
        (signed.pubkey, signed.amount) == (validator.group_key.0, amount)
            && lock.is_withdrawal(position, &signed.withdrawal_credentials)
            && deposit::is_signed(signed, lock.definition.fork_version)
    };
    validator.deposits.iter().copied().find(is_good)
}
