//! The cluster changes that an operator can suggest to the other operators.
//!
//! Each operator sees a suggested change on screen before approving it. A change has no free text, so its author cannot fake parts of that
//! screen.

use std::collections::BTreeSet;

use cluster::builders::BuilderList;
use cluster::{Definition, Enr, GroupKey, Lock, ValidatorAddresses};
use eth::{Address, Epoch, ValidatorIndex, ValidatorRegistration, VoluntaryExit};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

use crate::import::Import;
use crate::limits::{
    ADDRESS_CHARACTERS, ADDRESSES, CLOCK_TOLERANCE_S, GROUPS, NEW_VALIDATORS, NEWCOMERS,
    RECIPIENT_CHARACTERS, VALIDATORS,
};
use crate::rejection::Rejection;

/// A change to a cluster that an operator can suggest. Validators and operators are identified by their zero-based positions in the lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Content {
    /// Sets new fee recipients or gas limits.
    Fees {
        /// The timestamp of the new validator registrations, in Unix seconds. A validator's latest registration takes effect.
        timestamp: u64,
        /// The new fee recipients and gas limits, each with the validators that it applies to.
        groups: Vec<FeeGroup>,
    },
    /// Exits validators. The nodes sign a voluntary exit for each listed validator, combine their partial signatures, and publish the
    /// exits.
    Exit {
        /// The `VoluntaryExit::epoch` to sign: the earliest epoch in which the exits can be processed. It is fixed here because all
        /// operators must sign the same message.
        epoch: Epoch,
        validators: Vec<Exiting>,
    },
    /// Signs voluntary exits without publishing them. The partial signatures are encrypted for the operator who suggested this change. That
    /// operator combines them, and keeps the signed exits as files.
    ExitFiles {
        /// The epoch in the exit messages. All operators must sign the same message.
        epoch: Epoch,
        validators: Vec<Exiting>,
        /// The encryption public key of the operator who suggested this change. Each operator encrypts its partial exit signatures to this
        /// key.
        recipient: String,
    },
    /// Replaces the cluster's list of builders. From the Gloas fork on, proposers request bids from these builders.
    ///
    /// The list follows the same procedure as a fee change or an exit: it takes effect once a threshold of nodes have sent their partial
    /// signatures (`Body::Signatures`). The validators have nothing to sign here, so each node sends an empty list of signatures.
    Builders(BuilderList),
    /// Adds validators, whose keys a key ceremony generates. Each entry gives a number of new validators, with their fee recipient and
    /// withdrawal address.
    Validators(Vec<NewValidators>),
    /// Adds validators whose keys already exist. The other validators keep their key shares.
    ImportValidators(Import),
    /// Removes the validators at these positions from the lock. The other validators keep their key shares.
    RemoveValidators(Vec<u32>),
    /// Resharing: new key shares for the same operators.
    NewShares,
    ReplaceOperator {
        /// The departing operator's position in the lock.
        leaving: u8,
        joining: Newcomer,
    },
    /// Adds these operators to the cluster, after the existing ones. A key ceremony gives all operators new key shares.
    AddOperators(Vec<Newcomer>),
    /// Removes operators from the cluster. A key ceremony gives the remaining operators new key shares.
    RemoveOperators {
        /// The departing operators' zero-based positions in the cluster lock.
        leaving: Vec<u8>,
        /// The departing operators that still take part in the key ceremony, as zero-based positions in the cluster lock. Each must also be
        /// in `leaving`.
        ///
        /// They are needed when the remaining operators hold too few key shares to create the new ones.
        helping: Vec<u8>,
        /// The new threshold. If `None`, the threshold is the quorum size for the remaining operators.
        threshold: Option<u8>,
    },
    /// Makes post-quantum keys. The keepers do the work, and each node sends an empty list of signatures when its keys are complete.
    PqKeys(threshold_xmss::Plan),
}

/// Validators that get the same fee recipient and gas limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FeeGroup {
    pub fee_recipient: Address,
    pub gas_limit: u64,
    /// The validators' positions in the lock.
    pub validators: Vec<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exiting {
    /// The validator's zero-based position in the cluster lock's list of validators.
    pub position: u32,
    /// The validator's index on the chain, as stated by the operator who suggested the exit. Each approving operator checks the index with
    /// its own beacon node.
    pub index: ValidatorIndex,
}

/// A group of new validators that share one fee recipient and one withdrawal address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewValidators {
    pub count: u32,
    pub fee_recipient: Address,
    pub withdrawal: Address,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Newcomer {
    pub record: String,
    /// The node's addresses, as `host:port` or multiaddrs. Empty if the node has no open port.
    pub addresses: Vec<String>,
}

impl Newcomer {
    /// Checks the joining operator's addresses and ENR, and returns the parsed ENR.
    ///
    /// # Errors
    /// The ENR is invalid, there are too many addresses, or an address is too long or has a forbidden character.
    pub fn enr(&self) -> Result<Enr, Rejection> {
        let is_plain = |address: &String| {
            let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || ".-_:/[]%".contains(letter);
            address.len() <= ADDRESS_CHARACTERS && address.chars().all(is_allowed)
        };
        if self.addresses.len() > ADDRESSES || !self.addresses.iter().all(is_plain) {
            return Err(impossible("the new operator's addresses are invalid"));
        }
        let invalid = || impossible("the new operator's node record (ENR) is invalid");
        let enr = self.record.parse::<Enr>().map_err(|_| invalid())?;
        // Only the canonical spelling of the ENR is accepted.
        if enr.as_str() != self.record {
            return Err(invalid());
        }
        Ok(enr)
    }
}

/// The approvals that an operator's suggested cluster change, such as a new fee recipient, needs before it takes effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Needed {
    /// The operators who may approve the suggested cluster change. The change goes ahead once `count` of them have approved it.
    pub operators: BTreeSet<PeerIndex>,
    /// How many of `operators` must approve the suggested cluster change.
    pub count: usize,
}

impl Content {
    pub fn changes_lock(&self) -> bool {
        !matches!(
            self,
            Content::Fees { .. }
                | Content::Exit { .. }
                | Content::ExitFiles { .. }
                | Content::Builders(_)
                | Content::PqKeys(_)
        )
    }

    /// If this change exits validators, or sets their fee recipient or gas limit, returns those validators' positions in the cluster lock.
    /// Returns an empty list for any other change.
    ///
    /// Each of these validators signs a voluntary exit, or a builder registration with the new settings. An operator sends its partial
    /// signatures in the order of the returned positions.
    pub fn validator_positions(&self) -> Vec<u32> {
        match self {
            Content::Fees { groups, .. } => {
                groups.iter().flat_map(|group| &group.validators).copied().collect()
            }
            Content::Exit { validators, .. } | Content::ExitFiles { validators, .. } => {
                validators.iter().map(|exiting| exiting.position).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the validator registrations to sign if this change sets new fee recipients or gas limits. Returns an empty list for any
    /// other change.
    pub fn registrations(&self, lock: &Lock) -> Vec<ValidatorRegistration> {
        let Content::Fees { timestamp, groups } = self else { return Vec::new() };
        let mut registrations = Vec::new();
        for group in groups {
            let FeeGroup { fee_recipient, gas_limit, .. } = *group;
            for &position in &group.validators {
                let Some(GroupKey(pubkey)) = key_at(lock, position) else { continue };
                registrations.push(ValidatorRegistration {
                    fee_recipient,
                    gas_limit,
                    timestamp: *timestamp,
                    pubkey,
                });
            }
        }
        registrations
    }

    /// If `self` is `Exit`, returns the voluntary exits that the nodes are to publish, each with its validator's public key. Returns an
    /// empty list for any other change, including `ExitFiles`, whose exits stay unpublished.
    pub fn exits(&self, lock: &Lock) -> Vec<(GroupKey, VoluntaryExit)> {
        if self.publishes_exits() { self.exits_to_sign(lock) } else { Vec::new() }
    }

    /// Returns the public encryption key of the operator who requested pre-signed exit files. The operators encrypt their partial exit
    /// signatures to this key. Returns `None` unless the change is `Content::ExitFiles`.
    pub fn recipient(&self) -> Option<&str> {
        if let Content::ExitFiles { recipient, .. } = self { Some(recipient) } else { None }
    }

    /// Whether `count` is a valid length for the list of partial signatures that one operator sends for this change. Normally the list has
    /// one entry per validator.
    ///
    /// For `Content::ExitFiles`, the signatures are encrypted, and the list holds the ciphertext in signature-sized chunks. Encryption adds
    /// overhead, so that list may be longer.
    pub(crate) fn allows_signature_count(&self, count: usize) -> bool {
        const HEADER_ENTRIES: usize = 32;
        const VALIDATORS_PER_EXTRA_ENTRY: usize = 64;
        let validators = self.validator_positions().len();
        let is_encrypted = self.recipient().is_some();
        let overhead =
            if is_encrypted { HEADER_ENTRIES + validators / VALIDATORS_PER_EXTRA_ENTRY } else { 0 };
        (validators..=validators + overhead).contains(&count)
    }

    /// Returns the voluntary exits that `self` asks the nodes to sign, each with its validator's public key. The list is empty unless
    /// `self` is `Exit` (sign and publish) or `ExitFiles` (sign and save for later).
    pub fn exits_to_sign(&self, lock: &Lock) -> Vec<(GroupKey, VoluntaryExit)> {
        let (Content::Exit { epoch, validators } | Content::ExitFiles { epoch, validators, .. }) = self
        else {
            return Vec::new();
        };
        let exit = |exiting: &Exiting| {
            let message = VoluntaryExit { epoch: *epoch, validator_index: exiting.index };
            Some((key_at(lock, exiting.position)?, message))
        };
        validators.iter().filter_map(exit).collect()
    }

    /// Returns the operators that this change adds to the cluster, each with its peer index in the key ceremony. A replacement takes the
    /// departing operator's index. Additional operators get the indices after those in `lock`.
    pub fn newcomers(&self, lock: &Lock) -> Vec<(PeerIndex, &Newcomer)> {
        match self {
            Content::ReplaceOperator { leaving, joining } => vec![(PeerIndex(*leaving), joining)],
            Content::AddOperators(joining) => {
                let first_free = lock.definition.operators.len();
                let new_positions = (0..=u8::MAX).map(PeerIndex).skip(first_free);
                new_positions.zip(joining).collect()
            }
            _ => Vec::new(),
        }
    }

    pub fn removed_validators(&self, lock: &Lock) -> Vec<GroupKey> {
        let Content::RemoveValidators(positions) = self else { return Vec::new() };
        positions.iter().filter_map(|position| key_at(lock, *position)).collect()
    }

    pub fn removes(&self, operator: PeerIndex) -> bool {
        match self {
            Content::ReplaceOperator { leaving, .. } => *leaving == operator.0,
            Content::RemoveOperators { leaving, .. } => leaving.contains(&operator.0),
            _ => false,
        }
    }

    /// Converts this cluster change into the input for a key ceremony. Returns `None` if the change needs no key ceremony.
    ///
    /// # Errors
    /// The change adds too many validators or operators, or a joining operator is invalid.
    pub fn ceremony(&self) -> Result<Option<dkg::Change>, Rejection> {
        let peers = |operators: &[u8]| operators.iter().copied().map(PeerIndex).collect();
        Ok(Some(match self {
            Content::Fees { .. }
            | Content::Exit { .. }
            | Content::ExitFiles { .. }
            | Content::Builders(_)
            | Content::PqKeys(_) => return Ok(None),
            Content::Validators(groups) => dkg::Change::AddValidators(new_addresses(groups)?),
            Content::ImportValidators(import) => import.change(),
            Content::RemoveValidators(positions) => {
                dkg::Change::RemoveValidators(positions.iter().map(|position| *position as usize).collect())
            }
            Content::NewShares => dkg::Change::Reshare,
            Content::ReplaceOperator { leaving, joining } => {
                dkg::Change::ReplaceOperator { leaving: PeerIndex(*leaving), joining: joining.enr()? }
            }
            Content::AddOperators(joining) if joining.len() > NEWCOMERS => {
                return Err(impossible(format!("a suggestion can add at most {NEWCOMERS} operators")));
            }
            Content::AddOperators(joining) => {
                dkg::Change::AddOperators(joining.iter().map(Newcomer::enr).collect::<Result<_, _>>()?)
            }
            Content::RemoveOperators { leaving, helping, threshold } => dkg::Change::RemoveOperators {
                leaving: peers(leaving),
                helping: peers(helping),
                threshold: *threshold,
            },
        }))
    }

    /// Returns the cluster definition that results from applying this change to `lock`. Returns `None` if the change needs no new cluster
    /// lock, as with a new fee recipient or an exit.
    ///
    /// # Errors
    /// The change is invalid for this cluster, for example because it adds an operator who is already a member.
    pub fn new_definition(&self, lock: &Lock) -> Result<Option<Definition>, Rejection> {
        Ok(self.check_ceremony(lock)?.map(|(definition, _)| definition))
    }

    /// Validates this cluster change, and returns who has to approve it. `created` is when it was suggested, in Unix seconds.
    ///
    /// A change with a key ceremony needs the approval of every operator who contributes key shares to the ceremony. Post-quantum keys need
    /// everybody's, and any other change needs the approval of a threshold of the operators.
    ///
    /// # Errors
    /// The change is impossible for this lock, or exceeds a limit.
    pub fn check(&self, lock: &Lock, created: u64) -> Result<Needed, Rejection> {
        if let Content::ImportValidators(import) = self {
            import.check(lock, created)?;
        }
        if let Some((_, dealers)) = self.check_ceremony(lock)? {
            return Ok(Needed { count: dealers.len(), operators: dealers.into_iter().collect() });
        }

        let (all, threshold) = (lock.definition.operators.len(), lock.definition.threshold as usize);
        let count = match self {
            Content::Builders(list) => check_builders(list, created).map(|()| threshold),
            Content::PqKeys(plan) => plan.check(all).map(|()| all).map_err(impossible),
            _ => self.check_fees_or_exits(lock, created).map(|()| threshold),
        }?;
        Ok(Needed { operators: (0..=u8::MAX).map(PeerIndex).take(all).collect(), count })
    }

    /// Checks a suggested fee change or exit. `created` is the time of the suggestion, in Unix seconds.
    ///
    /// - The change must list 1 to `VALIDATORS` distinct validators, all from `lock`.
    /// - A request for exit files needs a well-formed encryption key.
    /// - A fee change needs 1 to `GROUPS` non-empty groups, none with the zero address as fee recipient. Its timestamp must be at most
    ///   `CLOCK_TOLERANCE_S` after `created`.
    fn check_fees_or_exits(&self, lock: &Lock, created: u64) -> Result<(), Rejection> {
        let validator_positions = self.validator_positions();
        check_validator_positions(&validator_positions, lock)?;
        if let Content::ExitFiles { recipient: encryption_key, .. } = self {
            check_encryption_key(encryption_key)?;
        }
        if let Content::Fees { timestamp, groups } = self {
            check_fees(groups)?;
            // The registration with the latest timestamp wins, so a timestamp in the future would block later changes of the fees.
            if *timestamp > created.saturating_add(CLOCK_TOLERANCE_S) {
                return Err(impossible(
                    "its builder registrations are dated in the future: check this machine's clock",
                ));
            }
        }
        Ok(())
    }

    /// Whether the two changes conflict. If they do, an operator can approve only one of them at a time.
    ///
    /// A new cluster lock cancels all other changes, so a change that makes a new lock conflicts with all of them. Two lists of builders
    /// conflict with each other. So do two fee changes for the same validator.
    pub fn conflicts_with(&self, other: &Content) -> bool {
        if self.changes_lock() || other.changes_lock() {
            return true;
        }
        if let (Content::Builders(_), Content::Builders(_)) = (self, other) {
            return true;
        }
        if !matches!((self, other), (Content::Fees { .. }, Content::Fees { .. })) {
            return false;
        }
        let own_validators: BTreeSet<u32> = self.validator_positions().into_iter().collect();
        other.validator_positions().iter().any(|position| own_validators.contains(position))
    }

    /// Whether the two changes differ at most in the time at which they were suggested.
    pub(crate) fn is_equivalent_to(&self, other: &Content) -> bool {
        match (self, other) {
            (Content::Fees { groups: own, .. }, Content::Fees { groups: others, .. }) => own == others,
            (Content::Exit { validators: own, .. }, Content::Exit { validators: others, .. }) => {
                own == others
            }
            (Content::Builders(own), Content::Builders(others)) => own.builders == others.builders,
            (Content::ImportValidators(own), Content::ImportValidators(others)) => {
                (own.dealer, &own.validators) == (others.dealer, &others.validators)
            }
            (Content::PqKeys(own), Content::PqKeys(others)) => {
                *own == threshold_xmss::Plan {
                    first_epoch: own.first_epoch,
                    vrf_first_slot: own.vrf_first_slot,
                    ..others.clone()
                }
            }
            _ => self == other,
        }
    }

    /// Whether the change publishes voluntary exits. False if the change only writes the exits to files.
    pub fn publishes_exits(&self) -> bool {
        matches!(self, Content::Exit { .. })
    }

    /// Checks that a key ceremony can apply this change to the cluster. Returns the resulting cluster definition, and the operators who
    /// must contribute their key shares. Returns `None` if the change needs no key ceremony.
    fn check_ceremony(&self, lock: &Lock) -> Result<Option<(Definition, Vec<PeerIndex>)>, Rejection> {
        if let Content::RemoveValidators(positions) = self {
            check_validator_positions(positions, lock)?;
        }
        let Some(change) = self.ceremony()? else { return Ok(None) };
        if let Content::RemoveOperators { leaving, helping, .. } = self {
            // A helper is a leaving operator that still takes part in the ceremony.
            let all_helpers_leave = helping.iter().all(|helper| leaving.contains(helper));
            let are_lists_valid = is_distinct(leaving) && is_distinct(helping) && all_helpers_leave;
            if !are_lists_valid {
                return Err(impossible("it lists an operator twice, or lists a helper who is not leaving"));
            }
        }
        for (_, newcomer) in self.newcomers(lock) {
            if lock.share_index(&newcomer.enr()?.public_key).is_ok() {
                return Err(impossible("the new operator's node is already in the cluster"));
            }
        }
        change.preview(&lock.definition).map(Some).map_err(|error| impossible(error.to_string()))
    }
}

/// Checks the validators of a suggested exit, removal or fee change, given as positions in the cluster lock. There must be 1 to `VALIDATORS`
/// positions, all distinct and all in range.
fn check_validator_positions(positions: &[u32], lock: &Lock) -> Result<(), Rejection> {
    if positions.is_empty() || positions.len() > VALIDATORS {
        return Err(impossible(format!("a suggestion must cover 1 to {VALIDATORS} validators")));
    }
    if !is_distinct(positions) || positions.iter().any(|position| key_at(lock, *position).is_none()) {
        return Err(impossible("it lists a validator twice, or one that is not in the cluster"));
    }
    Ok(())
}

/// Checks the length and characters of the public key in `Content::ExitFiles`. The key belongs to the operator who requested the exit
/// files, and the operators encrypt their partial exit signatures to it.
fn check_encryption_key(key: &str) -> Result<(), Rejection> {
    if key.len() > RECIPIENT_CHARACTERS || !key.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err(impossible("its key for encrypting the signatures is invalid"));
    }
    Ok(())
}

/// Checks that a builder list suggested by an operator is well formed, and that its timestamp is neither missing nor in the future.
/// `created` is when the operator made the suggestion, in Unix seconds.
fn check_builders(list: &BuilderList, created: u64) -> Result<(), Rejection> {
    let is_undated = list.timestamp == 0;
    // The list with the latest timestamp wins, so a timestamp in the future would block later lists.
    let is_dated_ahead = list.timestamp > created.saturating_add(CLOCK_TOLERANCE_S);
    if is_undated || is_dated_ahead {
        return Err(impossible(
            "its builder list is undated or dated in the future: check this machine's clock",
        ));
    }
    list.check().map_err(|why| impossible(why.to_string()))
}

/// Checks a change of fees. Each group assigns one fee recipient and one gas limit to a list of validators.
///
/// The number of groups is limited, every group needs a validator, and no fee recipient may be the zero address.
fn check_fees(groups: &[FeeGroup]) -> Result<(), Rejection> {
    let has_empty_group = groups.iter().any(|group| group.validators.is_empty());
    if groups.len() > GROUPS || has_empty_group {
        return Err(too_many_or_empty_fee_groups());
    }
    reject_zero_address(groups.iter().map(|group| group.fee_recipient))
}

fn too_many_or_empty_fee_groups() -> Rejection {
    impossible(format!(
        "a suggestion can have at most {GROUPS} different fee recipient and gas limit combinations, and each must apply to \
        a validator"
    ))
}

/// Expands `groups`, batches of new validators that share their addresses, into one fee recipient and withdrawal address per validator.
/// Fails if a batch is empty, if there are too many validators, or if an address is zero.
fn new_addresses(groups: &[NewValidators]) -> Result<Vec<ValidatorAddresses>, Rejection> {
    let count: u64 = groups.iter().map(|group| u64::from(group.count)).sum();
    if count > NEW_VALIDATORS as u64 || groups.iter().any(|group| group.count == 0) {
        return Err(impossible(format!("a suggestion can add 1 to {NEW_VALIDATORS} validators")));
    }
    reject_zero_address(groups.iter().flat_map(|group| [group.fee_recipient, group.withdrawal]))?;
    let addresses_of_group = |group: &NewValidators| {
        let fee_recipient = group.fee_recipient.into();
        let withdrawal = group.withdrawal.into();
        std::iter::repeat_n(ValidatorAddresses { fee_recipient, withdrawal }, group.count as usize)
    };
    Ok(groups.iter().flat_map(addresses_of_group).collect())
}

fn reject_zero_address(mut addresses: impl Iterator<Item = Address>) -> Result<(), Rejection> {
    if addresses.any(|address| address.is_zero()) {
        return Err(impossible("no one controls the zero address, so the funds would be lost"));
    }
    Ok(())
}

fn key_at(lock: &Lock, position: u32) -> Option<GroupKey> {
    lock.validators.get(position as usize).map(|validator| validator.group_key)
}

fn is_distinct<T: Ord>(items: &[T]) -> bool {
    items.iter().collect::<BTreeSet<_>>().len() == items.len()
}

fn impossible(why: impl Into<String>) -> Rejection {
    Rejection::Impossible(why.into())
}
