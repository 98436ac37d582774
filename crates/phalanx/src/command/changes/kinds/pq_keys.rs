//! Post-quantum keys for the Izar fork.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{bail, ensure};
use cluster::words::size;
use cluster::{GroupKey, shown_address};
use error_help::Explanation;
use eth::{Root, Spec};
use reconfiguration::Content;
use setup::suggestion::pq_keys::{YEAR_S, epoch_ms, lifetime_s, lines, too_slow, warnings};
use staking::chain_view::{Validator, ValidatorStatus};
use staking::validator_status::Named;
use store::clock::unix_now;
use threshold_xmss::{MAX_VALIDATORS, Outcome, Plan, Size, Terms, VRF_SLOTS};

use super::ceremony;
use crate::arguments::PqPlanFlags;
use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::{Draft, InFleet, Review};

/// What must stay free for the slashing DB and the beacon node.
const SPARE_BYTES: u64 = 4 << 30;

/// A suggestion is at most this old.
const MAX_AGE_S: u64 = 31 * 86_400;

const NEXT_STEPS: &str = "After the last approval, all operators compare a verification code, which `phalanx pq-keys` shows. Then each makes a \
                          backup, and the owner registers the keys.\nFrom Izar on, your node signs with them itself, without a validator client or remote signer.";

pub(in crate::command) fn draft(
    node: &OpenedNode<'_>,
    flags: &PqPlanFlags,
    valid_for: Duration,
) -> anyhow::Result<Draft> {
    let chain = node.chain()?;
    let validators = if flags.validators.is_empty() {
        let with_key = store::pq_keys::ready_validators(&node.data())?;
        let stays = |key: &GroupKey| {
            chain.validators.get(key).is_none_or(|it| it.status <= ValidatorStatus::ActiveOngoing)
        };
        let keys = node.lock().validators.iter().map(|validator| validator.group_key);
        keys.filter(|key| stays(key) && !with_key.contains(key)).map(|key| key.0).collect()
    } else {
        let positions = node.positions();
        let key_of = |name: &Named| match name {
            Named::Key(key) if positions.contains_key(key) => Ok(key.0),
            _ => Ok(find(node, &[*name])?[0].pubkey),
        };
        flags.validators.iter().take(MAX_VALIDATORS + 1).map(key_of).collect::<anyhow::Result<Vec<_>>>()?
    };

    if validators.is_empty() {
        return Ok(Draft::Unchanged(
            "Nothing to do: every validator has a post-quantum key. To replace one, name it with --validators.",
        ));
    }
    ensure!(
        validators.len() <= MAX_VALIDATORS,
        Explanation::new(format!("a suggestion can make post-quantum keys for at most {MAX_VALIDATORS} validators"))
            .help("Choose some with --validators. The others can consolidate into those, with `phalanx validators register --into`")
    );

    let size = Size::from(flags.size);
    let of_days = flags.lifetime_days.map(|days| u64::from(days) * 86_400_000 / epoch_ms(Some(&chain.spec)));
    let epochs = of_days.or(flags.lifetime_epochs.map(u64::from)).unwrap_or(size.default_epochs());
    let leaves = size.leaves_for(epochs);

    // A test network's keys need not outlive their leaves by a decade.
    let slots = 4 * size.epochs_of(leaves) * chain.spec.slots_per_epoch;
    let vrf_slots = if is_public(node) { VRF_SLOTS } else { slots.min(VRF_SLOTS.into()) as u32 };

    let vrf_first_slot: u32 = slot_at(&chain.spec, unix_now()).try_into()?;
    let first_epoch = vrf_first_slot / u32::try_from(chain.spec.slots_per_epoch)?;
    let joining =
        joining(node, &validators)?.iter().map(|(validator, address)| (validator.pubkey, *address)).collect();

    let plan = Plan {
        dealer: flags.dealer.then(|| node.me().0),
        validators,
        joining,
        size,
        leaves,
        first_epoch,
        vrf_first_slot,
        vrf_slots,
    };
    Ok(Draft::of(Content::PqKeys(plan.clone()), move |node, _| review_within(node, &plan, valid_for)))
}

pub(super) fn review(node: &OpenedNode<'_>, plan: &Plan) -> anyhow::Result<Review> {
    review_within(node, plan, Duration::from_secs(MAX_AGE_S))
}

fn review_within(node: &OpenedNode<'_>, plan: &Plan, valid_for: Duration) -> anyhow::Result<Review> {
    let (chain, lock, roster) = (node.chain()?, node.lock(), node.roster());
    let spec = &chain.spec;

    if let Some(status) = node.changes.status(&node.settings.running) {
        ceremony::require_support(&status.peers, "post-quantum keys", |peer| peer.makes_pq_keys)?;
    }
    let operators = lock.definition.operators.len();
    ensure!(
        lock.definition.threshold as usize == qbft::quorum(operators),
        "post-quantum keys need {} of {operators} operators to sign, and this cluster has chosen a higher threshold",
        qbft::quorum(operators)
    );
    ensure!(
        recent_slots(spec).contains(&plan.vrf_first_slot.into())
            && u64::from(plan.first_epoch) == u64::from(plan.vrf_first_slot) / spec.slots_per_epoch
            && (plan.vrf_slots == VRF_SLOTS || !is_public(node)),
        Explanation::new("the keys could not propose blocks for their whole life")
            .help("Check this machine's clock, or decline")
    );
    ensure!(
        spec.has_bls(eth::Slot(slot_at(spec, unix_now()))),
        "no key can be registered since the Izar fork"
    );
    ensure!(
        plan.size != Size::TestNetwork || !is_public(node),
        Explanation::new("keys of the size test-network would be used up within days")
            .help("Choose another --size")
    );
    require_space(node, plan)?;

    let mut review = Review {
        lines: lines(plan, lock, roster, Some(spec)),
        warnings: warnings(plan, roster, Some(spec)),
        ..Review::default()
    };
    review.in_fleet = InFleet::of_lines(&review.lines);
    add_validators(node, plan, &mut review)?;

    review.notes.push(NEXT_STEPS.to_owned());
    let is_small = lifetime_s(plan, Size::Core, Some(spec)) < 2 * YEAR_S;
    review.word = is_small.then_some("small").or(plan.dealer.map(|_| "dealer"));

    let until_izar =
        spec.fork_epoch(eth::Fork::Izar).map(|epoch| spec.unix_time_of(epoch).saturating_sub(unix_now()));
    let deadlines = [
        until_izar.map(|seconds| (seconds, "Izar begins")),
        Some((valid_for.as_secs(), "the suggestion expires")),
    ];
    let first = deadlines.into_iter().flatten().min();
    review
        .warnings
        .extend(first.and_then(|deadline| too_slow(plan, lock.validators.len(), deadline, Some(spec))));

    let chain_id = node.changes.runtime.block_on(chain.chain_id(lock)).map_err(anyhow::Error::msg)?;
    review.pq_terms =
        Some(Terms { id: Root::ZERO, chain_id, operators: operators as u8, plan: plan.clone() });
    Ok(review)
}

fn add_validators(node: &OpenedNode<'_>, plan: &Plan, review: &mut Review) -> anyhow::Result<()> {
    let with_key = store::pq_keys::validators(&node.data())?;
    let keys = || plan.validators.iter().copied().map(GroupKey);

    let outside = joining(node, &plan.validators)?;
    ensure!(
        plan.joining == outside.iter().map(|(validator, address)| (validator.pubkey, *address)).collect(),
        Explanation::new("a joining validator's fees would not go to its withdrawal address")
            .help("Decline this suggestion")
    );

    review.lines.push(String::new());
    for key in keys() {
        let joining =
            outside.iter().map(|(validator, _)| validator).find(|validator| validator.pubkey == key.0);
        let Some(validator) = joining.or(node.chain()?.validators.get(&key)) else {
            review.lines.push(format!("validator {key}, not on chain yet"));
            continue;
        };

        let (index, credentials) = (validator.index, validator.details.withdrawal_credentials);
        ensure!(
            validator.status <= ValidatorStatus::ActiveOngoing,
            "validator {index} is exiting or has exited"
        );
        let owner = match credentials.as_ref().and_then(cluster::withdrawal_address) {
            Some(address) => format!("withdraws to {}", shown_address(address)),
            None => "cannot register without a withdrawal address".to_owned(),
        };
        review.lines.push(format!(
            "validator {index} {owner}{}",
            if joining.is_some() { ", and JOINS this cluster at Izar" } else { "" }
        ));
    }

    if !outside.is_empty() {
        review.notes.push(
            "A joining validator keeps its present client until Izar. Its BLS key does not move, and its fees go to its withdrawal address.".to_owned(),
        );
    }
    if keys().any(|key| with_key.contains(&key)) {
        review.notes.push("Some of these validators have a post-quantum key already. Both stay, and the new one must be registered.".to_owned());
    }
    Ok(())
}

/// The validators that are not in the cluster lock, each with its withdrawal address.
fn joining(
    node: &OpenedNode<'_>,
    validators: &[eth::PublicKeyBytes],
) -> anyhow::Result<Vec<(Validator, eth::Address)>> {
    let positions = node.positions();
    let outside = validators.iter().copied().map(GroupKey).filter(|key| !positions.contains_key(key));

    let with_address = |validator: Validator| match validator
        .details
        .withdrawal_credentials
        .as_ref()
        .and_then(cluster::withdrawal_address)
    {
        Some(address) => Ok((validator, address)),
        None => bail!("validator {} cannot register a key without a withdrawal address", validator.index),
    };
    find(node, &Vec::from_iter(outside.map(Named::Key)))?.into_iter().map(with_address).collect()
}

fn find(node: &OpenedNode<'_>, names: &[Named]) -> anyhow::Result<Vec<Validator>> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    node.changes.runtime.block_on(node.chain()?.find(names)).map_err(anyhow::Error::msg)
}

fn require_space(node: &OpenedNode<'_>, plan: &Plan) -> anyhow::Result<()> {
    let mut needed = plan.stock_bytes() + SPARE_BYTES;
    for (directory, record) in store::pq_keys::records(&node.data())? {
        let stored = directory.progress().map_or(0, |progress| progress.stored_bytes);
        if record.outcome == Outcome::Unfinished {
            needed += record.terms.plan.stock_bytes().saturating_sub(stored);
        }
    }

    let directory = node.data().state_directory();
    let free = store::disk::free_space(&directory)?;
    if free < needed {
        bail!(
            Explanation::new(format!(
                "{} has {} free, but these keys need {}, with a margin",
                directory.display(),
                size(free),
                size(needed)
            ))
            .help("Free some space, or make keys for fewer validators")
        );
    }
    Ok(())
}

fn is_public(node: &OpenedNode<'_>) -> bool {
    node.lock().definition.network().is_some_and(|network| network != cluster::network::REHEARSAL)
}

fn slot_at(spec: &Spec, unix_s: u64) -> u64 {
    unix_s.saturating_sub(spec.genesis.genesis_time) * 1_000 / spec.slot_duration_ms
}

/// The author's clock may be a little ahead.
fn recent_slots(spec: &Spec) -> RangeInclusive<u64> {
    slot_at(spec, unix_now().saturating_sub(MAX_AGE_S))..=slot_at(spec, unix_now() + 600)
}
