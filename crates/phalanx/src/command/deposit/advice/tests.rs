//! The wording of the deposit advice, and the files that it names.

use cluster::funding::TopUp;
use cluster::{Options, Secrets};
use eth::Address;

use super::*;

const GWEI: u64 = 1_000_000_000;

const READY: [NodeState; 4] = [NodeState::Able; 4];

/// A lock of two validators with these deposit amounts in ETH, and a directory with its files.
fn cluster(amounts: &[u64]) -> (Lock, tempfile::TempDir) {
    cluster_with(amounts, &[Address([2; 20])], false)
}

fn cluster_with(amounts: &[u64], withdrawals: &[Address], compounding: bool) -> (Lock, tempfile::TempDir) {
    let hoodi = Network::from_name("hoodi").expect("a known network");
    let options = Options {
        withdrawals: withdrawals.to_vec(),
        compounding,
        deposit_amounts: amounts.iter().map(|eth| eth * GWEI).collect(),
        ..Options::new(hoodi.clone(), 4, Address([1; 20]), Address([2; 20]))
    };
    let mut randomness = |bytes: &mut [u8]| getrandom::fill(bytes).expect("the system has randomness");
    let lock = cluster::create(&options, Secrets::New(2), &mut randomness).expect("good options").lock;
    let data = tempfile::tempdir().expect("a directory");
    for file in cluster::deposit_files(lock.validators.iter().flat_map(|it| &it.deposits), &hoodi) {
        fs::write(data.path().join(&file.path), &*file.bytes).expect("written");
    }
    (lock, data)
}

/// The text while the chain has seen nothing, with `.` for the directory.
fn unpaid_text(lock: &Lock, nodes: &[NodeState], reader: Reader, data: &Path) -> String {
    let empty = cluster::funding::Observation {
        head: eth::Slot(9),
        present: eth::Slot(9),
        is_verified: true,
        validators: Default::default(),
        queue: Some(Vec::new()),
    };
    let advice = cluster::funding::advise(lock, nodes, &[empty]).expect("all is in order");
    let text = advice_text(&advice, lock, nodes, &Roster::default(), &[], reader, data)
        .expect("the files can be written");
    text.replace(&data.display().to_string(), ".")
}

#[test]
fn the_first_operator_is_shown_one_file_and_the_others_none() {
    let (lock, data) = cluster(&[]);
    assert_eq!(
        unpaid_text(&lock, &READY, Reader::Creator, data.path()),
        "All 4 nodes are online and running the same cluster lock.\nWithdrawal address:\n  0x0202020202020202020202020202020202020202  \
         2 validators\n\nIf a pool or contract makes the deposits, do not deposit anything yourself. See docs/operate/pools.md.\nAs \
         operator 0, you can make the deposits now. Send them only once, and skip this if you just did:\nupload ./deposit-data.json to \
         the launchpad for hoodi (https://hoodi.launchpad.ethereum.org).\nThis deposits 32 ETH for each of 2 validators.\nDo not use \
         any other deposit file.\nThe other operators do not need to do anything."
    );
    assert!(!unpaid_text(&lock, &READY, Reader::Invitee, data.path()).contains(".json"));
}

#[test]
fn a_failed_node_is_something_to_do_also_when_all_is_paid() {
    let (lock, data) = cluster(&[]);
    let last_line = |nodes: &[NodeState]| {
        let text = advice_text(
            &Advice::default(),
            &lock,
            nodes,
            &Roster::default(),
            &[],
            Reader::Requester,
            data.path(),
        );
        text.expect("no file is needed").lines().last().expect("a line").to_owned()
    };

    assert_eq!(last_line(&READY), "All deposits have been made. No action needed.");
    for failed in [NodeState::Absent, NodeState::OtherLock, NodeState::Unable] {
        assert_eq!(
            last_line(&[NodeState::Able, NodeState::Able, NodeState::Able, failed]),
            "All deposits have been made. The nodes that cannot sign need to be fixed now."
        );
    }
}

#[test]
fn missing_backups_come_before_every_payment_and_before_nothing_else() {
    let unpaid = Advice { unpaid: vec![GroupKey(eth::PublicKeyBytes([1; 48]))], ..Advice::default() };
    let lacking = [1_u8, 3].map(OperatorName::at);
    for advised in [Ok(unpaid.clone()), Err(Blocker::NoDeposit(Box::new(unpaid)))] {
        let text =
            backups_first(&advised, &READY, &Roster::default(), &lacking).expect("a payment is withheld");
        assert!(
            text.contains("BACKUPS FIRST: do not deposit") && text.contains("by operators 1 and 3."),
            "{text}"
        );
        assert_eq!(backups_first(&advised, &READY, &Roster::default(), &[]), None);
        assert!(unreported_backups(&advised, &lacking).contains("ask operators 1 and 3 to confirm"));
    }
    for advised in [Ok(Advice::default()), Err(Blocker::TooFewNodes)] {
        assert_eq!(backups_first(&advised, &READY, &Roster::default(), &lacking), None);
        assert_eq!(unreported_backups(&advised, &lacking), "");
    }
}

#[test]
fn no_payment_is_advised_on_mainnet_for_a_lock_that_burns_the_stake() {
    let (mut lock, data) = cluster(&[]);
    let (fee_recipient, withdrawal) = (Address([1; 20]).into(), Address([0xff; 20]).into());
    lock.definition.addresses =
        cluster::Addresses::Shared(cluster::ValidatorAddresses { fee_recipient, withdrawal });
    lock.definition.fork_version = eth::Version([0; 4]);
    let advice = Advice { unpaid: vec![lock.validators[0].group_key], ..Advice::default() };
    let rejection =
        advice_text(&advice, &lock, &READY, &Roster::default(), &[], Reader::Requester, data.path())
            .expect_err("it is refused");
    assert!(crate::errors::in_full(&rejection).contains("the stake would be lost"), "{rejection:#}");
}

#[test]
fn one_validator_is_paid_for_in_the_singular() {
    let (mut lock, data) = cluster(&[]);
    lock.validators.truncate(1);
    let text = unpaid_text(&lock, &READY, Reader::Requester, data.path());
    assert!(text.contains("This deposits 32 ETH for 1 validator.\n"), "{text}");
}

#[test]
fn of_split_amounts_the_largest_goes_last_and_not_to_the_launchpad() {
    let (lock, data) = cluster(&[31, 1]);
    let text = unpaid_text(&lock, &READY, Reader::Requester, data.path());
    let (first, further) = text.split_once("Keep this order").expect("there are further deposits");
    assert!(first.contains("upload ./deposit-data-1eth.json to the launchpad"), "{text}");
    assert!(
        further.contains("31 ETH: ./deposit-data-31eth.json") && further.contains("another tool"),
        "{text}"
    );
}

#[test]
fn a_deposit_file_that_differs_from_the_lock_is_not_named() {
    let (lock, data) = cluster(&[]);
    let path = data.path().join("deposit-data.json");
    let right = fs::read_to_string(&path).expect("it is there");
    fs::write(&path, right.replace("0202020202", "0303030303")).expect("written");
    let text = unpaid_text(&lock, &READY, Reader::Requester, data.path());
    assert!(text.contains("upload ./remaining-deposits/deposit-data.json"), "{text}");
    assert_eq!(
        fs::read_to_string(data.path().join(names::REMAINING_DEPOSITS).join("deposit-data.json")).ok(),
        Some(right)
    );
}

#[test]
fn nodes_that_are_missing_or_do_not_report_are_named_before_the_payment() {
    let (lock, data) = cluster(&[]);
    let nodes = [NodeState::Able, NodeState::Unreported, NodeState::OtherLock, NodeState::Able];
    let text = unpaid_text(&lock, &nodes, Reader::Requester, data.path());
    assert!(
        text.starts_with("Only 3 of 4 nodes can sign: operator 2 is running a different cluster lock."),
        "{text}"
    );
    assert!(text.contains("The node run by operator 1 does not report whether it is ready"), "{text}");
    assert!(text.contains("all keystores loaded"), "{text}");
}

#[test]
fn problems_and_other_credentials_are_named_with_each_payment() {
    let (lock, data) = cluster(&[]);
    let (new, split) = (lock.validators[0].group_key, lock.validators[1].group_key);
    let advice = Advice {
        unpaid: vec![new],
        amounts: vec![32 * GWEI],
        other_credentials: [(split, cluster::withdrawal_credentials(Address([3; 20]), false))].into(),
        ..Advice::default()
    };
    let problems = ["the first is down".to_owned()];
    let requested =
        advice_text(&advice, &lock, &READY, &Roster::default(), &problems, Reader::Requester, data.path())
            .expect("a text");
    let foreign = blocker_text(
        &Blocker::ForeignCredentials(advice.other_credentials.clone()),
        &lock,
        &READY,
        &Roster::default(),
        &problems,
    );
    let unsigned =
        blocker_text(&Blocker::NoDeposit(Box::new(advice)), &lock, &READY, &Roster::default(), &problems);
    for text in [&requested, &foreign, &unsigned] {
        assert!(text.contains("the first is down") && text.contains("0x0303030303"), "{text}");
    }
    assert!(!requested.contains("WARNING"), "{requested}");
    assert!(
        unsigned.contains(&format!("needs 32 ETH:\n  {new}\n")) && unsigned.contains("can then send them"),
        "{unsigned}"
    );
    assert_eq!(unsigned.matches(POOLS).count(), 1, "{unsigned}");
}

fn withdrawal_vault(network: &str) -> Address {
    let chain = Network::from_name(network).expect("a known network").genesis_fork_version;
    lido::vaults(chain).expect("Lido is there").withdrawal
}

fn assert_requests_no_payment(text: &str) {
    assert!(text.contains("Never deposit or top up"), "{text}");
    for request in [
        "launchpad",
        "the deposits",
        "can then send them",
        "Deposit only",
        "in a single deposit",
        "All deposits have been made",
    ] {
        assert!(!text.contains(request), "{text}");
    }
}

#[test]
fn nobody_is_advised_to_pay_for_a_lido_validator() {
    let nodes = [NodeState::Able, NodeState::Unreported, NodeState::Able, NodeState::Able];
    for (network, amounts, compounding, expected) in [
        ("hoodi", &[][..], false, "should upload this file to Lido:\n  ./deposit-data.json"),
        ("hoodi", &[32], true, "0x02 credentials"),
        ("hoodi", &[31, 1], false, "--deposit-amounts 32"),
        ("mainnet", &[], false, "a Lido vault on mainnet, not on this network"),
    ] {
        let (lock, data) = cluster_with(amounts, &[withdrawal_vault(network)], compounding);
        for reader in [Reader::Creator, Reader::Invitee, Reader::Requester] {
            let text = unpaid_text(&lock, &nodes, reader, data.path());
            assert_requests_no_payment(&text);
            assert!(reader == Reader::Invitee || text.contains(expected), "{text}");
        }

        let key = lock.validators[0].group_key;
        let top_up = TopUp { key, paid: GWEI, missing: 31 * GWEI, is_registered: true };
        let partial = Advice { top_ups: vec![top_up], ..Advice::default() };
        assert_requests_no_payment(
            &advice_text(&partial, &lock, &nodes, &Roster::default(), &[], Reader::Requester, data.path())
                .expect("a text"),
        );
        assert!(!Split::of(&partial, &lock).has_next_step());

        let unsigned = Advice { unpaid: vec![key], amounts: vec![32 * GWEI], ..Advice::default() };
        assert_eq!(Split::of(&unsigned, &lock).has_next_step(), network == "hoodi");
        assert_requests_no_payment(&blocker_text(
            &Blocker::NoDeposit(Box::new(unsigned)),
            &lock,
            &nodes,
            &Roster::default(),
            &[],
        ));
    }
}

#[test]
fn a_mixed_cluster_gets_one_file_to_pay_and_another_for_lido() {
    let (lock, data) = cluster_with(&[], &[withdrawal_vault("hoodi"), Address([2; 20])], false);
    let text = unpaid_text(&lock, &READY, Reader::Requester, data.path());
    assert!(text.contains("upload ./remaining-deposits/deposit-data.json to the launchpad"), "{text}");
    assert!(text.contains("This deposits 32 ETH for 1 validator."), "{text}");
    assert!(text.contains("to Lido:\n  ./remaining-deposits/lido/deposit-data.json"), "{text}");

    for (position, file) in ["lido/deposit-data.json", "deposit-data.json"].into_iter().enumerate() {
        let json = fs::read(data.path().join(names::REMAINING_DEPOSITS).join(file)).expect("written");
        let keys: Vec<_> =
            payments_in(&json).expect("a deposit file").into_iter().map(|[key, ..]| key).collect();
        assert_eq!(keys, [&lock.validators[position].group_key.to_string()[2..]]);
    }
}

#[test]
fn a_top_up_names_its_amount_and_no_file() {
    let (lock, data) = cluster(&[]);
    let key = lock.validators[0].group_key;
    let top_up = TopUp { key, paid: 31 * GWEI, missing: 2 * GWEI, is_registered: true };
    let advice = Advice { top_ups: vec![top_up], ..Advice::default() };
    let text = advice_text(&advice, &lock, &READY, &Roster::default(), &[], Reader::Requester, data.path())
        .expect("no file is written");
    assert!(text.contains("add 2 ETH in a single deposit") && text.contains("Validator actions"), "{text}");
    assert!(text.contains(POOLS) && !text.contains(".json"), "{text}");
}
