//! The operator's consent to sign an exit, a registration or a deposit. These messages need consent because they move money. No routine
//! validator duty needs them.

use bls::{PublicKey, ShareIndex, Signature};
use cluster::{GroupKey, Lock, Signed};
use eth::{SignedVoluntaryExit, Spec, VoluntaryExit};

/// Voluntary exits, builder registrations or deposits that the operator has agreed to sign.
///
/// Only two functions create this type. [`given_by_operator`](Consent::given_by_operator) records a new approval.
/// [`signed_before`](Consent::signed_before) carries over exits that the operator signed with its old key shares.
#[derive(Debug)]
pub struct Consent<M>(Vec<M>);

impl<M: Clone> Consent<M> {
    /// Declares that the operator has approved signing `messages` (voluntary exits, builder registrations or deposits), by running and
    /// confirming a command on this machine.
    ///
    /// `cargo xtask tidy` checks the callers against an allowlist of CLI commands. A running node never calls this function.
    pub fn given_by_operator(messages: &[M]) -> Consent<M> {
        Consent(messages.to_vec())
    }

    /// Returns the messages that the operator has agreed to sign. A signer returns its signatures in this order.
    pub fn messages(&self) -> &[M] {
        &self.0
    }
}

impl Consent<(GroupKey, VoluntaryExit)> {
    /// Returns the operator's consent to those `exits` that this node has already signed with its old key share. After a resharing, the
    /// node can thus sign the same exits with its new share without asking the operator again.
    ///
    /// Each exit carries a partial signature, which must verify against share number `share` in the old cluster lock, `lock`. Exits that
    /// fail this check are left out.
    pub fn signed_before(
        exits: &[(GroupKey, SignedVoluntaryExit)],
        lock: &Lock,
        share: ShareIndex,
        spec: &Spec,
    ) -> Consent<(GroupKey, VoluntaryExit)> {
        let verified = |(key, exit): &(GroupKey, SignedVoluntaryExit)| {
            let validator = lock.validators.iter().find(|validator| validator.group_key == *key)?;
            let share_key = validator.shares.get(usize::from(share.number()) - 1)?;
            let share_key = PublicKey::from_bytes(share_key.0.as_bytes()).ok()?;
            let root = Signed::Exit(exit.message).signing_root(spec);
            let signature = Signature::from_bytes(&exit.signature.0).ok()?;
            if !signature.verify(root.as_bytes(), &share_key) {
                return None;
            }
            Some((*key, exit.message))
        };
        Consent(exits.iter().filter_map(verified).collect())
    }
}
