//! What every kind of change produces: a [`Draft`] for its author, and a [`Review`] for each operator who approves it.

use std::collections::BTreeMap;

use anyhow::Context;
use cluster::GroupKey;
use custody::{Consent, EnvelopeKey, FullKeys, Passphrase};
use eth::{SignatureBytes, Spec, ValidatorRegistration, VoluntaryExit};
use reconfiguration::Content;
use signer::ShareSigner;

use super::node::OpenedNode;
use crate::errors::Help;

pub(in crate::command) enum Draft {
    Change {
        content: Content,
        /// Reviews the change with what only its author knows. It can take minutes, so it runs after the quick checks.
        review: Reviewer,
    },
    /// What was asked for is in force already, as this sentence says.
    Unchanged(&'static str),
}

type Reviewer = Box<dyn FnOnce(&OpenedNode<'_>, &Content) -> anyhow::Result<Review>>;

impl Draft {
    pub(super) fn of(
        content: Content,
        review: impl FnOnce(&OpenedNode<'_>, &Content) -> anyhow::Result<Review> + 'static,
    ) -> Draft {
        Draft::Change { content, review: Box::new(review) }
    }
}

/// A change that this node has checked and can carry out.
#[derive(Default)]
pub(in crate::command) struct Review {
    pub(super) lines: Vec<String>,
    pub(super) notes: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// What the operator types in place of "yes", so that nobody approves a risky change out of habit.
    pub(super) word: Option<&'static str>,
    pub(super) in_fleet: InFleet,
    pub(super) to_sign: ToSign,
    /// The full keys that the node keeps for the ceremony, with the passphrase that protects them on disk.
    pub(super) keys_to_import: Option<(FullKeys, Option<Passphrase>)>,
    /// What the approval lets the keeper make. It gets its ID from the suggestion.
    pub(super) pq_terms: Option<threshold_xmss::Terms>,
}

/// What `phalanx fleet` shows in place of [`Review::lines`]. Equivalent changes must read alike in every cluster, so this avoids ports and
/// operators' positions, and keys that the operator need not read.
#[derive(Default)]
pub(super) struct InFleet {
    /// Each effect, with the number of validators that it concerns.
    pub(super) counts: BTreeMap<String, usize>,
    pub(super) lines: Vec<String>,
}

impl InFleet {
    pub(super) fn of_lines(lines: &[String]) -> InFleet {
        InFleet { counts: BTreeMap::new(), lines: lines.to_vec() }
    }

    pub(super) fn count(&mut self, effect: String, validators: usize) {
        *self.counts.entry(effect).or_default() += validators;
    }
}

/// What the node's key shares sign when its operator approves.
#[derive(Default)]
pub(super) enum ToSign {
    #[default]
    Nothing,
    Registrations(ShareSigner, Vec<ValidatorRegistration>),
    Exits(Exits),
    /// The signatures are encrypted to this public key, so that not even the own node can read them.
    SealedExits(Exits, String),
}

pub(super) struct Exits {
    signer: ShareSigner,
    spec: Box<Spec>,
    exits: Vec<(GroupKey, VoluntaryExit)>,
}

impl Exits {
    pub(super) fn new(node: &OpenedNode<'_>, exits: Vec<(GroupKey, VoluntaryExit)>) -> anyhow::Result<Exits> {
        let signer = node.signer(exits.iter().map(|(key, _)| *key))?;
        Ok(Exits { signer, spec: Box::new(node.chain()?.spec.clone()), exits })
    }

    async fn sign(&self) -> anyhow::Result<Vec<SignatureBytes>> {
        Ok(self.signer.exits(&Consent::given_by_operator(&self.exits), &self.spec).await?)
    }
}

impl ToSign {
    /// Call this only after the operator has confirmed the change.
    pub(super) async fn sign(&self) -> anyhow::Result<Vec<SignatureBytes>> {
        match self {
            ToSign::Nothing => Ok(Vec::new()),
            ToSign::Registrations(signer, registrations) => {
                Ok(signer.registrations(&Consent::given_by_operator(registrations)).await?)
            }
            ToSign::Exits(exits) => exits.sign().await,
            ToSign::SealedExits(exits, recipient) => EnvelopeKey::seal(recipient, &exits.sign().await?)
                .context("the suggestion contains an invalid encryption key")
                .help("decline the suggestion"),
        }
    }
}
