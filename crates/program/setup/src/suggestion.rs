//! Describes a suggested cluster change, such as a new fee recipient, for the operators who are asked to approve it. `phalanx approve` and
//! the dashboard show the same text.

pub mod pq_keys;
pub mod warnings;

use std::collections::BTreeSet;

use cluster::builders::{Builder, BuilderList};
use cluster::words::{count, eth};
use cluster::{Definition, Lock, OperatorName, Roster, ValidatorAddresses, shown_address};
use diagnosis::lido;
use diagnosis::tolerance::tolerance_of;
use qbft::PeerIndex;
use reconfiguration::import::{Import, ImportedValidator};
use reconfiguration::{Content, Exiting, NewValidators};
use staking::burn::{self, Money};

use crate::joining::listed;

/// Describes for the operator everything that the suggested cluster change `content` would alter, compared with the current cluster lock
/// and the current builder list, `present`. Each returned string may span several lines.
pub fn details(lock: &Lock, present: &BuilderList, content: &Content) -> Vec<String> {
    let mut lines = Vec::new();
    let mut warnings = Vec::new();
    let chain = lock.definition.fork_version;
    // The node keeps this text, and nicknames can change.
    let roster = &Roster::default();
    match content {
        Content::Fees { groups, .. } => {
            for group in groups {
                let keys: Vec<String> =
                    group.validators.iter().map(|position| short_key(lock, *position)).collect();
                let recipient = shown_address(group.fee_recipient);
                lines.push(format!(
                    "fee recipient {recipient} and gas limit {} for {}",
                    group.gas_limit,
                    keys.join(", ")
                ));
            }

            let withdrawals: Vec<_> = lido::withdrawal_addresses(&lock.definition).collect();
            let pairs = groups.iter().flat_map(|group| {
                let of_group =
                    group.validators.iter().filter_map(|position| withdrawals.get(*position as usize));
                of_group.map(|withdrawal| (*withdrawal, group.fee_recipient))
            });
            warnings
                .extend(burn::warnings(chain, groups.iter().map(|group| (Money::Fees, group.fee_recipient))));
            warnings.extend(lido::fee_warnings(chain, pairs));
        }
        Content::Exit { epoch, validators } => {
            lines.push(format!(
                "these validators will exit at epoch {epoch} or later: {}",
                exiting(lock, validators)
            ));
            warnings.push("an exit cannot be undone".to_owned());
        }
        Content::ExitFiles { epoch, validators, .. } => {
            lines.push(format!(
                "the operator who suggested this will receive exit files (epoch {epoch}) for these validators: {}",
                exiting(lock, validators)
            ));
            warnings.push(
                "anyone with an exit file can exit that validator at any time, and this cannot be undone"
                    .to_owned(),
            );
        }
        Content::Builders(new) => {
            lines = builders(present, new);
            warnings.extend(new.builders.iter().filter_map(cost_of_trust));
        }
        Content::PqKeys(plan) => {
            let spec = lock.definition.network().and_then(|network| network.chain()).map(|chain| chain.spec);
            lines = pq_keys::lines(plan, lock, roster, spec.as_ref());
            lines.extend(plan.validators.iter().map(|key| format!("validator {key}")));
            warnings.extend(pq_keys::warnings(plan, roster, spec.as_ref()));
        }
        Content::Validators(groups) => {
            for group in groups {
                lines.push(format!(
                    "{} with withdrawal address {} and fee recipient {}",
                    count(group.count, "new validator"),
                    shown_address(group.withdrawal),
                    shown_address(group.fee_recipient)
                ));
            }
            lines.extend(
                lido::deposit_warning(groups.iter().map(|group| group.withdrawal)).map(str::to_owned),
            );
            warnings.extend(burn::validator_warnings(chain, &new_addresses(groups)));
            warnings.extend(unknown_withdrawal_addresses(lock, groups));
        }
        Content::ImportValidators(import) => {
            lines.extend(import.validators.iter().map(|validator| {
                format!(
                    "{:.10}… with withdrawal address {} and fee recipient {}",
                    validator.public_key.to_string(),
                    shown_address(validator.withdrawal),
                    shown_address(validator.fee_recipient)
                )
            }));
            warnings.push(knows_full_keys(import, roster));
            warnings.extend(burn::validator_warnings(chain, &imported_addresses(import)));
        }
        Content::RemoveValidators(positions) => {
            let keys: Vec<String> = positions.iter().map(|position| short_key(lock, *position)).collect();
            lines.push(format!("these validators will leave the cluster: {}", keys.join(", ")));
            warnings.push(format!(
                "the cluster stops signing for them about {} epochs after the last approval. Any that has not exited will MISS ITS \
                 DUTIES until it exits or runs elsewhere",
                dkg::NOTICE_EPOCHS
            ));
        }
        Content::NewShares
        | Content::ReplaceOperator { .. }
        | Content::AddOperators(_)
        | Content::RemoveOperators { .. } => {
            lines.push("all nodes will get new key shares".to_owned());
            if let Ok(Some(after)) = content.new_definition(lock) {
                lines.extend(operators(lock, content, &after, roster));
                warnings.extend(whole_keys(&lock.definition, &after, roster));
                warnings.extend(lost_margin(&lock.definition, &after));
            }
        }
    }
    warnings.extend(restarts_below_threshold(lock, content));

    lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
    lines
}

/// Returns the withdrawal address and fee recipient of each element of `groups`. A group is a set of new validators that share these two
/// addresses.
pub fn new_addresses(groups: &[NewValidators]) -> Vec<ValidatorAddresses> {
    let addresses = |group: &NewValidators| ValidatorAddresses {
        withdrawal: group.withdrawal.into(),
        fee_recipient: group.fee_recipient.into(),
    };
    groups.iter().map(addresses).collect()
}

pub fn imported_addresses(import: &Import) -> Vec<ValidatorAddresses> {
    let addresses = |validator: &ImportedValidator| ValidatorAddresses {
        withdrawal: validator.withdrawal.into(),
        fee_recipient: validator.fee_recipient.into(),
    };
    import.validators.iter().map(addresses).collect()
}

/// Returns the warning that the cluster cannot protect imported validators from the operator who splits their keys.
pub fn knows_full_keys(import: &Import, roster: &Roster) -> String {
    format!(
        "{} KNOWS THE FULL KEYS of these validators, and can exit them or get them slashed without the cluster. A slashing stops all of \
         the cluster's validators until the operators resume them",
        roster.name(import.dealer)
    )
}

/// Returns a warning for each group of new validators whose withdrawal address no existing validator has.
pub fn unknown_withdrawal_addresses(lock: &Lock, groups: &[NewValidators]) -> Vec<String> {
    let address_at = |position| lock.definition.addresses_of(position)?.withdrawal.address();
    let known: BTreeSet<_> = (0..lock.validators.len()).filter_map(address_at).collect();

    let warning = |group: &NewValidators| {
        format!(
            "no validator in this cluster uses the withdrawal address {} yet. It can never be changed, so confirm it with its owner",
            shown_address(group.withdrawal)
        )
    };
    groups.iter().filter(|group| !known.contains(&group.withdrawal)).map(warning).collect()
}

fn exiting(lock: &Lock, validators: &[Exiting]) -> String {
    let name = |validator: &Exiting| format!("{} ({})", validator.index, short_key(lock, validator.position));
    validators.iter().map(name).collect::<Vec<_>>().join(", ")
}

fn short_key(lock: &Lock, position: u32) -> String {
    let key = lock.validators.get(position as usize).map(|validator| validator.group_key.to_string());
    format!("{:.10}…", key.unwrap_or_default())
}

pub fn builders(present: &BuilderList, new: &BuilderList) -> Vec<String> {
    let mut lines: Vec<String> = new.builders.iter().map(|builder| describe(builder, present)).collect();
    for previous in &present.builders {
        if new.builders.iter().all(|builder| builder.data != previous.data) {
            lines.push(format!("{} is removed", previous.name()));
        }
    }
    lines
}

fn describe(builder: &Builder, present: &BuilderList) -> String {
    let change = match present.builders.iter().find(|previous| previous.data == builder.data) {
        None => "is new",
        Some(previous) if previous == builder => "is unchanged",
        Some(_) => "changes",
    };
    let mut text = format!("{} {change}:\n  address  {}", builder.name(), builder.url);
    for key in &builder.keys {
        text.push_str(&format!("\n  key      {key}"));
    }
    let trust = match builder.trusted_gwei {
        0 => "none: only payments enforced by the chain count, so a builder that pays inside the payload never wins"
            .to_owned(),
        gwei => format!("up to {} ETH per block", eth(gwei)),
    };
    format!("{text}\n  trust    {trust}")
}

/// Returns a warning about how much the cluster could lose per block if this builder wins with a bid that only promises a payment, and then
/// does not pay. Returns `None` if the cluster does not count such promises from this builder (`trusted_gwei` is zero).
pub fn cost_of_trust(builder: &Builder) -> Option<String> {
    if builder.trusted_gwei == 0 {
        return None;
    }
    Some(format!(
        "anyone with a key for {} can win every block by promising a payment and then paying nothing. This can cost up to {} ETH in \
         EACH BLOCK until the cluster changes the builder list. Compare the key with the one that the builder publishes",
        builder.name(),
        eth(builder.trusted_gwei)
    ))
}

/// Describes which operators leave and join in the suggested cluster change `content`, and the effect on the signing threshold. `lock` is
/// the current cluster lock, and `after` is the cluster definition after the change.
pub fn operators(lock: &Lock, content: &Content, after: &Definition, roster: &Roster) -> Vec<String> {
    let before = &lock.definition;
    let mut lines = Vec::new();
    let peer_names = net::peers::names(&before.nodes().unwrap_or_default(), &[]);
    let mut next = 0_u8;
    for (position, peer_name) in (0..=u8::MAX).zip(&peer_names) {
        let name = roster.name(position);
        let name = if name.chosen_name().is_some() { name } else { name.peer_name(peer_name) };
        if content.removes(PeerIndex(position)) {
            lines.push(format!("{name} leaves the cluster"));
            next += u8::from(matches!(content, Content::ReplaceOperator { .. }));
            continue;
        }
        if next != position {
            lines.push(format!("{name} becomes {}", OperatorName::at(next)));
        }
        next = next.saturating_add(1);
    }
    for (position, newcomer) in content.newcomers(lock) {
        let place = if newcomer.addresses.is_empty() {
            "with no open port".to_owned()
        } else {
            format!("at {}", newcomer.addresses.join(", "))
        };
        lines.push(format!("a new operator joins as {}, {place}", OperatorName::at(position.0)));
    }
    lines.extend(signers(before, after));
    lines
}

/// Describes how a change affects the signing threshold and the cluster's fault tolerance.
pub fn signers(before: &Definition, after: &Definition) -> Vec<String> {
    let [old, new] = [before, after]
        .map(|definition| format!("{} of {}", definition.threshold, definition.operators.len()));
    let threshold = if old == new {
        format!("signing threshold: {new} operators (unchanged)")
    } else {
        format!("signing threshold: {old} → {new}")
    };
    [threshold].into_iter().chain(new_tolerance(before, after)).collect()
}

/// Describes the cluster's fault tolerance after its size or threshold changes. Returns `None` if neither does.
pub fn new_tolerance(before: &Definition, after: &Definition) -> Option<String> {
    let old = before.operators.len();
    let new = after.operators.len();
    if (old, before.threshold) == (new, after.threshold) {
        return None;
    }

    let mut text = format!("{}.", tolerance_of(after));
    let liars = qbft::faults(new);
    if new > old && liars > 0 && liars == qbft::faults(old) {
        text.push_str(&format!(
            " That is the same number of malicious nodes as with {old} nodes. It takes {} nodes to tolerate {}.",
            3 * (liars + 1) + 1,
            liars + 1
        ));
    }
    Some(text)
}

/// Returns a warning if the cluster will tolerate fewer offline nodes after the change.
pub fn lost_margin(before: &Definition, after: &Definition) -> Option<String> {
    let spare =
        |definition: &Definition| (definition.operators.len() as u64).saturating_sub(definition.threshold);
    let afterwards = match spare(after) {
        0 => "after this change a single failure will stop it".to_owned(),
        fewer => format!("after this change it will tolerate only {fewer}"),
    };
    if spare(after) >= spare(before) {
        return None;
    }
    Some(format!(
        "the cluster currently tolerates {} offline, but {afterwards}",
        count(spare(before), "node")
    ))
}

/// Returns a warning if the cluster may be unable to sign while a node restarts for the key ceremony.
pub fn restarts_below_threshold(lock: &Lock, content: &Content) -> Option<String> {
    let needs_every_node = lock.definition.operators.len() as u64 <= lock.definition.threshold;
    if needs_every_node && content.changes_lock() {
        return Some(
            "this cluster needs every node, so it cannot sign while one restarts for this change. Each node picks a moment with few \
             duties, but a slow restart can cost up to two epochs of duties"
                .to_owned(),
        );
    }

    let operators = (0..=u8::MAX).map(PeerIndex).take(lock.definition.operators.len());
    let (leaving, staying): (Vec<_>, Vec<_>) = operators.partition(|operator| content.removes(*operator));

    (!leaving.is_empty() && staying.len() as u64 <= lock.definition.threshold).then(|| {
        "if a departing operator's node is offline, the cluster may be unable to sign while yours restarts for the key ceremony. Your \
         node picks a moment with few duties, but a slow restart can cost up to an epoch of duties"
            .to_owned()
    })
}

/// Returns a warning for each way in which a change of the cluster's operators exposes the validators' full private keys:
///
/// - The signing threshold drops to 1, so a single key share is the full key.
/// - The departing operators hold enough old key shares to meet the old threshold.
/// - The threshold rises from 1. Each old share is a full key, so every previous operator may still have the keys, including those who
///   stay.
pub fn whole_keys(before: &Definition, after: &Definition, roster: &Roster) -> Vec<String> {
    let old = before.nodes().unwrap_or_default();
    let new = after.nodes().unwrap_or_default();
    let stays =
        |peer: &PeerIndex| new.iter().any(|node| node.public_key == old[usize::from(peer.0)].public_key);
    let (staying, leaving): (BTreeSet<_>, BTreeSet<_>) =
        (0..=u8::MAX).map(PeerIndex).take(old.len()).partition(stays);
    let mut warnings = Vec::new();
    if after.threshold == 1 && before.threshold > 1 {
        warnings.push(format!(
            "after this change, {} alone will hold the FULL KEYS of all validators, and can get them slashed or exit them",
            names(&staying, roster)
        ));
    }
    let keepers = match before.threshold {
        1 if after.threshold > 1 => &staying | &leaving,
        _ => leaving,
    };
    if keepers.len() as u64 >= before.threshold {
        warnings.push(format!(
            "the old key shares held by {}, including those in backups, can still be combined into the FULL KEYS of all validators. Nobody can verify that those shares have been destroyed, so the risk remains until the validators exit",
            names(&keepers, roster)
        ));
    }
    warnings
}

pub fn names(operators: &BTreeSet<PeerIndex>, roster: &Roster) -> String {
    listed(&roster.names(operators.iter().map(|operator| operator.0.into())))
}

#[cfg(test)]
mod tests {
    use eth::{Epoch, ValidatorIndex};

    use super::*;

    #[test]
    fn the_details_warn_of_a_wrong_fee_recipient_only_for_lido_validators() {
        let mut lock = fixtures::cluster().lock;
        lock.definition.fork_version =
            cluster::Network::from_name("hoodi").expect("known").genesis_fork_version;
        let vaults = lido::vaults(lock.definition.fork_version).expect("Lido is on Hoodi");
        let other = eth::Address([7; 20]);
        let group = |withdrawal, fee_recipient| NewValidators { count: 1, withdrawal, fee_recipient };
        let groups = [group(vaults.withdrawal, vaults.rewards), group(other, other), group(other, other)];
        lock.definition.addresses = cluster::Addresses::Each(new_addresses(&groups));

        let warns =
            |content| details(&lock, &BuilderList::default(), &content).join("\n").contains("Lido penalises");
        let fees = |position| Content::Fees {
            timestamp: 1,
            groups: vec![reconfiguration::FeeGroup {
                fee_recipient: other,
                gas_limit: 1,
                validators: vec![position],
            }],
        };
        assert!(warns(fees(0)) && !warns(fees(1)));
        assert!(warns(Content::Validators(vec![group(vaults.withdrawal, other)])));
        assert!(!warns(Content::Validators(groups.into())));
    }

    #[test]
    fn restarts_are_a_risk_only_if_the_remaining_operators_have_none_to_spare() {
        let mut lock = fixtures::cluster().lock;
        let removal = Content::RemoveOperators { leaving: vec![3], helping: Vec::new(), threshold: None };
        assert!(
            details(&lock, &BuilderList::default(), &removal).concat().contains("up to an epoch of duties")
        );
        assert_eq!(restarts_below_threshold(&lock, &Content::NewShares), None);

        lock.definition.operators.extend_from_within(..3);
        lock.definition.threshold = 5;
        assert_eq!(restarts_below_threshold(&lock, &removal), None);

        lock.definition.threshold = 7;
        let warning = restarts_below_threshold(&lock, &Content::RemoveValidators(vec![0]));
        assert!(warning.is_some_and(|warning| warning.contains("needs every node")));
    }

    #[test]
    fn the_details_name_the_validators_and_what_is_at_stake() {
        let lock = &fixtures::cluster().lock;
        let shown = |content| details(lock, &BuilderList::default(), &content).join("\n");

        let validators = vec![Exiting { position: 0, index: ValidatorIndex(5) }];
        let key = lock.validators[0].group_key.to_string();
        assert_eq!(
            shown(Content::Exit { epoch: Epoch(7), validators }),
            format!(
                "these validators will exit at epoch 7 or later: 5 ({}…)\nwarning: an exit cannot be undone",
                &key[..10]
            )
        );

        let removal =
            shown(Content::RemoveOperators { leaving: vec![3], helping: Vec::new(), threshold: None });
        assert!(
            removal.contains("3 of 4 → 2 of 3") && removal.contains("a single dishonest operator"),
            "{removal}"
        );
        assert!(!shown(Content::NewShares).contains("dishonest"));
    }
}
