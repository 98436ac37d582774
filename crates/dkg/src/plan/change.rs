//! Changes of a running cluster: who takes part, and the new cluster (docs/protocol/wire.md 6.8).
//!
//! ```text
//!                      participants             new share number             threshold
//!  add validators      all                      as before                    as before
//!  reshare             all                      as before                    as before
//!  replace operator    all but the old one,     as before; the new operator  as before
//!                      and the new one          has that of the old one
//!  add operators       all, the new ones last   as before                    as before, if that is safe
//!  remove operators    all who remain, and      without gaps                 the quorum of the remaining, or more
//!                      leaving ones who help
//! ```

use std::collections::BTreeMap;

use bls::SecretKey;
use cluster::{
    Addresses, Check, Creator, Definition, Enr, Error, Lock, Network, NodeKey, Operator, OperatorEntry,
    ValidatorAddresses, ValidatorKeys,
};
use qbft::{PeerIndex, minimum_threshold};

use super::{OldCluster, Plan, Purpose, nodes};

/// A running cluster, as one node knows it.
#[derive(Clone, Debug)]
pub struct RunningCluster {
    /// Its lock. The caller has verified it, or trusts it.
    pub lock: Lock,
    /// This node's share of each validator, in the lock's order; empty if the node joins.
    pub shares: Vec<SecretKey>,
    /// The chain.
    pub network: Network,
    /// This node's key.
    pub key: NodeKey,
}

/// A change of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Add validators, one for each pair of addresses. Existing shares stay.
    AddValidators(Vec<ValidatorAddresses>),
    /// New shares for the same operators.
    Reshare,
    /// Add operators after the existing ones.
    AddOperators(Vec<Enr>),
    /// Remove operators.
    RemoveOperators {
        /// The operators that leave.
        leaving: Vec<PeerIndex>,
        /// Those of them that take part, because the remaining operators hold too few shares.
        helping: Vec<PeerIndex>,
        /// How many shares make a signature in the new cluster. `None` is the quorum of the remaining operators.
        threshold: Option<u8>,
    },
    /// Replace an operator, which does not take part.
    ReplaceOperator {
        /// The operator that leaves.
        leaving: PeerIndex,
        /// The operator that joins.
        joining: Enr,
    },
}

/// Which programs take part in a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compatibility {
    /// Phalanx only: the ledgers agree on a handover, and several validators are worked on at the same time.
    PhalanxOnly,
    /// Phalanx and Charon: only messages that Charon knows are used.
    WithCharon,
}

/// Why a change is impossible.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The current lock or the new one is invalid.
    #[error(transparent)]
    Cluster(#[from] Error),
    /// An operator that the lock does not list.
    #[error("the cluster has no operator {}; the first is 0", .0.0)]
    NoSuchOperator(PeerIndex),
    /// A share is missing, or is another operator's.
    #[error("the keystores do not contain this node's shares of the lock's {0} validators: restore them")]
    Shares(usize),
    /// A node that joins must not have shares.
    #[error("this node is to join the cluster, but has key shares of it already")]
    HasShares,
    /// The change names no operator or validator.
    #[error("nothing would change: name at least one operator or validator")]
    Nothing,
    /// Too few old shares for the key.
    #[error(
        "{present} operators with old shares take part, but {needed} are needed: let leaving operators help"
    )]
    TooFewShares {
        /// Old operators that take part.
        present: usize,
        /// The old threshold.
        needed: u8,
    },
    /// The threshold is unsafe, or needs all operators.
    #[error(
        "a threshold of {threshold} does not fit {operators} operators: choose at least {minimum} and fewer than all"
    )]
    Threshold {
        /// The requested threshold.
        threshold: u8,
        /// The remaining operators.
        operators: usize,
        /// Their quorum.
        minimum: usize,
    },
    /// Charon keeps the threshold when operators are added.
    #[error(
        "{operators} operators need a threshold of {minimum}, which Charon nodes do not raise when operators are added; \
         run the change among Phalanx nodes"
    )]
    KeptThreshold {
        /// All operators after the change.
        operators: usize,
        /// Their quorum.
        minimum: usize,
    },
    /// A removal names every operator.
    #[error("no operator would remain. To end the cluster, exit its validators or use `phalanx combine`")]
    NoOperator,
    /// A single operator's share is the whole key, so a ceremony could not make it worthless.
    #[error(
        "this cluster has a single operator, whose key shares are the validators' whole keys and cannot be renewed. Add a second \
         operator first"
    )]
    SingleOperator,
    /// Definitions up to v1.4 have one pair of addresses for all validators.
    #[error("clusters of version 1.4 and older cannot get more validators")]
    Version,
}

impl Change {
    /// The definition of the new lock, if Phalanx nodes make this change, and the operators whose old shares take part.
    ///
    /// # Errors
    /// The change is impossible.
    pub fn preview(&self, before: &Definition) -> Result<(Definition, Vec<PeerIndex>), ChangeError> {
        let needed = before.signing_threshold()?;
        let outcome = Outcome::of(before, self, (needed, Compatibility::PhalanxOnly))?;
        let dealers = outcome.dealers(needed)?;
        Ok((outcome.new_definition, dealers))
    }
}

impl Plan {
    /// A ceremony that changes a running cluster.
    ///
    /// # Errors
    /// The change is impossible, or this node does not take part in it.
    pub fn change(
        running: RunningCluster,
        change: Change,
        compatibility: Compatibility,
    ) -> Result<Plan, ChangeError> {
        let RunningCluster { lock, shares, network, key } = running;
        lock.check(Check::Shares)?;
        let keys = lock.keys()?;
        let old_threshold = lock.definition.signing_threshold()?;
        let outcome = Outcome::of(&lock.definition, &change, (old_threshold, compatibility))?;
        let dealers = outcome.dealers(old_threshold);
        let Outcome { new_definition, nodes, joining, members } = outcome;
        let me = nodes.iter().find(|(_, node)| node.public_key == key.public_key()).map(|(peer, _)| *peer);
        let me = me.ok_or_else(|| Error::NotAnOperator(key.public_key().to_string()))?;
        let old_position = if joining.contains(&me) { None } else { Some(me) };
        check_shares(&keys, &shares, old_position)?;
        dealers?;
        let threshold = new_definition.signing_threshold()?;
        let definition = lock.definition.clone();
        let old = Box::new(OldCluster {
            lock,
            keys,
            shares,
            threshold: old_threshold,
            new_definition,
            joining,
            compatibility,
        });
        let purpose = match change {
            Change::AddValidators(_) => Purpose::MoreValidators(old),
            _ => Purpose::Reshare(old),
        };
        Ok(Plan { definition, network, key, me, nodes, members, threshold, purpose })
    }
}

/// The operators after a change.
struct Outcome {
    new_definition: Definition,
    nodes: BTreeMap<PeerIndex, Operator>,
    joining: Vec<PeerIndex>,
    members: Vec<PeerIndex>,
}

impl Outcome {
    /// The operators that take part with old shares, of which `needed` make the key.
    fn dealers(&self, needed: u8) -> Result<Vec<PeerIndex>, ChangeError> {
        let dealers: Vec<_> =
            self.nodes.keys().copied().filter(|peer| !self.joining.contains(peer)).collect();
        match dealers.len() {
            present if present < usize::from(needed) => Err(ChangeError::TooFewShares { present, needed }),
            _ => Ok(dealers),
        }
    }

    fn of(
        before: &Definition,
        change: &Change,
        (threshold, compatibility): (u8, Compatibility),
    ) -> Result<Outcome, ChangeError> {
        let mut new_definition = before.clone();
        let count = before.operators.len();
        let mut joining = Vec::new();
        match change {
            Change::Reshare => {}
            Change::AddValidators(addresses) => add_validators(&mut new_definition, addresses)?,
            Change::AddOperators(records) if records.is_empty() => return Err(ChangeError::Nothing),
            Change::AddOperators(records) if count + records.len() > usize::from(u8::MAX) => {
                return Err(Error::NodeCount(count + records.len()).into());
            }
            Change::AddOperators(records) => {
                joining = (count..count + records.len()).map(|position| PeerIndex(position as u8)).collect();
                new_definition.operators.extend(records.iter().map(entry));
                new_definition.threshold =
                    threshold_with_more(new_definition.operators.len(), threshold, compatibility)?.into();
            }
            Change::ReplaceOperator { leaving, joining: record } => {
                let place = new_definition.operators.get_mut(usize::from(leaving.0));
                *place.ok_or(ChangeError::NoSuchOperator(*leaving))? = entry(record);
                joining = vec![*leaving];
            }
            Change::RemoveOperators { leaving, helping, threshold } => {
                return Outcome::of_removal(before, (leaving, helping), *threshold);
            }
        }
        if new_definition.operators.len() == 1 {
            return Err(ChangeError::SingleOperator);
        }
        let new_definition = finished(new_definition)?;
        let nodes = nodes(&new_definition)?;
        let members = nodes.keys().copied().collect();
        Ok(Outcome { new_definition, nodes, joining, members })
    }

    fn of_removal(
        before: &Definition,
        (leaving, helping): (&[PeerIndex], &[PeerIndex]),
        threshold: Option<u8>,
    ) -> Result<Outcome, ChangeError> {
        let mut nodes = nodes(before)?;
        if let Some(new_operator) = leaving.iter().chain(helping).find(|peer| !nodes.contains_key(peer)) {
            return Err(ChangeError::NoSuchOperator(*new_operator));
        }
        let members: Vec<PeerIndex> = nodes.keys().copied().filter(|peer| !leaving.contains(peer)).collect();
        if leaving.is_empty() {
            return Err(ChangeError::Nothing);
        }
        if members.is_empty() {
            return Err(ChangeError::NoOperator);
        }
        nodes.retain(|peer, _| members.contains(peer) || helping.contains(peer));
        let mut new_definition = before.clone();
        new_definition.operators =
            members.iter().map(|peer| before.operators[usize::from(peer.0)].clone()).collect();
        new_definition.threshold = threshold_with_fewer(members.len(), threshold)?.into();
        Ok(Outcome { new_definition: finished(new_definition)?, nodes, joining: Vec::new(), members })
    }
}

/// The threshold stays if it is at least the quorum. If it is lower, Phalanx raises it, and Charon cannot.
fn threshold_with_more(
    operators: usize,
    threshold: u8,
    compatibility: Compatibility,
) -> Result<u8, ChangeError> {
    let minimum = minimum_threshold(operators);
    match (usize::from(threshold) < minimum, compatibility) {
        (false, _) => Ok(threshold),
        (true, Compatibility::PhalanxOnly) => Ok(u8::try_from(minimum).unwrap_or(u8::MAX)),
        (true, Compatibility::WithCharon) => Err(ChangeError::KeptThreshold { operators, minimum }),
    }
}

fn threshold_with_fewer(operators: usize, threshold: Option<u8>) -> Result<u8, ChangeError> {
    let minimum = minimum_threshold(operators);
    match threshold {
        None => Ok(minimum as u8),
        Some(threshold) if (minimum..operators).contains(&usize::from(threshold)) => Ok(threshold),
        Some(threshold) => Err(ChangeError::Threshold { threshold, operators, minimum }),
    }
}

fn add_validators(definition: &mut Definition, new: &[ValidatorAddresses]) -> Result<(), ChangeError> {
    let Addresses::Each(addresses) = &mut definition.addresses else { return Err(ChangeError::Version) };
    if new.is_empty() {
        return Err(ChangeError::Nothing);
    }
    addresses.extend_from_slice(new);
    definition.validator_count = addresses.len() as u64;
    definition.deposits_to_sign()?;
    Ok(())
}

/// The definition as the new lock has it, if a node's start accepts it. The wallets signed the earlier definition, so only the
/// nodes' records remain.
fn finished(mut definition: Definition) -> Result<Definition, ChangeError> {
    definition.creator = Creator::default();
    for operator in &mut definition.operators {
        *operator = OperatorEntry { enr: std::mem::take(&mut operator.enr), ..OperatorEntry::default() };
    }
    let definition = definition.with_hashes()?;
    definition.signing_threshold()?;
    definition.check_signatures()?;
    Ok(definition)
}

fn entry(record: &Enr) -> OperatorEntry {
    OperatorEntry { enr: record.to_string(), ..OperatorEntry::default() }
}

/// Whether these are the node's shares according to the lock; a node that joins has none.
fn check_shares(
    keys: &[ValidatorKeys],
    shares: &[SecretKey],
    me: Option<PeerIndex>,
) -> Result<(), ChangeError> {
    let Some(me) = me else {
        return if shares.is_empty() { Ok(()) } else { Err(ChangeError::HasShares) };
    };
    let is_mine =
        |(keys, share): (&ValidatorKeys, &SecretKey)| keys.shares[usize::from(me.0)].0 == share.public_key();
    let fits = keys.len() == shares.len() && keys.iter().zip(shares).all(is_mine);
    if fits { Ok(()) } else { Err(ChangeError::Shares(keys.len())) }
}
