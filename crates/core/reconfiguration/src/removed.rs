//! Decides when an operator may export its key share of a validator that has left the cluster (docs/protocol/changes.md).

use eth::Epoch;

/// What a node's directory says about a validator of which it has a key share.
#[derive(Clone, Copy, Debug)]
pub struct Departure {
    pub is_in_lock: bool,
    /// The epoch that the node recorded when it switched to a lock without the validator.
    pub last_epoch: Option<Epoch>,
    /// The last epoch of the node's previous lock, if the cluster has imported keys since the removal. The validator may have returned and
    /// left again, under locks that a restored node has skipped.
    pub possible_return_until: Option<Epoch>,
    pub is_backed_up: bool,
}

/// Why the cluster may still sign for a validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StillSigned {
    /// The node has not switched to a lock without the validator. A change that is only approved can still be abandoned.
    InLock,
    /// The record of the validator's last epoch is missing.
    UnknownLastEpoch,
    /// This epoch is the validator's last, and is not over.
    Until(Epoch),
    /// All of the operator's backups may still list the validator, so a restore of the whole cluster would bring it back.
    InBackup,
}

impl Departure {
    /// Returns the last epoch in which the cluster can have signed for the validator.
    ///
    /// # Errors
    /// The cluster may still sign for the validator, so its key share must not be exported.
    pub fn last_signed(self, now: Epoch) -> Result<Epoch, StillSigned> {
        if self.is_in_lock {
            return Err(StillSigned::InLock);
        }

        let last = self.last_epoch.ok_or(StillSigned::UnknownLastEpoch)?;
        let last = self.possible_return_until.map_or(last, |until| until.max(last));
        if now <= last {
            return Err(StillSigned::Until(last));
        }

        if self.is_backed_up { Ok(last) } else { Err(StillSigned::InBackup) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_exported_only_after_the_switch_the_last_epoch_and_a_backup() {
        let left = Departure {
            is_in_lock: false,
            last_epoch: Some(Epoch(9)),
            possible_return_until: None,
            is_backed_up: true,
        };
        assert_eq!(left.last_signed(Epoch(10)), Ok(Epoch(9)));
        assert_eq!(
            Departure { possible_return_until: Some(Epoch(30)), ..left }.last_signed(Epoch(40)),
            Ok(Epoch(30))
        );

        assert_eq!(
            Departure { is_backed_up: false, ..left }.last_signed(Epoch(10)),
            Err(StillSigned::InBackup)
        );

        assert_eq!(left.last_signed(Epoch(9)), Err(StillSigned::Until(Epoch(9))));
        assert_eq!(Departure { is_in_lock: true, ..left }.last_signed(Epoch(10)), Err(StillSigned::InLock));
        assert_eq!(
            Departure { last_epoch: None, ..left }.last_signed(Epoch(10)),
            Err(StillSigned::UnknownLastEpoch)
        );
    }
}
