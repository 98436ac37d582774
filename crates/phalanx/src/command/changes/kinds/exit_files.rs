//! A request for exit files: exits that are not published, and that only the author receives.

use anyhow::Context;
use reconfiguration::{Content, Exiting};

use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::{Draft, Exits, InFleet, Review, ToSign};
use crate::command::exit;

const NOTES: [&str; 4] = [
    "Nothing is broadcast now. Only the author receives a signed exit file for each of these validators.",
    "ANYONE WITH AN EXIT FILE CAN EXIT THAT VALIDATOR AT ANY TIME, without the cluster. The stake then goes to the withdrawal \
             address.",
    "An exit file cannot be revoked. It stays valid through every cluster change, even after the author has left.",
    "Confirm this suggestion with its author outside Phalanx before you approve.",
];

/// `recipient` is the public key to which the operators encrypt their signatures.
pub(in crate::command::changes) fn draft(
    node: &OpenedNode<'_>,
    validators: Vec<Exiting>,
    recipient: String,
) -> anyhow::Result<Draft> {
    Ok(Draft::of(Content::ExitFiles { epoch: node.chain()?.epoch(), validators, recipient }, review))
}

pub(super) fn review(node: &OpenedNode<'_>, content: &Content) -> anyhow::Result<Review> {
    let exits = content.exits_to_sign(node.lock());
    crate::terminal::warn(node.chain()?.check_signed_exits()?);
    exit::require_indices(&exits, node.chain()?)?;
    let recipient = content.recipient().context("the suggestion has no encryption key")?.to_owned();

    let mut in_fleet = InFleet::default();
    in_fleet.count("the author receives exit files".to_owned(), exits.len());
    Ok(Review {
        lines: exits.iter().map(|(key, exit)| format!("  {}  {key}", exit.validator_index)).collect(),
        notes: NOTES.map(str::to_owned).into(),
        word: Some("exit files"),
        in_fleet,
        to_sign: ToSign::SealedExits(Exits::new(node, exits)?, recipient),
        ..Review::default()
    })
}
