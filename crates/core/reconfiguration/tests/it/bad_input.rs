//! What an operator who lies can send.

use eth::{Address, Root, SignatureBytes};
use qbft::PeerIndex;
use reconfiguration::limits::{LIFETIME_S, NEW_VALIDATORS, PER_AUTHOR};
use reconfiguration::{
    Body, Content, NewValidators, Newcomer, Query, Rejection, SignedMessage, State, Suggestion,
};

use crate::scene::{NOW, Scene, exit, fees, newcomer};

fn suggestion(content: Content) -> Body {
    Body::Suggestion(Suggestion { created: NOW, expires: NOW + 60, content })
}

#[test]
fn a_message_holds_only_for_its_lock_its_operator_and_its_content() {
    let mut scene = Scene::new();
    let good = scene.signed(1, suggestion(exit()));
    let previous = SignedMessage::sign(Root([7; 32]), PeerIndex(1), suggestion(exit()), &scene.keys[1]);
    let changed = |mut message: SignedMessage, change: &dyn Fn(&mut SignedMessage)| {
        change(&mut message);
        message
    };
    let lock = scene.lock.lock_hash;
    for forged in [
        previous.clone(),
        changed(previous, &|message| message.lock = lock),
        changed(good.clone(), &|message| message.operator = 2),
        changed(good.clone(), &|message| message.operator = 200),
        changed(good.clone(), &|message| message.body = suggestion(fees(5, &[0]))),
    ] {
        assert_eq!(scene.pools[0].take(forged, NOW), Err(Rejection::Forged));
    }
    assert_eq!([(); 2].map(|()| scene.pools[0].take(good.clone(), NOW)), [Ok(true), Ok(false)]);
}

#[test]
fn approvals_of_different_contents_of_one_author_do_not_add_up() {
    let mut scene = Scene::new();
    let shown = [fees(5, &[0]), fees(6, &[0])].map(|content| scene.signed(3, suggestion(content)));
    for (node, message) in shown.iter().enumerate() {
        scene.pools[node].take(message.clone(), NOW).expect("it is valid");
        scene.pools[node].approve(message.id(), NOW).expect("it waits");
        let approval = scene.signed(3, Body::Approval(message.id()));
        scene.pools[node].take(approval, NOW).expect("it is valid");
    }
    scene.spread();
    assert_eq!(shown.map(|message| scene.state(2, message.id())), [State::Open; 2]);
}

#[test]
fn a_flood_fills_only_its_authors_room() {
    let mut scene = Scene::new();
    for number in 1..=200 {
        let (message, node) = (scene.signed(3, suggestion(fees(number, &[0]))), usize::from(number % 2));
        let expected = if usize::from(number) <= 2 * PER_AUTHOR { Ok(true) } else { Err(Rejection::TooMany) };
        assert_eq!(scene.pools[node].take(message, NOW), expected);
    }
    let honest = scene.pools[1].suggest(exit(), NOW + 1, 60).expect("its room is free");
    assert_eq!(Query::of(&scene.pools[0]).response(&scene.pools[1]), [&honest]);
}

#[test]
fn signatures_are_not_kept_before_the_approvals_or_in_another_number() {
    let mut scene = Scene::new();
    let id = scene.suggest(3, exit());
    let [one, two] = [1, 2].map(|count| {
        scene.signed(3, Body::Signatures { id, signatures: vec![SignatureBytes([1; 96]); count] })
    });
    assert_eq!(scene.pools[0].take(one.clone(), NOW), Err(Rejection::Misplaced));
    scene.approve(&[1, 2, 3], id);
    assert_eq!(
        [two, one].map(|message| scene.pools[0].take(message, NOW)),
        [Err(Rejection::Misplaced), Ok(true)]
    );
}

#[test]
fn an_impossible_change_or_time_is_refused() {
    let mut scene = Scene::new();
    let more = |count: usize, byte| {
        let address = Address([byte; 20]);
        Content::Validators(vec![NewValidators {
            count: count as u32,
            fee_recipient: address,
            withdrawal: address,
        }])
    };
    let joining = |joining| Content::ReplaceOperator { leaving: 1, joining };
    let Content::Fees { groups, .. } = fees(5, &[0]) else { panic!("these are fees") };
    assert!(more(NEW_VALIDATORS, 1).check(&scene.lock, NOW).is_ok());
    for content in [
        fees(0, &[0]),
        fees(5, &[]),
        fees(5, &[0, 0]),
        fees(5, &[u32::MAX]),
        Content::Fees { timestamp: NOW + 3_600, groups },
        Content::RemoveValidators(Vec::new()),
        Content::RemoveValidators(vec![0, 0]),
        Content::RemoveValidators(vec![u32::MAX]),
        Content::RemoveValidators((0..).take(scene.lock.validators.len()).collect()),
        more(0, 1),
        more(1, 0),
        more(NEW_VALIDATORS + 1, 1),
        Content::AddOperators(vec![]),
        Content::AddOperators(vec![newcomer(), newcomer()]),
        Content::ReplaceOperator { leaving: 4, joining: newcomer() },
        joining(Newcomer { record: scene.lock.definition.operators[1].enr.clone(), ..newcomer() }),
        joining(Newcomer { record: format!("{}\nApproved by all", newcomer().record), ..newcomer() }),
        joining(Newcomer { addresses: vec!["a:1\u{1b}[2J".to_owned()], ..newcomer() }),
        Content::RemoveOperators { leaving: vec![3, 3], helping: vec![], threshold: None },
        Content::RemoveOperators { leaving: vec![3], helping: vec![], threshold: Some(1) },
        Content::RemoveOperators { leaving: vec![0, 1, 2, 3], helping: vec![0, 1, 2], threshold: None },
    ] {
        let message = scene.signed(3, suggestion(content.clone()));
        assert!(matches!(scene.pools[0].take(message, NOW), Err(Rejection::Impossible(_))), "{content:?}");
    }
    for (created, expires) in [(NOW + 3_600, NOW + 7_200), (NOW, NOW), (NOW, NOW + LIFETIME_S + 1), (NOW, 0)]
    {
        let message = scene.signed(3, Body::Suggestion(Suggestion { created, expires, content: exit() }));
        assert_eq!(scene.pools[0].take(message, NOW), Err(Rejection::Time));
    }
}

#[test]
fn an_import_needs_a_dealer_and_distinct_keys_that_the_cluster_lacks() {
    use reconfiguration::import::{Import, ImportedValidator};

    let lock = Scene::new().lock;
    let address = Address([1; 20]);
    let public_key = cluster::GroupKey(eth::PublicKeyBytes([1; 48]));
    let new = ImportedValidator { public_key, fee_recipient: address, withdrawal: address };
    let of = |validators: &[ImportedValidator]| Import {
        dealer: 3,
        timestamp: NOW,
        validators: validators.to_vec(),
    };
    let check = |import| Content::ImportValidators(import).check(&lock, NOW);
    assert_eq!(check(of(&[new])).map(|needed| needed.count), Ok(4));

    for (import, cause) in [
        (of(&[]), "1 to 1000"),
        (of(&vec![new; NEW_VALIDATORS + 1]), "1 to 1000"),
        (of(&[new, new]), "twice"),
        (
            of(&[ImportedValidator { public_key: lock.validators[0].group_key, ..new }]),
            "already in the cluster",
        ),
        (of(&[ImportedValidator { fee_recipient: Address::ZERO, ..new }]), "zero address"),
        (Import { dealer: 4, ..of(&[new]) }, "no operator 4"),
        (Import { timestamp: NOW + 3_600, ..of(&[new]) }, "dated in the future"),
    ] {
        assert!(check(import).is_err_and(|why| why.to_string().contains(cause)), "{cause}");
    }
}
