//! The accounts of an epoch, and the history across reorganisations, changes of the cluster, damage and a year.

mod exports;
mod last_day;

use std::collections::{BTreeMap, BTreeSet};

use beacon::api::{Details, Validator, ValidatorStatus};
use beacon::client::{AttestationReward, AttestationRewards};
use bls::ShareIndex;
use cluster::GroupKey;
use duty::{Duty, DutyKind, DutyReport, EngineEvent, Reason, Tally};
use eth::{Epoch, Fork, Genesis, Preset, PublicKeyBytes, Root, Slot, Spec, ValidatorIndex, Version};
use qbft::{Hash, PeerIndex};
use tempfile::TempDir;

use super::accounts::Lost;
use super::journal::SeenDuty;
use super::*;

const ETH: u64 = 1_000_000_000;

/// 2026-01-01, at midnight. A day has 225 epochs.
const GENESIS: u64 = 1_767_225_600;

const PERFECT: AttestationReward = AttestationReward { head: 140, target: 260, source: 140, inactivity: 0 };
const ABSENT: AttestationReward = AttestationReward { head: 0, target: -260, source: -140, inactivity: 0 };

fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: GENESIS,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: Version([1; 4]),
    };
    Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu)
}

fn key(index: u64) -> GroupKey {
    let mut bytes = [0; 48];
    bytes[..8].copy_from_slice(&index.to_be_bytes());
    GroupKey(PublicKeyBytes(bytes))
}

fn validators(count: u64, eth: u64) -> Validators {
    let validator = |index| Validator {
        index: ValidatorIndex(index),
        pubkey: key(index).0,
        status: ValidatorStatus::ActiveOngoing,
        balance: eth * ETH,
        activation_epoch: Some(Epoch(0)),
        details: Details { effective_balance: Some(eth * ETH), ..Details::default() },
    };
    (0..count).map(|index| (ValidatorIndex(index), validator(index))).collect()
}

/// An epoch that pays only these attestations, of the validators from 0 on.
fn payments(epoch: u64, paid: &[AttestationReward]) -> Payments {
    let paid = (0..).map(ValidatorIndex).zip(paid.iter().copied()).collect();
    let attestations = Some(AttestationRewards { ideal: [(32 * ETH, PERFECT)].into(), paid });
    let (proposers, sync_members) = (Some(BTreeMap::new()), Some(Vec::new()));
    Payments { epoch: Epoch(epoch), proposers, sync_members, attestations, ..Payments::default() }
}

fn accounts(epoch: u64, paid: &[AttestationReward], seen: &Seen) -> Accounts {
    Accounts::of(&payments(epoch, paid), seen, &validators(paid.len() as u64, 32), 4, 3, &spec())
}

/// The validator's attestation ends at node 0, with the signatures of these operators.
fn attest(journal: &Journal, slot: u64, validator: u64, missed: Option<Reason>, signers: &[u8]) {
    let (duty, key) = (Duty::new(Slot(slot), DutyKind::Attester), key(validator));
    let participants = signers.iter().map(|peer| ShareIndex::new(peer + 1).expect("not zero")).collect();
    let absent = (0..4).filter(|peer| !signers.contains(peer)).map(PeerIndex).collect();
    let report = DutyReport { duty, key, missed, rejection: None, participants, absent };
    for event in [EngineEvent::Expected { duty, key }, EngineEvent::Over(report)] {
        journal.note_event(&event, PeerIndex(0), Slot(slot), &spec());
    }
}

fn signatures(duties: &[&[usize]]) -> Signatures {
    let journal = Journal::default();
    for partials in duties {
        let duty = Duty::new(Slot(40), DutyKind::Attester);
        let tally =
            Tally { duty, expected: 10, done: 0, missed: BTreeSet::new(), partials: partials.to_vec() };
        journal.note_event(&EngineEvent::Closed(tally), PeerIndex(0), Slot(72), &spec());
    }
    journal.take_signatures()
}

fn history(place: &TempDir, operators: &str, signatures: &Signatures) -> HistoryFile {
    let names: Vec<String> = operators.chars().map(String::from).collect();
    let file = HistoryFile::new(place.path().join("history"), &spec(), names.clone());
    file.prepare().expect("prepared");
    file.begin(Epoch(1)).expect("begun");
    file.add_signatures(&names, signatures).expect("added");
    file
}

fn report(file: &HistoryFile, now: u64) -> Report {
    let now = GENESIS + now * 384;
    Reader::open(file.path(), now).expect("opened").report(Date::at(0), Date::at(now)).expect("read")
}

#[test]
fn each_loss_has_its_reason_and_the_operators_who_were_missing() {
    let journal = Journal::default();
    journal.set_connected(&[1, 2, 3].map(PeerIndex).into());
    attest(&journal, 32, 0, None, &[0, 1, 2]);
    attest(&journal, 33, 1, Some(Reason::PartialsMissing), &[0, 2]);
    // An operator that was connected, and only slower than the others, is not missing.
    attest(&journal, 34, 2, None, &[0, 1, 2]);
    journal.set_connected(&[PeerIndex(1)].into());
    attest(&journal, 35, 3, Some(Reason::Undecided), &[]);
    let paid = [PERFECT, ABSENT, AttestationReward { head: 0, ..PERFECT }, ABSENT, ABSENT];
    let accounts = accounts(2, &paid, &journal.seen(Epoch(2), &spec()));
    let brief =
        |it: &Lost| (it.slot.0, it.reason, it.missing.iter().map(|peer| peer.0).collect::<Vec<_>>(), it.gwei);
    assert_eq!(
        accounts.losses.iter().map(brief).collect::<Vec<_>>(),
        [
            (33, Reason::PartialsMissing.code(), vec![1, 3], 940),
            (35, Reason::Undecided.code(), vec![2, 3], 940),
            (32, "not_observed", vec![], 940),
            (34, "head_missed", vec![], 140),
        ]
    );
}

#[test]
fn a_node_that_is_cut_off_blames_nobody_for_an_attestation_that_the_chain_has() {
    let missing = |connected: &[u8]| {
        let journal = Journal::default();
        journal.set_connected(&connected.iter().copied().map(PeerIndex).collect());
        attest(&journal, 32, 0, Some(Reason::Undecided), &[]);
        let paid = [AttestationReward { head: 0, ..PERFECT }];
        accounts(2, &paid, &journal.seen(Epoch(2), &spec())).losses.remove(0).missing
    };
    assert_eq!((missing(&[1]), missing(&[1, 2])), (BTreeSet::new(), BTreeSet::from([PeerIndex(3)])));
}

#[test]
fn the_smallest_of_many_different_losses_are_joined_and_blame_only_who_was_missing_in_all() {
    let journal = Journal::default();
    let signers: [&[u8]; 6] = [&[0], &[0, 1], &[0, 2], &[0, 3], &[1], &[1, 2]];
    (0..)
        .zip(signers)
        .for_each(|(at, signers)| attest(&journal, 32 + at, at, Some(Reason::PartialsMissing), signers));
    let losses = accounts(2, &[ABSENT; 6], &journal.seen(Epoch(2), &spec())).losses;
    assert_eq!(losses.iter().map(|it| it.gwei).collect::<Vec<_>>(), [940, 940, 940, 940, 1_880]);
    assert_eq!(
        (losses[4].count, losses[4].validator, &losses[4].missing),
        (2, None, &[0, 3].map(PeerIndex).into())
    );
}

#[test]
fn of_any_number_of_losses_the_largest_stay_apart_and_no_gwei_is_lost_in_joining_the_rest() {
    for count in [0, 1, 4, 5, 6, 14_u8] {
        let (journal, mut paid) = (Journal::default(), Vec::new());
        // Each attestation has other signers, and loses one Gwei more than the one before.
        for at in 0..count {
            let signers: Vec<u8> = (0..4).filter(|peer| (at + 1) >> peer & 1 == 1).collect();
            attest(&journal, 32 + u64::from(at), at.into(), Some(Reason::PartialsMissing), &signers);
            paid.push(AttestationReward { target: ABSENT.target - i64::from(at), ..ABSENT });
        }
        let each: Vec<i64> = (0..count).rev().map(|at| 940 + i64::from(at)).collect();
        let (apart, rest) = each.split_at(each.len().min(4));
        let joined = (!rest.is_empty()).then(|| (rest.len() as u64, rest.iter().sum()));
        let expected: Vec<(u64, i64)> = apart.iter().map(|gwei| (1, *gwei)).chain(joined).collect();
        let losses = accounts(2, &paid, &journal.seen(Epoch(2), &spec())).losses;
        assert_eq!(Vec::from_iter(losses.iter().map(|it| (it.count, it.gwei))), expected);
    }
}

#[test]
fn signatures_that_nobody_takes_are_kept_for_the_latest_five_epochs() {
    let journal = Journal::default();
    for count in [4, 5, 6, 40, 1, 0_u64] {
        for slot in (0..count * 32).step_by(16).map(Slot) {
            let (duty, partials) = (Duty::new(slot, DutyKind::Attester), vec![3, 3, 3, 1]);
            let tally = Tally { duty, expected: 3, done: 3, missed: BTreeSet::new(), partials };
            journal.note_event(&EngineEvent::Closed(tally), PeerIndex(0), slot, &spec());
        }
        let expected = (count.saturating_sub(5)..count).map(|epoch| (Epoch(epoch), (6, vec![6, 6, 6, 2])));
        assert_eq!(journal.take_signatures().epochs, BTreeMap::from_iter(expected));
    }
}

#[test]
fn what_was_possible_is_known_also_for_a_balance_that_the_beacon_node_does_not_list() {
    let absent = AttestationReward { target: -2_600, source: -1_400, ..ABSENT };
    let mut payments = payments(2, &[absent]);
    for _ in ["with the row for 32 ETH", "without any row"] {
        let accounts = Accounts::of(&payments, &Seen::default(), &validators(1, 320), 4, 3, &spec());
        assert_eq!(accounts.validators[&ValidatorIndex(0)].1.possible_gwei, 5_400);
        payments.attestations.as_mut().expect("rewards").ideal.clear();
    }
}

#[test]
fn while_the_chain_does_not_finalize_a_correct_attestation_earns_and_loses_nothing() {
    let mut payments =
        payments(2, &[AttestationReward::default(), AttestationReward { inactivity: -5, ..ABSENT }]);
    payments.attestations.as_mut().expect("rewards").ideal.insert(32 * ETH, AttestationReward::default());
    let accounts = Accounts::of(&payments, &Seen::default(), &validators(2, 32), 4, 3, &spec());
    assert_eq!(
        accounts.validators[&ValidatorIndex(0)].1,
        Totals { attestations: 1, included: 1, ..Totals::default() }
    );
    assert_eq!(accounts.losses.iter().map(|it| it.gwei).collect::<Vec<_>>(), [405]);
}

#[test]
fn only_the_value_of_a_block_that_this_node_built_counts_as_reported() {
    let (mut payments, mut seen) = (payments(2, &[PERFECT]), Seen::default());
    for (slot, decided) in [(64, Some(1)), (65, Some(2)), (66, None)] {
        payments.blocks.insert(Slot(slot), PaidBlock { reward: Some(9), ..PaidBlock::default() });
        let duty = |hash| SeenDuty {
            offers: [(Hash([1; 32]), slot)].into(),
            decided: Some(Hash([hash; 32])),
            ..SeenDuty::default()
        };
        seen.duties
            .extend(decided.map(|hash| (Duty::new(Slot(slot), DutyKind::Proposer), duty(hash).into())));
    }
    let accounts = Accounts::of(&payments, &seen, &validators(1, 32), 4, 3, &spec());
    let values: Vec<_> =
        accounts.proposals.iter().map(|it| (it.execution_gwei, it.is_execution_estimated)).collect();
    assert_eq!(values, [(Some(64), false), (Some(65), true), (None, false)]);
    let totals = accounts.validators[&ValidatorIndex(0)].1;
    assert_eq!(
        (totals.earned_gwei, totals.execution_reported_gwei, totals.execution_estimated_gwei),
        (567, 64, 65)
    );
}

#[test]
fn a_verified_payment_is_the_income_and_a_shortfall_is_a_loss() {
    use FeeEvidence::{Balance, Bid, Receipt, Transfer};
    use FeeOutcome::{Diverted, Missing, Paid, Underpaid, Unknown};

    let mut payments = payments(2, &[PERFECT]);
    payments.blocks.insert(Slot(65), PaidBlock { reward: Some(9), ..PaidBlock::default() });
    let duty = SeenDuty {
        offers: [(Hash([1; 32]), 70)].into(),
        decided: Some(Hash([2; 32])),
        ..SeenDuty::default()
    };
    let mut seen = Seen::default();
    seen.duties.insert(Duty::new(Slot(65), DutyKind::Proposer), duty.into());
    let place = tempfile::tempdir().expect("a directory");
    let file = history(&place, "abcd", &Signatures::default());
    file.store(&Accounts::of(&payments, &seen, &validators(1, 32), 4, 3, &spec())).expect("stored");

    let fee = |outcome, paid_gwei, evidence| Fee {
        slot: 65,
        outcome,
        paid_gwei,
        evidence,
        own_block_gwei: Some(70),
        ..Fee::default()
    };
    let broken_promise = |trusted| Fee {
        promised_gwei: Some(900),
        trusted_gwei: Some(trusted),
        promise_paid_gwei: Some(8),
        ..fee(Underpaid, Some(8), Balance)
    };
    let bid = Fee { bid_gwei: Some(3), promised_gwei: Some(900), ..fee(Unknown, Some(3), Bid) };
    let unchecked_promise = |trusted| Fee { trusted_gwei: Some(trusted), ..bid.clone() };
    for (fee, verified, estimated, lost) in [
        (fee(Paid, Some(90), Receipt), 90, 0, None),
        (fee(Paid, Some(90), Transfer), 0, 90, None),
        (fee(Paid, None, FeeEvidence::None), 0, 70, None),
        (fee(Unknown, Some(3), Bid), 0, 70, None),
        (unchecked_promise(100), 0, 903, None),
        (unchecked_promise(0), 0, 3, None),
        (fee(Diverted, Some(0), Balance), 0, 0, Some(70)),
        (fee(Missing, None, FeeEvidence::None), 0, 0, Some(70)),
        (broken_promise(0), 8, 0, Some(0)),
        (broken_promise(100), 8, 0, Some(92)),
    ] {
        file.store_fee(Root([1; 32]), &fee).expect("stored");
        let report = report(&file, 4);
        let totals = report.total.totals;
        assert_eq!(
            (totals.verified_fees_gwei, totals.execution_reported_gwei, totals.execution_estimated_gwei),
            (verified, verified, estimated),
            "{fee:?}"
        );
        assert_eq!(
            (report.losses.first().map(|loss| loss.lost_gwei), totals.lost_fees_gwei),
            (lost, lost.unwrap_or(0)),
            "{fee:?}"
        );
        assert_eq!(report.validators[0].totals, totals);
        assert_eq!(report.proposals[0].execution_gwei, Some(verified + estimated));
    }

    file.take_back(Epoch(2)).expect("taken back");
    let report = report(&file, 4);
    assert_eq!((report.total.totals, report.losses.len()), (Totals::default(), 0));
}

#[test]
fn participation_counts_only_what_a_quorum_has_signed() {
    // The last operator is dead, then lacks two keys. Then two are dead, and then the duty began before this node.
    let signatures = signatures(&[&[10, 10, 10, 0], &[10, 10, 10, 8], &[10, 10, 0, 0], &[]]);
    assert_eq!(signatures.epochs, BTreeMap::from([(Epoch(1), (20, vec![20, 20, 20, 8]))]));
}

#[test]
fn an_epoch_counts_once_and_a_missing_one_is_a_gap() {
    let place = tempfile::tempdir().expect("a directory");
    let (file, seen) = (history(&place, "abcd", &Signatures::default()), Seen::default());
    for (epoch, paid) in [(1, ABSENT), (1, PERFECT), (2, ABSENT), (4, PERFECT)] {
        file.store(&accounts(epoch, &[paid], &seen)).expect("stored");
    }
    file.take_back(Epoch(2)).expect("taken back");
    file.settle(Epoch(5)).expect("settled");
    file.store(&accounts(4, &[ABSENT], &seen)).expect("ignored");
    let report = report(&file, 7);
    assert_eq!(
        (report.total.totals.earned_gwei, report.validators[0].totals.attestations, report.losses.len()),
        (1_080, 2, 0)
    );
    assert_eq!((report.total.known_epochs, report.total.gap_epochs), (2, 3));
    assert_eq!(report.gaps.iter().map(|gap| (gap.epoch, gap.epochs)).collect::<Vec<_>>(), [(2, 2), (5, 1)]);
}

#[test]
fn operators_keep_their_figures_when_the_cluster_changes() {
    let (place, journal) = (tempfile::tempdir().expect("a directory"), Journal::default());
    attest(&journal, 0, 0, Some(Reason::PartialsMissing), &[0, 2]);
    let before = history(&place, "abcd", &signatures(&[&[10, 5, 10, 10]]));
    before.store(&accounts(1, &[ABSENT], &journal.seen(Epoch(1), &spec()))).expect("stored");
    let after = history(&place, "acde", &signatures(&[&[10, 10, 7, 10]]));
    after.store(&accounts(2, &[PERFECT, PERFECT], &Seen::default())).expect("stored");
    let report = report(&after, 3);
    let operators: Vec<_> = report
        .operators
        .iter()
        .map(|it| (&*it.name, it.signed, it.attestations, it.missing_in_losses))
        .collect();
    assert_eq!(
        operators,
        [("a", 20, 20, 0), ("c", 20, 20, 0), ("d", 17, 20, 1), ("e", 10, 10, 0), ("former b", 5, 10, 1)]
    );
    assert_eq!(report.losses[0].missing, ["former b", "d"]);
    assert_eq!(report.validators.iter().map(|it| it.totals.earned_gwei).collect::<Vec<_>>(), [140, 540]);
}

#[test]
fn damage_is_distinguished_from_a_full_disk_and_from_a_newer_release() {
    let place = tempfile::tempdir().expect("a directory");
    let file = history(&place, "abcd", &Signatures::default());
    let full = file.write(|connection| {
        connection.pragma_update(None, "max_page_count", 1)?;
        file.store_in(connection, &accounts(1, &[PERFECT; 500], &Seen::default()))
    });
    assert!(full.is_err_and(|error| !error.is_damage() && error.to_string().contains("full")));
    assert_eq!(report(&file, 3).total.totals, Totals::default());

    let mut other = spec();
    other.genesis.genesis_validators_root = Root::ZERO;
    assert!(
        HistoryFile::new(file.path().to_owned(), &other, Vec::new())
            .prepare()
            .is_err_and(|error| error.is_damage())
    );
    let whole = std::fs::read(file.path()).expect("read");
    file.write(|connection| Ok(connection.pragma_update(None, "user_version", 2)?)).expect("written");
    assert!(matches!(file.prepare(), Err(FileError::Newer)));
    for damaged in [
        &whole[..whole.len() / 2],
        &whole[7..],
        &[&whole[..4_096], &vec![9; whole.len() - 4_096][..]].concat()[..],
    ] {
        std::fs::write(file.path(), damaged).expect("written");
        assert!(file.prepare().is_err_and(|error| error.is_damage()));
    }
}

#[test]
fn totals_outlast_the_year_after_which_single_losses_expire() {
    let place = tempfile::tempdir().expect("a directory");
    let file = history(&place, "abcd", &Signatures::default());
    for day in [0, 1, 367] {
        file.store(&accounts(day * 225 + 1, &[ABSENT], &Seen::default())).expect("stored");
    }
    let report = report(&file, 367 * 225 + 2);
    assert_eq!((report.days.len(), &*report.days[0].date), (368, "2026-01-01"));
    assert_eq!((report.days[0].period.known_epochs, report.days[0].period.totals.earned_gwei), (1, -400));
    assert_eq!((report.total.totals.earned_gwei, report.validators[0].totals.earned_gwei), (-1_200, -1_200));
    assert_eq!(report.losses.len(), 2);
}

/// Every epoch has the most losses that are kept, each with three of ten operators missing. Every tenth has a block and a missed one.
/// `PHALANX_EARNINGS_DAYS=367` fills the whole year, which takes minutes.
#[test]
#[allow(clippy::print_stderr, reason = "the manual's figure comes from here")]
fn a_bad_year_of_1000_validators_takes_less_than_50_mb() {
    let days: u64 = std::env::var("PHALANX_EARNINGS_DAYS").map_or(4, |days| days.parse().expect("a number"));
    let place = tempfile::tempdir().expect("a directory");
    let file = history(&place, "abcdefghij", &Signatures::default());
    let size = || std::fs::metadata(file.path()).expect("a file").len();
    let mut sizes = Vec::new();
    for day in 2_000..2_000 + days {
        let store_day = |connection: &rusqlite::Transaction<'_>| {
            for epoch in day * 225..(day + 1) * 225 {
                file.store_in(connection, &bad_epoch(epoch))?;
                connection.execute("DELETE FROM open_epochs", [])?;
            }
            Ok(())
        };
        file.write(store_day).expect("stored");
        sizes.push(size());
    }
    let year = size() + (size() - sizes[0]) / (days - 1) * 367_u64.saturating_sub(days);
    eprintln!("{days} days take {} bytes, and a year {year}", size());
    assert!(year < 50_000_000);
}

/// The first epoch of a day makes the validators' rows, and the last lets them grow to a whole day of 2048 ETH each.
fn bad_epoch(epoch: u64) -> Accounts {
    let (count, epochs) = match epoch % 225 {
        0 => (1_000, 1),
        224 => (1_000, 224),
        _ => (1, 1),
    };
    let totals = |index: u64| Totals {
        earned_gwei: 400_000 * epochs,
        possible_gwei: 600_000 * epochs,
        sync_gwei: if index < 50 { 700_000 * epochs } else { 0 },
        block_gwei: if index < 50 { 50_000_000 } else { 0 },
        execution_estimated_gwei: if index < 50 { 50_000_000 } else { 0 },
        attestations: epochs,
        included: epochs,
        heads_due: epochs,
        correct_heads: epochs,
        ..Totals::default()
    };
    let loss = |duty| Lost {
        duty,
        reason: Reason::PartialsMissing.code(),
        missing: [3, 6, 9].map(PeerIndex).into(),
        slot: Slot(epoch * 32 - 5),
        count: 200,
        validator: (duty == PaidDuty::Block).then_some(ValidatorIndex(2_000_000)),
        gwei: 200_000_000,
    };
    let mut losses = [vec![loss(PaidDuty::Attestation); 5], vec![loss(PaidDuty::SyncMessage); 2]].concat();
    let mut proposals = Vec::new();
    if epoch.is_multiple_of(10) {
        let (slot, gwei) = (epoch * 32 + 5, Some(50_000_000));
        proposals.push(Proposal {
            slot,
            validator: 2_000_000,
            consensus_gwei: gwei,
            execution_gwei: gwei,
            ..Proposal::default()
        });
        proposals.push(Proposal {
            slot: slot + 1,
            validator: 2_000_000,
            is_missed: true,
            ..Proposal::default()
        });
        losses.push(loss(PaidDuty::Block));
    }
    let validators =
        (0..count).map(|index| (ValidatorIndex(2_000_000 + index), (key(index), totals(index)))).collect();
    Accounts {
        rewards: Default::default(),
        late: 0,
        epoch: Epoch(epoch),
        anchor: Root::ZERO,
        is_complete: true,
        validators,
        proposals,
        losses,
    }
}

#[test]
fn no_cell_is_a_formula_and_a_negative_amount_stays_a_number() {
    let operator =
        |name: &str| Participation { name: name.to_owned(), signed: -5, ..Participation::default() };
    let names = ["=1+1", " +a", "-b", "@c", "\t=d", "e;=f", "g,\"=h"];
    let mut written = Vec::new();
    Csv::new(&mut written)
        .operators(&Report { operators: names.map(operator).to_vec(), ..Report::default() })
        .expect("written");
    let cells = ["'=1+1", "' +a", "'-b", "'@c", "' =d", "e =f", "\"g,\"\"=h\""];
    let rows = cells.map(|cell| format!("{cell},,,0,-5,0\r\n")).concat();
    assert_eq!(
        String::from_utf8_lossy(&written),
        format!("name,position,node_key,attestations,signed,missing_in_losses\r\n{rows}")
    );
}

#[test]
fn only_days_of_the_calendar_are_dates() {
    assert_eq!("2026-01-01".parse(), Ok(Date::at(GENESIS)));
    assert_eq!("2028-02-29".parse::<Date>().map(|date| date.to_string()).as_deref(), Ok("2028-02-29"));
    for text in ["2026-02-29", "2026-1-1", "1969-12-31", "", "today"] {
        assert!(text.parse::<Date>().is_err(), "{text}");
    }
}

#[test]
fn a_history_that_is_rebuilt_from_its_rows_has_the_same_content_and_outlasts_wrong_rows() {
    let place = TempDir::new().expect("a directory");
    let file = history(&place, "abcd", &signatures(&[&[0, 1, 2]]));
    file.store(&accounts(2, &[PERFECT, ABSENT], &Seen::default())).expect("stored");
    let content = || serde_json::to_string(&report(&file, 5)).expect("a report makes JSON");
    let (before, mut rows) = (content(), Vec::new());
    crate::export_rows(file.path(), &mut rows).expect("exported");
    for wrong in [&rows[..rows.len() - 5], b"[\"sqlite_master\",[1]]\nnull\n", b"[\"days\",[1]]\nnull\n"] {
        assert!(crate::import_rows(file.path(), wrong, || Ok(())).is_err());
    }
    crate::import_rows(file.path(), rows.as_slice(), || Ok(())).expect("imported");
    file.prepare().expect("it is a sound history");
    assert_eq!(content(), before);
}

#[test]
fn a_promise_is_no_income_before_its_payment_is_seen() {
    let mut payments = payments(2, &[PERFECT]);
    payments.blocks.insert(Slot(65), PaidBlock { reward: Some(9), ..PaidBlock::default() });
    let hash = Hash([1; 32]);
    let bid = eth::BuilderBid {
        value_gwei: 3,
        promised_gwei: 900,
        root: Root::ZERO,
        signature: eth::SignatureBytes::ZERO,
    };
    let duty = SeenDuty {
        offers: [(hash, 903)].into(),
        promises: [(hash, bid)].into(),
        decided: Some(hash),
        ..SeenDuty::default()
    };
    let mut seen = Seen::default();
    seen.duties.insert(Duty::new(Slot(65), DutyKind::Proposer), duty.into());

    let place = tempfile::tempdir().expect("a directory");
    let file = history(&place, "abcd", &Signatures::default());
    file.store(&Accounts::of(&payments, &seen, &validators(1, 32), 4, 3, &spec())).expect("stored");
    let totals = report(&file, 4).total.totals;
    assert_eq!((totals.execution_reported_gwei, totals.execution_estimated_gwei), (0, 3));
}

#[test]
fn a_block_that_was_never_requested_gets_its_later_reason_and_keeps_it() {
    let place = tempfile::tempdir().expect("a directory");
    let file = history(&place, "abcd", &Signatures::default());
    for reason in [None, Some(Reason::RandaoIncomplete), Some(Reason::StartedLate), None] {
        let reason = reason.map(|reason| reason.code().to_owned());
        file.store_steps(&diagnosis::BlockSteps { slot: 65, reason, ..Default::default() }).expect("stored");
    }
    let stored = Reader::open(file.path(), GENESIS).and_then(|reader| reader.latest_steps(1)).expect("read");
    assert_eq!(stored[0].reason.as_deref(), Some("randao_incomplete"));
}

/// The sample has the tables of commit 49037a91.
#[test]
fn a_node_goes_on_with_the_earnings_of_an_earlier_release() {
    let place = tempfile::tempdir().expect("a directory");
    let path = place.path().join("earnings.sqlite");
    std::fs::write(&path, include_bytes!("../../../phalanx/tests/it/report/with-promises.sqlite"))
        .expect("written");
    let read_chain = |row: &rusqlite::Row<'_>| Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?));
    let (root, time, slot_ms, slots): ([u8; 32], i64, i64, i64) = file::connect(&path)
        .expect("opened")
        .query_row("SELECT * FROM chain", (), read_chain)
        .expect("one chain");
    let genesis = Genesis {
        genesis_time: time as u64,
        genesis_validators_root: Root(root),
        genesis_fork_version: Version([0; 4]),
    };
    let preset = if slots == 32 { Preset::Mainnet } else { Preset::Minimal };
    let file = HistoryFile::new(path, &Spec::local(preset, genesis, slot_ms as u64, Fork::Fulu), Vec::new());

    let shown = || {
        let now = genesis.genesis_time + 86_400;
        let report =
            Reader::open(file.path(), now).and_then(|reader| reader.report(Date::at(0), Date::at(now)));
        serde_json::to_string(&report.expect("read")).expect("JSON")
    };
    let before = shown();
    file.prepare().expect("it is of this chain");
    file.store_steps(&diagnosis::BlockSteps { slot: 9_999, ..Default::default() })
        .expect("the new table is there");
    assert!(before.contains("relay.example") && shown() == before);
}
