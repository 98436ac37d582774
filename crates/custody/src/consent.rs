//! The proof that the operator wants an exit, a fee recipient or a deposit signed. No duty asks for these, and they move money.

use bls::{PublicKey, ShareIndex, Signature};
use cluster::{GroupKey, Lock, Signed};
use eth::{SignedVoluntaryExit, Spec, VoluntaryExit};

/// Messages that the operator has consented to. It has two origins: [`given_by_operator`](Consent::given_by_operator) and
/// [`signed_before`](Consent::signed_before).
#[derive(Debug)]
pub struct Consent<M>(Vec<M>);

impl<M: Clone> Consent<M> {
    /// The operator has asked for these messages with a command on this machine, and has answered its questions. `cargo xtask tidy` lists
    /// the commands that may say so. A running node never does.
    pub fn given_by_operator(messages: &[M]) -> Consent<M> {
        Consent(messages.to_vec())
    }

    /// The messages, in the order of their signatures.
    pub fn messages(&self) -> &[M] {
        &self.0
    }
}

impl Consent<(GroupKey, VoluntaryExit)> {
    /// The exits that this share of the lock has signed, so that new shares may sign them too. All others are left out.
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
