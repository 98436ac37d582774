//! A common interface for the two key generation algorithms, FROST and Pedersen.

use qbft::PeerIndex;

use crate::announcements::Announcements;
use crate::frost::Frost;
use crate::keys::Keys;
use crate::pedersen::Pedersen;
use crate::{Announcement, Cause, Digest, Failure, Output, PedersenMessage, Plan, Seed, Share};

#[derive(Debug)]
pub(crate) enum KeyGeneration {
    Frost(Frost),
    Pedersen(Box<Pedersen>),
}

impl KeyGeneration {
    /// Selects the distributed key generation algorithm, FROST or Pedersen:
    ///
    /// - A resharing, which makes new shares of existing keys, always uses Pedersen.
    /// - A removal of validators deals no shares. It only runs Pedersen's exchange of one-time keys, to which the handover is bound.
    /// - Adding validators to an existing cluster uses FROST if all nodes are known to run Phalanx. The reason is that Pedersen, as
    ///   implemented by Charon, lets a few colluding operators choose and learn a new key.
    /// - Any other key ceremony uses the algorithm named in the cluster definition. This includes creating a cluster, which might have
    ///   Charon nodes.
    pub(crate) fn new(plan: &Plan) -> KeyGeneration {
        if !plan.makes_keys() {
            KeyGeneration::Pedersen(Box::new(Pedersen::new(plan)))
        } else if plan.is_phalanx_only() {
            KeyGeneration::Frost(Frost::new(plan))
        } else if plan.definition.dkg_algorithm == "pedersen" {
            KeyGeneration::Pedersen(Box::new(Pedersen::new(plan)))
        } else {
            KeyGeneration::Frost(Frost::new(plan))
        }
    }

    /// Sends this node's first messages of the key generation.
    pub(crate) fn begin(
        &mut self,
        plan: &Plan,
        seed: &Seed,
        announcements: &mut Announcements,
        out: &mut Vec<Output>,
    ) -> Result<(), bls::Error> {
        match self {
            KeyGeneration::Frost(frost) => {
                announcements.begin_broadcast(frost.deal(plan, seed)?, out);
                out.extend(plan.others().map(|to| Output::Shares { to, shares: frost.shares_for(to) }));
            }
            KeyGeneration::Pedersen(pedersen) => {
                announcements.begin_broadcast(pedersen.announce_key(plan, seed)?, out)
            }
        }
        Ok(())
    }

    /// Advances the key generation as far as the received messages allow. Returns true once it is complete: for every validator, each
    /// operator has confirmed its own key share by announcing the expected public key.
    pub(crate) fn advance(
        &mut self,
        plan: &Plan,
        seed: &Seed,
        announcements: &mut Announcements,
        out: &mut Vec<Output>,
    ) -> Result<bool, Failure> {
        match self {
            KeyGeneration::Frost(frost) => {
                if let Some(keys) = frost.compute()? {
                    announcements.begin_broadcast(keys, out);
                }
                frost.is_agreed()
            }
            KeyGeneration::Pedersen(pedersen) => pedersen.advance(plan, seed, out),
        }
    }

    pub(crate) fn take_announcement(
        &mut self,
        (plan, seed): (&Plan, &Seed),
        from: PeerIndex,
        content: Announcement,
    ) -> Result<(), Cause> {
        match (self, content) {
            (KeyGeneration::Frost(frost), Announcement::FrostCommitments(commitments)) => {
                frost.take_commitments(from, commitments, seed)
            }
            (KeyGeneration::Frost(frost), Announcement::FrostKeys(keys)) => frost.take_keys(from, keys),
            (KeyGeneration::Pedersen(pedersen), Announcement::PedersenKeys(keys)) => {
                pedersen.take_keys(plan, from, keys)
            }
            _ => Err(Cause::Algorithm),
        }
    }

    pub(crate) fn take_shares(&mut self, from: PeerIndex, shares: Vec<Share>) -> Result<(), Cause> {
        let KeyGeneration::Frost(frost) = self else { return Err(Cause::Algorithm) };
        frost.take_shares(from, shares)
    }

    pub(crate) fn take_message(
        &mut self,
        plan: &Plan,
        from: PeerIndex,
        message: PedersenMessage,
    ) -> Result<(), Cause> {
        let KeyGeneration::Pedersen(pedersen) = self else { return Err(Cause::Algorithm) };
        pedersen.take(plan, from, message)
    }

    /// Resends the key generation messages that a reconnected peer may have missed. Excludes announcements, such as FROST commitments,
    /// which every operator countersigns before they are broadcast. `Announcements::resend` handles those.
    pub(crate) fn resend(&self, to: PeerIndex, out: &mut Vec<Output>) {
        match self {
            KeyGeneration::Frost(frost) => {
                let shares = frost.shares_for(to);
                if !shares.is_empty() {
                    out.push(Output::Shares { to, shares });
                }
            }
            KeyGeneration::Pedersen(pedersen) => pedersen.resend(to, out),
        }
    }

    /// Returns a hash that identifies this run of the key generation. It covers the one-time public keys that the operators generate for
    /// Pedersen's algorithm, so it is `None` until all have arrived. FROST has such a hash only in an import.
    pub(crate) fn session(&self) -> Option<Digest> {
        match self {
            KeyGeneration::Frost(frost) => frost.session(),
            KeyGeneration::Pedersen(pedersen) => pedersen.session(),
        }
    }

    /// Returns the operators whose messages the current step of key generation is waiting for.
    pub(crate) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        match self {
            KeyGeneration::Frost(frost) => frost.missing(),
            KeyGeneration::Pedersen(pedersen) => pedersen.missing(plan),
        }
    }

    /// Returns the generated keys in the validators' order. The list is empty if this node is leaving the cluster.
    pub(crate) fn generated_keys(&self) -> &[Keys] {
        match self {
            KeyGeneration::Frost(frost) => frost.generated_keys(),
            KeyGeneration::Pedersen(pedersen) => pedersen.generated_keys(),
        }
    }
}
