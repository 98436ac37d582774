//! The secrets of a replacement: the next generation's, and the one-time keys of the handover to it.
//!
//! A handover among n operators has n + 1 *parties*. The newcomer takes the leaver's index, and the leaver is party n.

use std::fmt;

use zeroize::Zeroizing;

use crate::bytes::derive;
use crate::channel::Channels;
use crate::error::Error;
use crate::secrets::{Generation, Secrets};

/// All that is distributed for the replacement of one operator. An operator can also replace itself, and is then two parties.
///
/// For each key, the parties move the stock with [`crate::Remask`] and start a [`crate::Keeper`] with the new secrets. They then give
/// their old keepers [`crate::Input::Retire`].
#[derive(Debug)]
pub struct Successor {
    /// The next generation's secrets, in the order of the operators' indices.
    pub secrets: Vec<Secrets>,
    /// The one-time keys of these operators, and then those of the leaver.
    pub handover_keys: Vec<HandoverKeys>,
}

impl Successor {
    /// The generation in which a newcomer takes the index of the operator who leaves.
    ///
    /// This function stands in for a ceremony. **Whoever knows `entropy` holds all keys.**
    ///
    /// # Errors
    /// The cluster has no such index.
    pub fn distribute(entropy: &[u8; 32], former: &Generation, newcomer: usize) -> Result<Successor, Error> {
        if !former.operators().contains(newcomer) {
            return Err(Error::WrongOperators);
        }
        let next = former.next(entropy, newcomer);
        let key = |purpose, one: usize, other: usize| {
            Zeroizing::new(derive(entropy, purpose, &[&next.id, &[one as u8, other as u8]]))
        };
        let mut secrets = Secrets::of_all(entropy, next);
        let parties = secrets.len() + 1;
        let mut handover_keys = Vec::new();
        for party in 0..parties {
            let mut remask_keys = Channels::new(next.id, party);
            for peer in (0..parties).filter(|peer| *peer != party) {
                remask_keys.keys.insert(peer, key("remask key", party.min(peer), party.max(peer)));
            }
            let mut report_keys = Channels::new(next.id, party);
            // The newcomer never voted with the old seeds, so it has nothing to report.
            if party != newcomer {
                for recipient in &mut secrets {
                    let report_key = key("report key", party, recipient.operator());
                    report_keys.keys.insert(recipient.operator(), report_key.clone());
                    recipient.report_keys.keys.insert(party, report_key);
                }
            }
            handover_keys.push(HandoverKeys { former: *former, next, newcomer, remask_keys, report_keys });
        }
        Ok(Successor { secrets, handover_keys })
    }
}

/// One party's keys for one handover. **They must be deleted with the old secrets, and must never enter a backup.**
#[derive(Clone)]
pub struct HandoverKeys {
    former: Generation,
    pub(crate) next: Generation,
    pub(crate) newcomer: usize,
    /// The key that this party shares with each other party.
    pub(crate) remask_keys: Channels,
    /// The key that seals this party's report to each keeper of the next generation, its own included.
    pub(crate) report_keys: Channels,
}

impl HandoverKeys {
    /// The party who holds these keys.
    pub(crate) fn party(&self) -> usize {
        self.remask_keys.owner
    }

    pub(crate) fn leaver(&self) -> usize {
        self.next.operators().count()
    }

    /// Checks that these are the party's secrets of the former generation.
    pub(crate) fn check_former(&self, secrets: &Secrets) -> Result<(), Error> {
        if *secrets.generation() != self.former {
            return Err(Error::WrongGeneration);
        }
        let holder = if secrets.operator() == self.newcomer { self.leaver() } else { secrets.operator() };
        if holder != self.party() {
            return Err(Error::WrongOperators);
        }
        Ok(())
    }

    /// Checks that these are the party's secrets of the next generation.
    pub(crate) fn check_next(&self, secrets: &Secrets) -> Result<(), Error> {
        if *secrets.generation() != self.next {
            return Err(Error::WrongGeneration);
        }
        if secrets.operator() != self.party() {
            return Err(Error::WrongOperators);
        }
        Ok(())
    }
}

impl fmt::Debug for HandoverKeys {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("HandoverKeys").field("party", &self.party()).finish_non_exhaustive()
    }
}
