//! Sync committee contributions.

use std::collections::BTreeMap;
use std::sync::Arc;

use duty::Signed;
use eth::{ContributionAndProof, Root, Slot, SubcommitteeIndex};
use futures::future::join_all;

use crate::selecting::Contributor;
use crate::signing::report;
use crate::{Client, Failure, Node};

/// Contributes for every subcommittee in which a validator was selected, when contributions are due.
pub(crate) async fn contribute<N: Node>(
    client: &Client<N>,
    slot: Slot,
    head: Root,
    selected: BTreeMap<SubcommitteeIndex, Vec<Contributor>>,
) {
    let spec = &client.parts.spec;
    client.parts.clock.until(spec.slot_start_ns(slot) + spec.contribution_due_ns(slot)).await;
    join_all(selected.into_iter().map(|(subcommittee, contributors)| async move {
        if let Err(why) = contribute_for(client, slot, head, subcommittee, contributors).await {
            tracing::warn!(
                topic = "sign", %slot, %subcommittee, reason = why.code(), %why,
                "the subcommittee's contribution was not signed"
            );
        }
    }))
    .await;
}

async fn contribute_for<N: Node>(
    client: &Client<N>,
    slot: Slot,
    head: Root,
    subcommittee: SubcommitteeIndex,
    contributors: Vec<Contributor>,
) -> Result<(), Failure> {
    let contribution = client.parts.node.contribution(slot, subcommittee, head).await?;
    // A block that came after the vote may have made the head optimistic.
    client.verified_head(slot).await?;
    let asked = (slot, subcommittee, head);
    let found = (contribution.slot(), contribution.subcommittee_index(), contribution.beacon_block_root());
    if found != asked {
        return Err(Failure::OtherDuty("a contribution of another slot, subcommittee or head".to_owned()));
    }
    let message =
        |by: &Contributor| Arc::new(ContributionAndProof::new(by.validator, contribution.clone(), by.proof));
    let messages: Vec<Arc<ContributionAndProof>> = contributors.iter().map(message).collect();
    let keyed = contributors.iter().zip(&messages);
    let keyed = keyed.map(|(by, message)| (by.pubkey, Signed::Contribution(Arc::clone(message))));
    let signed = client.sign(slot, keyed).await.into_iter();
    let signed: Vec<_> = signed
        .map(|(position, signature)| ContributionAndProof::clone(&messages[position]).sign(signature))
        .collect();
    if !signed.is_empty() {
        for refused in
            client.parts.node.submit_contributions(signed).await.into_iter().filter_map(Result::err)
        {
            report(slot, &refused.into());
        }
    }
    Ok(())
}
