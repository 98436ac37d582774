//! A registration always names a fee recipient. These checks keep a change of the gas limit from naming an outdated one.

use std::collections::BTreeMap;

use anyhow::bail;
use cluster::{GroupKey, Lock};
use eth::{PublicKeyBytes, ValidatorRegistration};
use store::fees::{self, LastPaid};

use super::holding::Holding;

/// Refuses a change of the gas limit alone that would undo a change of the fee recipient. `as_of` is the operators' files'
/// `fee_recipients_as_of`.
pub(super) fn require_kept_recipients(
    messages: &[ValidatorRegistration],
    as_of: &BTreeMap<PublicKeyBytes, u64>,
    holding: &Holding,
    paid: &LastPaid,
) -> anyhow::Result<()> {
    let missing = holding.missing_changes(paid);
    for message in messages {
        let Some(as_of) = as_of.get(&message.pubkey) else { continue };
        let (key, known) = (message.pubkey, holding.known(message.pubkey)?);
        if known.timestamp > *as_of && known.fee_recipient != message.fee_recipient {
            bail!(
                "this change of the gas limit would take the fees of {key} from {} back to {}: the operator who began it lacked \
                 the last change. Begin it again here with `phalanx fee-recipient sign`",
                known.fee_recipient,
                message.fee_recipient
            );
        }
        if let Some(paid) = missing.get(&GroupKey(key)).filter(|paid| **paid != message.fee_recipient) {
            bail!(
                "this node pays the fees of {key} to {paid}, but {} lacks that change, so the fees would go back to {}. Name \
                 the node's file with --overrides-file, or begin the change with --fee-recipient too",
                holding.file.display(),
                message.fee_recipient
            );
        }
    }
    Ok(())
}

/// The first registration that changes the gas limit and returns to the lock's fee recipient or a former one. It may be a
/// mistake, whatever its file says: earlier releases do not mark a change of the gas limit alone, and no signature covers the mark.
pub(super) fn first_return<'a>(
    messages: &'a [ValidatorRegistration],
    lock: &Lock,
    holding: &Holding,
    paid: &LastPaid,
) -> Option<&'a ValidatorRegistration> {
    let (in_lock, missing) = (fees::in_lock(lock), holding.missing_changes(paid));
    messages.iter().find(|message| {
        let (key, address) = (GroupKey(message.pubkey), message.fee_recipient);
        let Some(known) = holding.of(message) else { return false };
        let mut former = paid.validators.get(&key).into_iter().flat_map(|one| &one.former_recipients);
        let was_paid = address == known.fee_recipient
            || in_lock.get(&key).is_some_and(|first| first.fee_recipient == address)
            || former.any(|(former, _)| *former == address);
        let current = missing.get(&key).unwrap_or(&known.fee_recipient);
        message.gas_limit != known.gas_limit && address != *current && was_paid
    })
}
