//! Stages, forecasts and requests on made-up chains.
//!
//! The epochs of deposits and exits are those that the executable specification gives (PyPI: eth-consensus-specs 1.7.0a13; Fulu,
//! minimal preset, 64 validators, in epoch 1000 with timely finality). The call data are from PyPI's eth-abi.

mod sums;

use std::collections::BTreeMap;

use beacon::api::{Details, Validator, ValidatorStatus as Status};
use beacon::client::{PendingDeposit, PendingWithdrawal};
use cluster::{GroupKey, Lock, withdrawal_credentials};
use diagnosis::validator_status::{CredentialKind, Stage, ValidatorSummary};
use eth::{Address, DepositData, Epoch, Fork, Hash32, Preset, PublicKeyBytes, Slot, Spec, ValidatorIndex};

use super::rules::{ETH, Rules};
use super::*;

const STRANGER: Address = Address([9; 20]);

/// A cluster of three validators, in the fourth slot of epoch 1000.
struct Scene {
    lock: Lock,
    facts: Facts,
    owner: Address,
}

impl Scene {
    fn new() -> Scene {
        let lock = fixtures::cluster().lock;
        let spec = Spec::local(Preset::Minimal, fixtures::spec().genesis, 12_000, Fork::Fulu);
        let mut facts = Facts::new(Spec { shard_committee_period: 64, ..spec }, BTreeMap::new(), 8_003 * 12);
        facts.active = Some(64);
        (facts.withdrawals, facts.exiting) = (Some(Vec::new()), Some(Vec::new()));
        (facts.consolidations, facts.sync_members) = (Some(BTreeMap::new()), Some(BTreeMap::new()));
        let owner =
            lock.definition.addresses_of(0).and_then(|its| its.withdrawal.address()).expect("an address");
        Scene { lock, facts, owner }
    }

    /// Validators 0 to 2 are the cluster's and 7 is another. All are active; 0 compounds and has 40 ETH.
    fn active() -> Scene {
        let mut scene = Scene::new();
        for index in [0, 1, 2, 7] {
            scene.register(index, Status::ActiveOngoing, if index == 0 { 40 } else { 32 });
        }
        scene.credentials(0, withdrawal_credentials(scene.owner, true));
        scene.queue(&[]);
        scene.facts.active = Some(512);
        scene
    }

    fn key(&self, index: u8) -> GroupKey {
        let own = self.lock.validators.get(usize::from(index));
        own.map_or(GroupKey(PublicKeyBytes([index; 48])), |validator| validator.group_key)
    }

    fn register(&mut self, index: u8, status: Status, whole_eth: u64) {
        let details = Details {
            withdrawal_credentials: Some(withdrawal_credentials(self.owner, false)),
            effective_balance: Some(whole_eth * ETH),
            ..Details::default()
        };
        let activation_epoch = Some(if status.is_active() { Epoch(0) } else { eth::FAR_FUTURE_EPOCH });
        let (key, index) = (self.key(index), ValidatorIndex(index.into()));
        let validator =
            Validator { index, pubkey: key.0, status, balance: whole_eth * ETH, activation_epoch, details };
        self.facts.validators.insert(key, validator);
    }

    fn validator(&mut self, index: u8) -> &mut Validator {
        let key = self.key(index);
        self.facts.validators.get_mut(&key).expect("it is registered")
    }

    fn credentials(&mut self, index: u8, credentials: Hash32) {
        self.validator(index).details.withdrawal_credentials = Some(credentials);
    }

    /// A deposit of validator 0, whose whole key is 1.
    fn ours(&self, whole_eth: u64, slot: u64) -> PendingDeposit {
        let withdrawal_credentials = withdrawal_credentials(self.owner, false);
        let message =
            eth::DepositMessage { pubkey: self.key(0).0, withdrawal_credentials, amount: whole_eth * ETH };
        let root = eth::signing_root(
            eth::Container::root(&message),
            eth::deposit_domain(self.lock.definition.fork_version),
        );
        let signature = bls::SecretKey::from_wide_be(&[1]).expect("not zero").sign(root.as_bytes());
        PendingDeposit { data: message.sign(eth::SignatureBytes(signature.to_bytes())), slot: Slot(slot) }
    }

    fn queue(&mut self, queue: &[PendingDeposit]) {
        self.facts.take_deposits(&self.lock, queue);
        self.facts.take_top_ups(queue);
    }

    fn withdrawing(&mut self, index: u64, whole_eth: u64, epoch: u64) {
        let (validator_index, withdrawable_epoch) = (ValidatorIndex(index), Epoch(epoch));
        self.facts.withdrawals =
            Some(vec![PendingWithdrawal { validator_index, amount: whole_eth * ETH, withdrawable_epoch }]);
    }

    fn summary(&self) -> ValidatorSummary {
        summaries(&self.lock, &self.facts, |_| STRANGER).remove(0)
    }

    /// The stage of validator 0, and the epoch of its next.
    fn stage(&self) -> (Stage, Option<u64>) {
        let summary = self.summary();
        (summary.stage, summary.next.and_then(|next| next.time).map(|time| time / 96))
    }

    fn forecast(&self, indices: &[u8]) -> String {
        exit_forecast(&self.facts, &indices.iter().map(|index| self.key(*index)).collect::<Vec<_>>())
            .join("\n")
    }

    fn request(
        &self,
        action: Action,
        indices: &[u64],
        stake_goes_to: Option<Address>,
    ) -> Result<Checked, String> {
        let validators = indices.iter().copied().map(at).collect();
        Request { action, validators, stake_goes_to }.check(&self.lock, &self.facts)
    }

    #[track_caller]
    fn refuses(&self, action: Action, indices: &[u64], why: &str) {
        let said = self.request(action, indices, None).expect_err("it is refused");
        assert!(said.contains(why), "{said}");
    }
}

fn at(index: u64) -> Named {
    Named::Index(ValidatorIndex(index))
}

fn others(count: usize, whole_eth: u64) -> Vec<PendingDeposit> {
    vec![
        PendingDeposit {
            data: DepositData { amount: whole_eth * ETH, ..DepositData::default() },
            slot: Slot(7_000)
        };
        count
    ]
}

#[test]
fn a_deposit_waits_for_finality_for_churn_and_for_its_turn_as_the_specification_says() {
    let mut scene = Scene::new();
    for (queue, credited) in [
        (vec![scene.ours(32, 8_002)], 1_003),
        ([others(9, 32), vec![scene.ours(32, 7_000)]].concat(), 1_005),
        ([others(40, 1), vec![scene.ours(32, 7_000)]].concat(), 1_003),
        ([vec![scene.ours(1, 7_000)], others(1, 500), vec![scene.ours(31, 7_000)]].concat(), 1_009),
    ] {
        scene.queue(&queue);
        assert_eq!((scene.stage(), scene.summary().queued), ((Stage::Queued, Some(credited)), 32 * ETH));
    }
    scene.facts.is_finalizing = false;
    assert_eq!(scene.stage(), (Stage::Queued, None));
}

#[test]
fn only_a_queue_that_was_read_shows_that_a_validator_is_unpaid() {
    let mut scene = Scene::new();
    assert_eq!(scene.stage(), (Stage::Unknown, None));
    let mut forged = scene.ours(1, 7_000);
    forged.data.amount = 32 * ETH;
    scene.queue(&[forged]);
    assert_eq!(scene.stage(), (Stage::Unpaid, None), "the chain drops a first deposit without a signature");
    scene.queue(&[scene.ours(1, 7_000)]);
    assert_eq!(scene.stage(), (Stage::Underpaid, None));
    scene.register(0, Status::PendingInitialized, 1);
    assert_eq!((scene.stage(), scene.summary().queued), ((Stage::Underpaid, None), 0), "it is counted once");
    scene.register(0, Status::PendingInitialized, 16);
    assert_eq!(scene.stage(), (Stage::Unknown, None), "the queue that was read is outdated");
}

#[test]
fn a_validator_passes_its_stages_at_the_epochs_of_the_specification() {
    let mut scene = Scene::new();
    scene.facts.now = 1_003 * 96;
    scene.register(0, Status::PendingInitialized, 32);
    assert_eq!(scene.stage(), (Stage::Activating, Some(1_010)));
    scene.register(0, Status::PendingQueued, 32);
    scene.validator(0).details.eligibility_epoch = Some(Epoch(1_004));
    assert_eq!(scene.stage(), (Stage::Activating, Some(1_010)));
    scene.validator(0).activation_epoch = Some(Epoch(1_011));
    assert_eq!(scene.stage(), (Stage::Activating, Some(1_011)));
    assert!(scene.summary().next.is_some_and(|next| next.is_fixed));
    scene.facts.now = 1_011 * 96;
    assert_eq!(scene.stage(), (Stage::Active, None));

    let validator = scene.validator(0);
    validator.status = Status::ActiveExiting;
    (validator.details.exit_epoch, validator.details.withdrawable_epoch) =
        (Some(Epoch(1_100)), Some(Epoch(1_356)));
    assert_eq!(scene.stage(), (Stage::Exiting, Some(1_100)));
    scene.facts.now = 1_100 * 96;
    // Four withdrawals a block pay 64 validators in two epochs.
    assert_eq!(scene.stage(), (Stage::Exited, Some(1_358)));
    scene.facts.consolidations = Some([(ValidatorIndex(0), ValidatorIndex(5))].into());
    assert_eq!(
        (scene.stage(), scene.summary().consolidates_into),
        ((Stage::Exited, Some(1_356)), Some(ValidatorIndex(5)))
    );
    scene.validator(0).status = Status::ExitedSlashed;
    assert_eq!((scene.stage(), scene.summary().consolidates_into), ((Stage::Slashed, Some(1_358)), None));
    scene.credentials(0, Hash32([0; 32]));
    assert_eq!((scene.stage(), scene.summary().credentials), ((Stage::Slashed, None), CredentialKind::Bls));
    scene.validator(0).status = Status::WithdrawalDone;
    assert_eq!(scene.stage(), (Stage::Withdrawn, None));
}

#[test]
fn an_exit_joins_the_queue_as_the_specification_says() {
    let mut scene = Scene::new();
    (0..3).for_each(|index| scene.register(index, Status::ActiveOngoing, 32));
    scene.queue(&[]);
    assert!(scene.forecast(&[0, 1]).contains("epoch 1005,"));
    assert!(scene.forecast(&[0, 1, 2]).contains("epoch 1006,"));
    let mut ahead = scene.validator(2).clone();
    (ahead.index, ahead.details.exit_epoch) = (ValidatorIndex(50), Some(Epoch(1_009)));
    scene.facts.exiting = Some(vec![ahead.clone()]);
    assert!(scene.forecast(&[0]).contains("epoch 1009,"));
    scene.facts.exiting = Some(vec![ahead.clone(), ahead]);
    assert_eq!(
        scene.forecast(&[0]),
        format!(
            "Based on the exit queue, duties will continue until epoch 1010, at about 1970-01-02 02:56:00 UTC (in 15 minutes). Keep the \
             nodes running until `phalanx validators` shows \"exited\".\n\
             A validator can still be selected for a sync committee that serves after its exit, until 1970-01-02 03:18:24 UTC (in 37 \
             minutes) at the latest. `phalanx validators` will show if that happens.\n\
             32 ETH will arrive at {} by about 1970-01-02 09:48:48 UTC (in 7 hours).",
            scene.owner
        )
    );
    scene.facts.consolidations = Some([(ValidatorIndex(50), ValidatorIndex(5))].into());
    assert!(scene.forecast(&[0]).contains("epoch 1005,"), "consolidations have a queue of their own");
    assert!(!scene.forecast(&[0]).contains("consolidation"));
    scene.facts.consolidations = Some([(ValidatorIndex(50), scene.validator(0).index)].into());
    assert!(
        scene.forecast(&[0]).contains("a consolidation of validator 50 into"),
        "{}",
        scene.forecast(&[0])
    );
}

#[test]
fn the_forecast_warns_of_all_that_delays_an_exit_or_outlasts_it() {
    let mut scene = Scene::active();
    assert!(!scene.forecast(&[0, 1, 2]).contains("Warning"));
    scene.withdrawing(0, 1, 1_200);
    scene.validator(1).activation_epoch = Some(Epoch(990));
    scene.credentials(2, Hash32([0; 32]));
    let said = scene.forecast(&[0, 1, 2]);
    for part in [
        "of validator 0 until about 1970-01-02 08:01:36",
        "of validator 1 until",
        "epoch 1206,",
        "no withdrawal address is set for validator 2",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    scene.facts.sync_members = Some([(ValidatorIndex(2), Epoch(1_016))].into());
    assert!(scene.forecast(&[2]).contains(
        "sync committee duties for validator 2 continue after the exit, until 1970-01-02 03:05:36"
    ));
    (scene.facts.exiting, scene.facts.withdrawals) = (None, None);
    let said = scene.forecast(&[0]);
    assert!(
        ["whether a partial withdrawal is pending", "until at least", "no earlier than"]
            .iter()
            .all(|part| said.contains(part)),
        "{said}"
    );
}

#[test]
fn the_churn_of_mainnet_is_capped_until_gloas() {
    let churn = |fork| {
        let rules = Rules::new(Spec::local(Preset::Mainnet, fixtures::spec().genesis, 12_000, fork));
        let churn = rules.churn(36_000_000 * ETH, Epoch(5));
        [churn.deposits, churn.exits, churn.consolidations].map(|gwei| gwei / ETH)
    };
    assert_eq!((churn(Fork::Fulu), churn(Fork::Gloas)), ([256, 256, 293], [256, 1_098, 549]));
}

#[test]
fn the_call_data_are_those_of_an_independent_encoder() {
    let key = |first: u8| GroupKey(PublicKeyBytes(std::array::from_fn(|at| first + at as u8)));
    let (one, other) = (const_hex::encode(key(1).0.0), const_hex::encode(key(101).0.0));
    let shown = |made: Transaction| (cluster::shown_address(made.to), const_hex::encode(made.data));
    let credentials = withdrawal_credentials(Address([0xab; 20]), true);
    let top_up = Transaction::top_up(crate::contracts::DEPOSIT_CONTRACT, key(1), credentials, 1_500_000_000);
    assert_eq!(top_up.deposit, Some(1_500_000_000_000_000_000));
    let words = [
        "22895118",
        "0000000000000000000000000000000000000000000000000000000000000080",
        "00000000000000000000000000000000000000000000000000000000000000e0",
        "0000000000000000000000000000000000000000000000000000000000000120",
        "b66c1a170ba4f19acb334cb81f1d9ec285587a26071eb976ce9490e2a0382844",
        "0000000000000000000000000000000000000000000000000000000000000030",
        "0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f20",
        "2122232425262728292a2b2c2d2e2f3000000000000000000000000000000000",
        "0000000000000000000000000000000000000000000000000000000000000020",
        "020000000000000000000000abababababababababababababababababababab",
        "0000000000000000000000000000000000000000000000000000000000000060",
        &"00".repeat(96),
    ];
    assert_eq!(shown(top_up), ("0x00000000219ab540356cBB839Cbe05303d7705Fa".to_owned(), words.concat()));
    assert_eq!(
        shown(Transaction::withdrawal(STRANGER, key(1), 1_500_000_000)),
        ("0x00000961Ef480Eb55e80D19ad83579A64c007002".to_owned(), format!("{one}0000000059682f00"))
    );
    assert_eq!(
        shown(Transaction::consolidation(STRANGER, key(1), key(101))),
        ("0x0000BBdDc7CE488642fb579F8B00f3a590007251".to_owned(), format!("{one}{other}"))
    );
}

#[test]
fn the_offer_covers_the_rise_of_the_fee_and_has_a_limit() {
    assert_eq!(fee_to_offer(1, 64), Some(1_000_000_000));
    for count in 1..=64 {
        let last = 1e12 * ((count + 10) as f64 / 17.0).exp();
        assert!(fee_to_offer(1_000_000_000_000, count).is_some_and(|offer| offer as f64 >= last), "{count}");
    }
    assert_eq!((fee_to_offer(600_000_000_000_000, 1), fee_to_offer(u128::MAX, 1)), (None, None));
}

#[test]
fn a_consolidation_needs_every_condition_of_the_chain() {
    let into = Action::Consolidate(at(0));
    let scene = Scene::active();
    let made = scene.request(into, &[7, 1], None).expect("it is allowed").transactions;
    assert_eq!(
        made,
        [7, 1].map(|source| Transaction::consolidation(scene.owner, scene.key(source), scene.key(0)))
    );
    scene.refuses(into, &[0], "both a source and the target");
    scene.refuses(into, &[7, 7], "listed twice");
    scene.refuses(into, &[8], "validator 8 is not on chain");
    scene.refuses(Action::Consolidate(at(7)), &[1], "validator 7 is not in this cluster");
    scene.refuses(Action::Consolidate(at(1)), &[7], "`phalanx validators compound` first");
    type Change = fn(&mut Scene);
    let broken: [(Change, &str); 11] = [
        (|it| it.validator(0).status = Status::ActiveExiting, "validator 0 is exiting"),
        (|it| it.validator(0).status = Status::PendingQueued, "validator 0 is not active yet"),
        (|it| it.validator(7).status = Status::ActiveSlashed, "validator 7 is exiting"),
        (|it| it.validator(7).activation_epoch = Some(Epoch(937)), "not been active long enough"),
        (|it| it.credentials(7, Hash32([0; 32])), "no withdrawal address"),
        (|it| it.withdrawing(7, 1, 1_200), "partial withdrawal of 1 ETH"),
        (|it| it.facts.withdrawals = None, "did not return the pending partial withdrawals"),
        (|it| it.facts.consolidations = None, "did not return the pending consolidations"),
        (
            |it| {
                it.facts.consolidations =
                    Some((100..164).map(|at| (ValidatorIndex(at), ValidatorIndex(9))).collect())
            },
            "is full",
        ),
        (|it| it.validator(0).details.effective_balance = Some(2_017 * ETH), "would reach 2049 ETH"),
        (|it| it.facts.active = Some(2), "too little stake"),
    ];
    for (change, why) in broken {
        let mut scene = Scene::active();
        change(&mut scene);
        scene.refuses(into, &[7], why);
    }
}

#[test]
fn stake_changes_its_owner_only_if_the_new_address_is_typed() {
    let into = Action::Consolidate(at(0));
    let mut scene = Scene::active();
    scene.credentials(7, withdrawal_credentials(STRANGER, false));
    scene.refuses(into, &[1, 7], "--stake-goes-to");
    assert!(scene.request(into, &[7], Some(STRANGER)).is_err());
    assert_eq!(
        scene.request(into, &[7], Some(scene.owner)).expect("confirmed").transactions[0].from,
        Some(STRANGER)
    );

    scene.credentials(0, withdrawal_credentials(STRANGER, true));
    for (action, index) in [(into, 7), (Action::TopUp(ETH), 0)] {
        scene.refuses(action, &[index], "the cluster lock has a different address");
        assert!(scene.request(action, &[index], Some(STRANGER)).is_ok());
    }
}

#[test]
fn a_top_up_is_only_for_a_validator_that_is_on_the_chain_and_has_room() {
    let mut scene = Scene::active();
    assert!(scene.request(Action::TopUp(ETH), &[0], None).is_ok());
    scene.refuses(Action::TopUp(ETH - 1), &[0], "2048 ETH");
    scene.refuses(Action::TopUp(ETH), &[1], "`phalanx validators compound` first");
    scene.refuses(Action::TopUp(ETH), &[7], "not in this cluster");
    scene.validator(0).status = Status::ActiveExiting;
    scene.refuses(Action::TopUp(ETH), &[0], "is exiting");
    scene.register(0, Status::PendingInitialized, 31);
    scene.queue(&[]);
    assert!(
        scene
            .request(Action::TopUp(ETH), &[0], None)
            .expect("allowed")
            .notes
            .concat()
            .contains("will still need 1 ETH more")
    );
    scene.queue(&[scene.ours(2, 7_000)]);
    scene.refuses(Action::TopUp(2 * ETH), &[0], "has reached its maximum of 32 ETH");
    scene.facts.validators.clear();
    let unsigned = Request {
        action: Action::TopUp(ETH),
        validators: vec![Named::Key(scene.key(0))],
        stake_goes_to: None,
    };
    assert!(unsigned.check(&scene.lock, &scene.facts).is_err_and(|why| why.contains("not on chain")));
}

#[test]
fn a_withdrawal_leaves_32_eth_and_is_never_an_exit() {
    let mut scene = Scene::active();
    assert!(scene.request(Action::Withdraw(8 * ETH), &[0], None).is_ok());
    scene.refuses(Action::Withdraw(0), &[0], "as an exit");
    scene.refuses(Action::Withdraw(ETH), &[1], "is not compounding");
    scene.withdrawing(0, 3, 1_200);
    scene.refuses(Action::Withdraw(5 * ETH + 1), &[0], "at most 5 ETH");
    scene.refuses(Action::Exit, &[0], "partial withdrawal of 3 ETH");
    scene.refuses(Action::Compound, &[0], "is already compounding");
    let one = |action| scene.request(action, &[1], None).expect("allowed").transactions.remove(0);
    assert_eq!(one(Action::Exit), Transaction::withdrawal(scene.owner, scene.key(1), 0));
    assert_eq!(one(Action::Compound), Transaction::consolidation(scene.owner, scene.key(1), scene.key(1)));
}

#[test]
fn a_network_that_is_not_built_in_never_gets_the_chain_id_or_the_contract_of_another() {
    let (mut scene, top_up) = (Scene::active(), Action::TopUp(ETH));
    scene.lock.definition.fork_version = eth::Version([0x77; 4]);
    let report = |scene: &mut Scene, chain_id: &str| {
        let reported =
            [("DEPOSIT_CHAIN_ID", chain_id.to_owned()), ("DEPOSIT_CONTRACT_ADDRESS", STRANGER.to_string())];
        scene.facts.rules.learn(reported.map(|(name, value)| (name.to_owned(), value)).into());
    };
    scene.refuses(top_up, &[0], "did not return the deposit contract");
    scene.refuses(Action::Exit, &[1], "did not return the chain ID");
    report(&mut scene, "1");
    scene.refuses(top_up, &[0], "chain ID 1 (mainnet)");
    report(&mut scene, "7007");
    let made = scene.request(top_up, &[0], None).expect("allowed");
    assert_eq!((made.chain_id, made.transactions[0].to), (7_007, STRANGER));
    scene.lock.definition.fork_version = cluster::network::REHEARSAL.genesis_fork_version;
    assert_eq!(scene.request(top_up, &[0], None).expect("allowed").chain_id, 1_337);
}

#[test]
fn every_step_that_cannot_be_undone_names_the_deposits_in_the_queue() {
    let into_first = Action::Consolidate(at(0));
    for (action, named, topped_up, fate) in [
        (Action::Exit, 1, 1, "will earn nothing"),
        (into_first, 7, 7, "will earn nothing"),
        (into_first, 7, 0, "not included in the balance yet"),
        (Action::Compound, 1, 1, "not included in the balance yet"),
        (Action::Withdraw(ETH), 0, 0, "not included in the balance yet"),
    ] {
        let mut scene = Scene::active();
        let notes =
            |scene: &Scene| scene.request(action, &[named], None).expect("it is allowed").notes.join("\n");
        assert!(!notes(&scene).contains("deposit"), "{}", notes(&scene));
        let mut deposit = scene.ours(50, 0);
        deposit.data.pubkey = scene.key(topped_up).0;
        scene.queue(&[deposit, deposit]);
        let said = notes(&scene);
        assert!(
            said.contains(&format!("100 ETH for validator {topped_up} is still in the deposit queue"))
                && said.contains(fate),
            "{said}"
        );
        scene.facts.top_ups = None;
        assert!(notes(&scene).contains("did not report whether more deposits are queued"));
    }
}

#[test]
fn no_transaction_puts_other_money_into_a_lido_validator() {
    let vault: Address = "0x4473dCDDbf77679A643BdB654dbd86D67F8d32f2".parse().expect("an address");
    for is_compounding in [false, true] {
        let mut scene = Scene::active();
        scene.credentials(0, withdrawal_credentials(vault, is_compounding));
        for stake_goes_to in [None, Some(vault)] {
            let request = Request { action: Action::TopUp(ETH), validators: vec![at(0)], stake_goes_to };
            let rejection = request.check(&scene.lock, &scene.facts).expect_err("it is refused");
            assert!(rejection.contains("Lido vault"), "{rejection}");
        }
    }

    let mut scene = Scene::active();
    scene.credentials(0, withdrawal_credentials(vault, true));
    scene.refuses(Action::Consolidate(at(0)), &[1], "Lido vault");
}
