//! Decides when an operator may export its key share of a validator that has left the cluster (docs/protocol/changes.md).

use eth::Epoch;

/// What a node's directory says about a validator of which it has a key share.
#[derive(Clone, Copy, Debug)]
pub struct Departure {
    /// Whether the node's cluster lock lists the validator.
    pub is_in_lock: bool,
    /// The epoch that the node recorded when it switched to a lock without the validator.
    pub last_epoch: Option<Epoch>,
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
        if now > last { Ok(last) } else { Err(StillSigned::Until(last)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_exported_only_after_the_switch_and_the_last_epoch() {
        let left = Departure { is_in_lock: false, last_epoch: Some(Epoch(9)) };
        assert_eq!(left.last_signed(Epoch(10)), Ok(Epoch(9)));

        assert_eq!(left.last_signed(Epoch(9)), Err(StillSigned::Until(Epoch(9))));
        assert_eq!(Departure { is_in_lock: true, ..left }.last_signed(Epoch(10)), Err(StillSigned::InLock));
        assert_eq!(
            Departure { last_epoch: None, ..left }.last_signed(Epoch(10)),
            Err(StillSigned::UnknownLastEpoch)
        );
    }
}
