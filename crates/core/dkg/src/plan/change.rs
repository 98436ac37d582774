//! Plans changes to a running cluster: who takes part, and what the new cluster looks like (docs/protocol/wire.md 6.8).
//!
//! ```text
//!  change             ceremony participants                share numbers afterwards                          threshold afterwards
//!  add validators     all operators                        unchanged                                         unchanged
//!  import validators  all operators                        unchanged                                         unchanged
//!  remove validators  all operators                        unchanged                                         unchanged
//!  reshare            all operators                        unchanged                                         unchanged
//!  replace operator   remaining and joining operators      the joining operator takes the departing one's    unchanged
//!  add operators      all existing and joining operators   joining operators come after the existing ones    raised if below the quorum
//!  remove operators   remaining operators and helpers      renumbered without gaps                           the new quorum, or more
//! ```
//!
//! A *helper* is a departing operator that still takes part, because the remaining operators hold too few shares. The *quorum* is
//! the lowest safe threshold for the new number of operators.

use std::collections::{BTreeMap, BTreeSet};

use bls::SecretKey;
use cluster::{
    Addresses, Check, Creator, Definition, Enr, Error, GroupKey, Lock, Network, NodeKey, Operator,
    OperatorEntry, ValidatorAddresses, ValidatorKeys,
};
use error_help::{Explain, Explanation};
use qbft::{PeerIndex, minimum_threshold};

use super::{OldCluster, Plan, Purpose, nodes_by_index};

/// The input for planning a change to an existing cluster: the cluster's current lock and network, and this node's keys.
#[derive(Clone, Debug)]
pub struct RunningCluster {
    /// The cluster's current lock. The caller must have verified the lock, or trust it.
    pub lock: Lock,
    /// This node's key share for each validator, in the order in which the cluster lock lists the validators. Empty if this node is joining
    /// the cluster.
    pub shares: Vec<SecretKey>,
    pub network: Network,
    pub key: NodeKey,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Add validators, one for each pair of fee recipient and withdrawal address. The existing key shares do not change.
    AddValidators(Vec<ValidatorAddresses>),
    /// Add validators whose keys already exist. The existing key shares do not change.
    ImportValidators(Import),
    /// Remove the validators at these positions in the lock. The other validators' key shares do not change.
    RemoveValidators(BTreeSet<usize>),
    /// Generate new key shares for the same operators.
    Reshare,
    /// Add operators after the existing ones.
    AddOperators(Vec<Enr>),
    /// Remove operators from the cluster, and give the remaining ones new shares of the same validator keys.
    RemoveOperators {
        leaving: Vec<PeerIndex>,
        /// The leaving operators that still take part in the ceremony. They are needed if the remaining operators hold too few key shares.
        helping: Vec<PeerIndex>,
        /// The signing threshold of the new cluster. `None` selects the lowest safe value, ⌈2n/3⌉ for n remaining operators.
        threshold: Option<u8>,
    },
    /// Replace an operator. The operator that leaves does not take part in the ceremony.
    ReplaceOperator { leaving: PeerIndex, joining: Enr },
}

/// Existing validator keys that one operator splits for the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Import {
    pub dealer: PeerIndex,
    pub validators: Vec<(GroupKey, ValidatorAddresses)>,
    /// The timestamp of their builder registrations, in Unix seconds. Relays keep a previous client's registration if that is later.
    pub registered_at: u64,
}

/// Whether a ceremony that modifies a cluster has only Phalanx nodes, or may include Charon nodes. With Charon nodes, it can use fewer
/// protocol features.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compatibility {
    /// Only Phalanx nodes take part. They agree on the last epoch in which the old key shares may sign, and the ceremony works on several
    /// validators' keys in parallel.
    PhalanxOnly,
    /// Charon nodes may take part, so only messages that Charon supports are used.
    WithCharon,
}

/// Why a requested change to a running cluster is impossible. Such changes include adding validators, removing an operator and resharing
/// the keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
pub enum ChangeError {
    /// The cluster lock or cluster definition is invalid, either before or after the change.
    Cluster(#[from] Error),
    /// The change refers to an operator that is not in the lock.
    NoSuchOperator(PeerIndex),
    NoSuchValidator(usize),
    NoValidator,
    /// Validators cannot be removed or imported, because some nodes might run Charon, which cannot agree on a last epoch.
    MoveWithCharon,
    /// One of this node's key shares is missing, or belongs to another operator. The field is the number of validators in the cluster lock,
    /// which is how many shares the node should have.
    Shares(usize),
    /// This node is joining the cluster, but already has key shares. A joining node must start with none, since the current cluster lock
    /// assigns it none.
    HasShares,
    /// The change specifies no operator or validator.
    Nothing,
    /// Too few existing operators take part in the key ceremony. Their number must reach the cluster's current signing threshold.
    TooFewShares {
        /// The number of old operators that take part.
        present: usize,
        /// The minimum number of existing operators that must take part. It equals the cluster's signing threshold before the change.
        needed: u8,
    },
    /// The threshold is too low to be safe, or so high that every operator would have to sign.
    Threshold {
        threshold: u8,
        /// The number of operators that remain in the cluster after the removal.
        operators: usize,
        /// The quorum of the remaining operators, which is the lowest safe threshold.
        minimum: usize,
    },
    /// The operators cannot be added, because the larger cluster needs a higher signing threshold and some nodes might run Charon. Charon
    /// never raises the threshold when it adds operators.
    KeptThreshold {
        /// The number of operators after the change.
        operators: usize,
        /// The lowest safe signing threshold for the enlarged cluster. It equals that cluster's consensus quorum.
        minimum: usize,
    },
    NoOperator,
    /// The cluster has a single operator. That operator's share is the whole key, so resharing cannot invalidate the share.
    SingleOperator,
    /// Validators cannot be added, because cluster definitions up to v1.4 have a single fee recipient and withdrawal address for all
    /// validators.
    Version,
}

impl Explain for ChangeError {
    fn explain(&self) -> Explanation {
        match self {
            ChangeError::Cluster(error) => error.explain(),
            ChangeError::NoSuchOperator(operator) => {
                Explanation::new(format!("the cluster has no operator {}; operators are numbered from 0", operator.0))
            }
            ChangeError::NoSuchValidator(position) => {
                Explanation::new(format!("the cluster lock has no validator at position {position}"))
            }
            ChangeError::NoValidator => {
                Explanation::new("no validator would remain")
                    .help("To shut down the cluster, exit its validators or use `phalanx combine`")
            }
            ChangeError::MoveWithCharon => {
                Explanation::new("validators can only be removed or imported if all nodes run Phalanx")
            }
            ChangeError::Shares(validators) => {
                Explanation::new(format!("the keystores do not contain this node's key shares for the {validators} validators in the cluster lock"))
                    .help("restore the keystores")
            }
            ChangeError::HasShares => {
                Explanation::new("this node is joining the cluster, but already has key shares for it")
            }
            ChangeError::Nothing => {
                Explanation::new("nothing would change")
                    .help("specify at least one operator or validator")
            }
            ChangeError::TooFewShares { present, needed } => {
                Explanation::new(format!("only {present} operators with old key shares are taking part, but {needed} are needed"))
                    .help("have departing operators take part too")
            }
            ChangeError::Threshold { threshold, operators, minimum } => {
                Explanation::new(format!("invalid threshold {threshold} for {operators} operators"))
                    .help(format!("choose at least {minimum}, and fewer than the number of operators"))
            }
            ChangeError::KeptThreshold { operators, minimum } => {
                Explanation::new(format!(
                    "{operators} operators need a threshold of {minimum}, but Charon nodes do not raise the threshold when adding \
                     operators"
                ))
                    .help("make this change with Phalanx nodes only")
            }
            ChangeError::NoOperator => {
                Explanation::new("no operator would remain")
                    .help("To shut down the cluster, exit its validators or use `phalanx combine`")
            }
            ChangeError::SingleOperator => {
                Explanation::new(
                    "this cluster has a single operator, whose key shares are the full validator keys and cannot be reshared",
                )
                    .help("Add a second operator first")
            }
            ChangeError::Version => {
                Explanation::new("validators cannot be added to clusters of version 1.4 or older")
            }
        }
    }
}

impl Change {
    /// Returns the cluster definition that would result from this change, and the existing operators that would take part in its key
    /// ceremony.
    ///
    /// Assumes that all nodes run Phalanx. With Charon nodes, the change may still fail, because Charon cannot raise the threshold when
    /// operators are added.
    ///
    /// # Errors
    /// The change is impossible.
    pub fn preview(&self, before: &Definition) -> Result<(Definition, Vec<PeerIndex>), ChangeError> {
        let old_threshold = before.signing_threshold()?;
        let outcome = Outcome::of(before, self, (old_threshold, Compatibility::PhalanxOnly))?;
        let dealers = outcome.dealers(old_threshold)?;
        Ok((outcome.new_definition, dealers))
    }
}

impl Plan {
    /// Plans a ceremony that changes a running cluster.
    ///
    /// # Errors
    /// The change is impossible, or this node does not take part in it.
    pub fn change(
        running: RunningCluster,
        change: Change,
        compatibility: Compatibility,
    ) -> Result<Plan, ChangeError> {
        let RunningCluster { lock, mut shares, network, key } = running;
        lock.check(Check::Shares)?;
        let mut keys = lock.keys()?;
        let old_threshold = lock.definition.signing_threshold()?;
        let outcome = Outcome::of(&lock.definition, &change, (old_threshold, compatibility))?;
        let own_node = outcome.nodes.iter().find(|(_, node)| node.public_key == key.public_key());
        let Some((&me, _)) = own_node else {
            return Err(Error::NotAnOperator(key.public_key().to_string()).into());
        };
        let old_position = if outcome.joining.contains(&me) { None } else { Some(me) };
        check_shares(&keys, &shares, old_position)?;
        // Fail if fewer than `old_threshold` participants hold old shares.
        outcome.dealers(old_threshold)?;

        if let Change::RemoveValidators(positions) = &change {
            keys = without(keys, positions);
            shares = without(shares, positions);
        }

        let Outcome { new_definition, nodes, joining, members } = outcome;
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
            import: if let Change::ImportValidators(import) = &change { Some(import.clone()) } else { None },
            full_keys: Vec::new(),
        });
        let purpose = match change {
            Change::AddValidators(_) | Change::ImportValidators(_) => Purpose::MoreValidators(old),
            Change::RemoveValidators(_) => Purpose::FewerValidators(old),
            _ => Purpose::Reshare(old),
        };
        Ok(Plan { definition, network, key, me, nodes, members, threshold, purpose })
    }

    /// Gives the dealer of an import the full keys, in any order. Without all of them, the ceremony fails and names the dealer.
    pub fn with_full_keys(mut self, keys: Vec<SecretKey>) -> Plan {
        if let Purpose::MoreValidators(old) = &mut self.purpose
            && let Some(import) = &old.import
        {
            let mut by_key: BTreeMap<_, _> =
                keys.into_iter().map(|key| (key.public_key().to_bytes(), key)).collect();
            old.full_keys =
                import.validators.iter().map_while(|(key, _)| by_key.remove(key.0.as_bytes())).collect();
        }
        self
    }
}

/// The planned result of changing a cluster's operators, validators or key shares. Holds the new cluster definition, and lists which
/// operators take part in the key ceremony, which are joining, and which receive key shares.
struct Outcome {
    new_definition: Definition,
    nodes: BTreeMap<PeerIndex, Operator>,
    joining: Vec<PeerIndex>,
    members: Vec<PeerIndex>,
}

impl Outcome {
    /// Returns the participants that hold old shares. Fails if there are fewer than `needed`, the old threshold.
    fn dealers(&self, needed: u8) -> Result<Vec<PeerIndex>, ChangeError> {
        let dealers: Vec<_> =
            self.nodes.keys().copied().filter(|peer| !self.joining.contains(peer)).collect();
        if dealers.len() < usize::from(needed) {
            return Err(ChangeError::TooFewShares { present: dealers.len(), needed });
        }
        Ok(dealers)
    }

    /// Works out the result of applying `change` to the current cluster definition, `before`.
    ///
    /// `threshold` is the current signing threshold. If added operators make the threshold too low, it is raised to the safe minimum for
    /// the larger cluster. Charon nodes cannot raise a threshold, so such a change fails if `compatibility` is `WithCharon`.
    fn of(
        before: &Definition,
        change: &Change,
        (threshold, compatibility): (u8, Compatibility),
    ) -> Result<Outcome, ChangeError> {
        let mut new_definition = before.clone();
        let count = before.operators.len();
        let mut new_positions = Vec::new();
        match change {
            Change::Reshare => {}
            Change::AddValidators(addresses) => add_validators(&mut new_definition, addresses)?,
            Change::RemoveValidators(_) | Change::ImportValidators(_)
                if compatibility == Compatibility::WithCharon =>
            {
                return Err(ChangeError::MoveWithCharon);
            }
            Change::ImportValidators(import) => import_validators(&mut new_definition, import)?,
            Change::RemoveValidators(positions) => remove_validators(&mut new_definition, positions)?,
            Change::AddOperators(enrs) => {
                if enrs.is_empty() {
                    return Err(ChangeError::Nothing);
                }
                if count + enrs.len() > usize::from(u8::MAX) {
                    return Err(Error::NodeCount(count + enrs.len()).into());
                }
                new_positions =
                    (count..count + enrs.len()).map(|position| PeerIndex(position as u8)).collect();
                new_definition.operators.extend(enrs.iter().map(operator_entry));
                new_definition.threshold =
                    threshold_after_adding(new_definition.operators.len(), threshold, compatibility)?.into();
            }
            Change::ReplaceOperator { leaving, joining: enr } => {
                let Some(operator) = new_definition.operators.get_mut(usize::from(leaving.0)) else {
                    return Err(ChangeError::NoSuchOperator(*leaving));
                };
                *operator = operator_entry(enr);
                // The new operator takes the position of the operator that leaves.
                new_positions = vec![*leaving];
            }
            Change::RemoveOperators { leaving, helping, threshold: requested } => {
                return Outcome::of_removal(before, (leaving, helping), *requested);
            }
        }
        if new_definition.operators.len() == 1 {
            return Err(ChangeError::SingleOperator);
        }
        let new_definition = finalize_definition(new_definition)?;
        let nodes = nodes_by_index(&new_definition)?;
        let members = nodes.keys().copied().collect();
        Ok(Outcome { new_definition, nodes, joining: new_positions, members })
    }

    /// Returns the new cluster definition and the ceremony roles for removing the `leaving` operators. Some of these operators may still
    /// take part in the ceremony. `helping` lists those who do.
    fn of_removal(
        before: &Definition,
        (leaving, helping): (&[PeerIndex], &[PeerIndex]),
        threshold: Option<u8>,
    ) -> Result<Outcome, ChangeError> {
        let mut nodes = nodes_by_index(before)?;
        if let Some(unknown) = leaving.iter().chain(helping).find(|peer| !nodes.contains_key(peer)) {
            return Err(ChangeError::NoSuchOperator(*unknown));
        }
        if leaving.is_empty() {
            return Err(ChangeError::Nothing);
        }
        // The members are the operators who stay in the cluster.
        let members: Vec<PeerIndex> = nodes.keys().copied().filter(|peer| !leaving.contains(peer)).collect();
        if members.is_empty() {
            return Err(ChangeError::NoOperator);
        }
        nodes.retain(|peer, _| members.contains(peer) || helping.contains(peer));
        let mut new_definition = before.clone();
        new_definition.operators =
            members.iter().map(|peer| before.operators[usize::from(peer.0)].clone()).collect();
        new_definition.threshold = threshold_after_removing(members.len(), threshold)?.into();
        Ok(Outcome {
            new_definition: finalize_definition(new_definition)?,
            nodes,
            joining: Vec::new(),
            members,
        })
    }
}

/// Returns the threshold after operators are added. A threshold that is too low for the larger cluster is raised to the safe minimum.
/// Charon nodes cannot raise the threshold. So if Charon may take part, this function fails instead.
fn threshold_after_adding(
    operators: usize,
    threshold: u8,
    compatibility: Compatibility,
) -> Result<u8, ChangeError> {
    let minimum = minimum_threshold(operators);
    if usize::from(threshold) >= minimum {
        return Ok(threshold);
    }
    match compatibility {
        Compatibility::PhalanxOnly => Ok(u8::try_from(minimum).unwrap_or(u8::MAX)),
        Compatibility::WithCharon => Err(ChangeError::KeptThreshold { operators, minimum }),
    }
}

/// Returns the threshold after operators are removed. The default is the safe minimum for the `remaining` operators.
///
/// A `requested` threshold must be at least that minimum. It must also be below `remaining`, or every operator would have to sign.
fn threshold_after_removing(remaining: usize, requested: Option<u8>) -> Result<u8, ChangeError> {
    let minimum = minimum_threshold(remaining);
    let Some(threshold) = requested else { return Ok(minimum as u8) };
    if (minimum..remaining).contains(&usize::from(threshold)) {
        Ok(threshold)
    } else {
        Err(ChangeError::Threshold { threshold, operators: remaining, minimum })
    }
}

fn add_validators(definition: &mut Definition, new: &[ValidatorAddresses]) -> Result<(), ChangeError> {
    // Only definitions after version 1.4 have addresses for each validator.
    let Addresses::Each(addresses) = &mut definition.addresses else { return Err(ChangeError::Version) };
    if new.is_empty() {
        return Err(ChangeError::Nothing);
    }
    addresses.extend_from_slice(new);
    definition.validator_count = addresses.len() as u64;
    // This call only checks that the new validators' deposits are valid.
    definition.deposits_to_sign()?;
    Ok(())
}

fn import_validators(definition: &mut Definition, import: &Import) -> Result<(), ChangeError> {
    if usize::from(import.dealer.0) >= definition.operators.len() {
        return Err(ChangeError::NoSuchOperator(import.dealer));
    }

    let addresses: Vec<_> = import.validators.iter().map(|(_, addresses)| addresses.clone()).collect();
    add_validators(definition, &addresses)?;
    definition.count_import();
    Ok(())
}

fn remove_validators(definition: &mut Definition, positions: &BTreeSet<usize>) -> Result<(), ChangeError> {
    let &last = positions.last().ok_or(ChangeError::Nothing)?;
    if last as u64 >= definition.validator_count {
        return Err(ChangeError::NoSuchValidator(last));
    }
    if positions.len() as u64 == definition.validator_count {
        return Err(ChangeError::NoValidator);
    }

    definition.remove_validators(positions);
    Ok(())
}

fn without<T>(items: Vec<T>, positions: &BTreeSet<usize>) -> Vec<T> {
    let staying = items.into_iter().enumerate().filter(|(position, _)| !positions.contains(position));
    staying.map(|(_, item)| item).collect()
}

/// Prepares a changed cluster definition for use in the new cluster lock, and runs the checks that a node runs at startup.
///
/// The creator and the operators may have signed the old definition with their Ethereum wallets. Those signatures do not cover the new one,
/// so they are removed. Each operator's entry keeps only its ENR.
fn finalize_definition(mut definition: Definition) -> Result<Definition, ChangeError> {
    definition.creator = Creator::default();
    for operator in &mut definition.operators {
        *operator = OperatorEntry { enr: std::mem::take(&mut operator.enr), ..OperatorEntry::default() };
    }
    let definition = definition.with_hashes()?;
    // These two calls repeat the checks that a node runs at startup. The first fails if the threshold is unsafe. The second fails if the
    // definition still requires a wallet's signature.
    definition.signing_threshold()?;
    definition.check_signatures()?;
    Ok(definition)
}

fn operator_entry(enr: &Enr) -> OperatorEntry {
    OperatorEntry { enr: enr.to_string(), ..OperatorEntry::default() }
}

/// Checks that `shares` are this node's shares according to the lock. `me` is `None` for a joining node, which must have no shares.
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
    let all_match = keys.len() == shares.len() && keys.iter().zip(shares).all(is_mine);
    if all_match { Ok(()) } else { Err(ChangeError::Shares(keys.len())) }
}
