//! Tracks which validators the slashing protection database has permitted to sign the block or attestation data that the cluster agreed on.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{AttestationData, Root, Spec};
use qbft::Time;
use slashing::{DutyId, Item, Permit, Rejection, Request, Signable};

use crate::partial::SigningRoots;
use crate::{Content, Duty, DutyKind, Reason, Signed};

/// After the slashing DB has failed to write, how long to wait before asking it again for permission to sign.
const RETRY_MS: i64 = 500;

/// Whether the slashing DB has given its permission (a permit) to sign the block or attestation data that the cluster agreed on. It does so
/// only after it has recorded the messages on disk.
#[derive(Debug)]
pub(crate) enum PermitStatus {
    /// The duty is not slashable, so the node signs without asking the slashing ledger.
    NotRequested,
    /// The slashing protection database has been asked for permission to sign, and has not responded yet.
    Requested,
    /// The slashing DB failed to record the messages, so they must not be signed. The request is repeated at `retry_at`. If a retry would
    /// come too late for the validator client, `retry_at` is `None` and no retry happens.
    Unavailable { retry_at: Option<Time>, rejection: Rejection },
    /// Signing of blocks and attestations is suspended, for the given reason. The request for the slashing protection database's permission
    /// is held back until signing resumes.
    Withheld(Reason),
    /// This node found the data that the cluster agreed on invalid, so it neither signs it nor asks the slashing protection database.
    /// Either more peers are Byzantine than the cluster tolerates, or the operators have configured their nodes differently.
    Refused(Reason),
    /// No validator may sign for this duty, because the doppelganger check has not passed. The slashing protection database was not asked,
    /// and has recorded nothing.
    Denied(BTreeMap<GroupKey, Rejection>),
    /// The slashing DB has recorded the signing roots in `roots`, so signatures over them may leave the process. `refused` lists the
    /// validators that may not sign, each with the reason, or with `None` if permission was granted and then revoked.
    Granted { roots: BTreeMap<GroupKey, Root>, refused: BTreeMap<GroupKey, Option<Rejection>> },
}

impl PermitStatus {
    /// Builds the status from the slashing protection database's response to a request for permission to sign.
    ///
    /// An error becomes `Unavailable`. A retry is scheduled only if it would start before `respond_by`, when the validator client stops
    /// waiting.
    pub(crate) fn from_permit(
        permit: Result<Permit, Rejection>,
        now: Time,
        respond_by: Time,
    ) -> PermitStatus {
        let again = now.plus_ms(RETRY_MS);
        match permit {
            Err(rejection) => {
                let retry_at = if again < respond_by { Some(again) } else { None };
                PermitStatus::Unavailable { retry_at, rejection }
            }
            Ok(permit) => PermitStatus::Granted {
                roots: permit.granted().iter().map(|item| (item.key, item.signing_root)).collect(),
                refused: permit.refused().iter().map(|(key, why)| (*key, Some(why.clone()))).collect(),
            },
        }
    }

    /// Adds validators that were refused without asking the slashing protection database.
    pub(crate) fn add_refused(&mut self, others: Vec<(GroupKey, Rejection)>) {
        if let PermitStatus::Granted { refused, .. } = self {
            refused.extend(others.into_iter().map(|(key, why)| (key, Some(why))));
        }
    }

    /// Withdraws the permission to sign for these validators. Called when the slashing protection database turns out to be incomplete: an
    /// earlier or duplicate process with this node's key shares may have signed conflicting messages.
    pub(crate) fn revoke(&mut self, keys: &BTreeSet<GroupKey>) {
        if let PermitStatus::Granted { roots, refused } = self {
            let revoked = roots.extract_if(.., |key, _| keys.contains(key));
            refused.extend(revoked.map(|(key, _)| (key, None)));
        }
    }

    /// Checks that slashing protection has permitted the validator `key` to sign exactly this signing root. If not, returns the reason, for
    /// example that permission is still pending or was refused.
    pub(crate) fn allows(&self, key: &GroupKey, signing_root: Root) -> Result<(), Reason> {
        match self {
            PermitStatus::NotRequested => Err(Reason::NotTheDecidedValue),
            PermitStatus::Requested => Err(Reason::Undecided),
            PermitStatus::Unavailable { .. } => Err(Reason::LedgerUnavailable),
            PermitStatus::Withheld(reason) | PermitStatus::Refused(reason) => Err(*reason),
            PermitStatus::Denied(refused) if refused.contains_key(key) => Err(Reason::LedgerRefused),
            PermitStatus::Denied(_) => Err(Reason::NotOurDuty),
            PermitStatus::Granted { roots, refused } => match roots.get(key) {
                Some(granted) if *granted == signing_root => Ok(()),
                Some(_) => Err(Reason::NotTheDecidedValue),
                None if refused.contains_key(key) => Err(Reason::LedgerRefused),
                None => Err(Reason::NotOurDuty),
            },
        }
    }
}

/// Summarises why the slashing protection database would not let validators sign a proposed block or attestation data. `refused` has its
/// error for each validator. Returns one overall `Reason`, and the most serious of those errors.
pub(crate) fn why_refused(refused: &[(GroupKey, Rejection)]) -> (Reason, Option<&Rejection>) {
    let find = |is_meant: fn(&Rejection) -> bool| {
        refused.iter().map(|(_, rejection)| rejection).find(|rejection| is_meant(rejection))
    };
    let unavailable =
        find(|rejection| matches!(rejection, Rejection::StoreFailed { .. } | Rejection::LedgerClosed));
    let expired = find(|rejection| matches!(rejection, Rejection::SharesExpired { .. }));
    match (unavailable, expired) {
        (Some(_), _) => (Reason::LedgerUnavailable, unavailable),
        (None, Some(_)) => (Reason::SharesExpired, expired),
        (None, None) => {
            (Reason::LedgerRefusesValue, find(Rejection::is_slashable).or_else(|| find(|_| true)))
        }
    }
}

/// Builds the request that asks the slashing DB for permission to sign `content`, the duty data from consensus. The request lists the block
/// or attestations. It is empty for other duty data, which is not slashable.
pub(crate) fn request(duty: Duty, content: &Content, spec: &Spec) -> Request {
    let mut roots = SigningRoots::new(spec);
    let items = match content {
        Content::Attester(set) => {
            set.iter().map(|(key, datum)| attestation(*key, &datum.data, &mut roots)).collect()
        }
        Content::Proposer { key, proposal } => {
            let signing_root = roots.of(&Signed::Block(proposal.clone()));
            vec![Item { key: *key, what: Signable::Block { slot: proposal.slot() }, signing_root }]
        }
        // These contents are not slashable, so the ledger does not record them.
        Content::Aggregator(_)
        | Content::SyncContribution(_)
        | Content::PayloadAttestation(_)
        | Content::Priorities(_) => Vec::new(),
    };
    let kind = match duty.kind {
        DutyKind::Proposer => slashing::Kind::Block,
        _ => slashing::Kind::Attestation,
    };
    Request { duty: DutyId { slot: duty.slot, kind }, items }
}

/// Returns the slashable message that each validator would sign if consensus decided on `content`: a block's slot, or an attestation's
/// source and target epochs. Empty if `content` is neither a block nor attestation data.
pub(crate) fn signables(content: &Content) -> Vec<(GroupKey, Signable)> {
    match content {
        Content::Attester(set) => set.iter().map(|(key, datum)| (*key, vote(&datum.data))).collect(),
        Content::Proposer { key, proposal } => vec![(*key, Signable::Block { slot: proposal.slot() })],
        Content::Aggregator(_)
        | Content::SyncContribution(_)
        | Content::PayloadAttestation(_)
        | Content::Priorities(_) => Vec::new(),
    }
}

fn vote(data: &AttestationData) -> Signable {
    Signable::Attestation { source: data.source.epoch, target: data.target.epoch }
}

fn attestation(key: GroupKey, data: &AttestationData, roots: &mut SigningRoots<'_>) -> Item {
    Item { key, what: vote(data), signing_root: roots.of_attestation(data) }
}

#[cfg(test)]
mod tests {
    use eth::{Epoch, PublicKeyBytes, Slot};
    use slashing::{Ledger, MemoryStore};

    use super::*;

    fn key(number: u8) -> GroupKey {
        GroupKey(PublicKeyBytes([number; 48]))
    }

    /// The ledger knows the first two validators, and another vote of the second for the same target.
    fn granted() -> PermitStatus {
        let item = |number, root| Item {
            key: key(number),
            what: Signable::Attestation { source: Epoch(0), target: Epoch(1) },
            signing_root: Root([root; 32]),
        };
        let duty = DutyId { slot: Slot(9), kind: slashing::Kind::Attestation };
        let mut ledger = Ledger::open(MemoryStore::new(Root::ZERO)).expect("an empty store opens");
        ledger.register([key(1), key(2)]).expect("an empty store takes keys");
        let mut permit = |items| ledger.permit(Request { duty, items }).expect("the store is good");
        assert_eq!(permit(vec![item(2, 8)]).granted().len(), 1);
        let permit = permit(vec![item(1, 7), item(2, 7)]);
        PermitStatus::from_permit(Ok(permit), Time(0), Time(1))
    }

    #[test]
    fn a_permit_is_for_its_validator_and_its_signing_root() {
        let mut status = granted();
        let allows = |status: &PermitStatus, number, root| status.allows(&key(number), Root([root; 32]));
        assert_eq!(allows(&status, 1, 7), Ok(()));
        assert_eq!(allows(&status, 1, 8), Err(Reason::NotTheDecidedValue));
        assert_eq!(allows(&status, 2, 7), Err(Reason::LedgerRefused));
        assert_eq!(allows(&status, 3, 7), Err(Reason::NotOurDuty), "the decision is not about it");
        status.revoke(&BTreeSet::from([key(1), key(3)]));
        assert_eq!(allows(&status, 1, 7), Err(Reason::LedgerRefused));
        assert_eq!(allows(&status, 3, 7), Err(Reason::NotOurDuty));
    }

    #[test]
    fn the_worst_rejection_is_reported_whichever_validator_it_is_of() {
        let below = Rejection::SlotBelowFloor { slot: Slot(1), floor: Slot(2) };
        let double = Rejection::ConflictingBlock { slot: Slot(1) };
        let expired = Rejection::SharesExpired { last_epoch: Epoch(3) };
        let closed = Rejection::LedgerClosed;
        let mut refused = vec![];
        for (rejection, reason) in [
            (below, Reason::LedgerRefusesValue),
            (double, Reason::LedgerRefusesValue),
            (expired, Reason::SharesExpired),
            (closed, Reason::LedgerUnavailable),
        ] {
            refused.push((key(1), rejection.clone()));
            assert_eq!(why_refused(&refused), (reason, Some(&rejection)));
        }
    }

    #[test]
    fn a_ledger_that_cannot_write_is_retried_while_a_client_waits() {
        let again = Time(0).plus_ms(RETRY_MS);
        for (respond_by, expected) in [(Time(again.0 + 1), Some(again)), (again, None)] {
            let status = PermitStatus::from_permit(Err(Rejection::LedgerClosed), Time(0), respond_by);
            let PermitStatus::Unavailable { retry_at, rejection: Rejection::LedgerClosed } = status else {
                panic!("{status:?}")
            };
            assert_eq!(retry_at, expected);
        }
    }
}
