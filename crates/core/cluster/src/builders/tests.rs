//! Which lists a cluster can use, and what a bid is worth by them.

use eth::{Fork, Genesis, Preset, Root, SignatureBytes};

use super::*;

const SLOT: Slot = Slot(9);

fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: eth::Version([1; 4]),
    };
    Spec::local(Preset::Minimal, genesis, 6_000, Fork::Gloas)
}

fn secret(number: u8) -> bls::SecretKey {
    bls::SecretKey::from_bytes(&[number; 32]).expect("it is below the group's order")
}

fn builder(name: &str, keys: &[u8], trusted_gwei: u64) -> Builder {
    let keys = keys.iter().map(|number| PublicKeyBytes(secret(*number).public_key().to_bytes())).collect();
    Builder { url: format!("https://{name}"), data: name.into(), keys, trusted_gwei }
}

fn list(builders: impl Into<Vec<Builder>>) -> BuilderList {
    BuilderList { timestamp: 1, builders: builders.into() }
}

fn bid(signer: u8, value_gwei: u64, promised_gwei: u64) -> BuilderBid {
    let spec = spec();
    let root = Root([3; 32]);
    let signed = signing_root(root, spec.domain(DomainType::BeaconBuilder, spec.epoch_of(SLOT)));
    let signature = SignatureBytes(secret(signer).sign(signed.as_bytes()).to_bytes());
    BuilderBid { value_gwei, promised_gwei, root, signature }
}

#[test]
fn a_promise_counts_only_from_a_listed_key_and_up_to_its_trust() {
    let list = list([
        builder("a", &[1, 2], 100),
        builder("b", &[3], 0),
        builder("c", &[], 0),
        builder("d", &[2], 300),
    ]);
    for (bid, worth, why) in [
        (bid(1, 5, 70), 75, "below the trust"),
        (bid(1, 5, 700), 105, "above the trust"),
        (bid(2, 0, 700), 300, "the more trusted of two builders with this key"),
        (bid(3, 5, 70), 5, "listed without trust"),
        (bid(4, 5, 70), 5, "not listed"),
        (bid(4, 5, 0), 5, "the value needs no trust"),
        (bid(1, u64::MAX, u64::MAX), u64::MAX, "no overflow"),
        (BuilderBid { root: Root([4; 32]), ..bid(1, 5, 70) }, 5, "the signature of another bid"),
        (BuilderBid { signature: SignatureBytes::INFINITY, ..bid(1, 5, 70) }, 5, "the empty signature"),
        (BuilderBid { signature: SignatureBytes::ZERO, ..bid(1, 5, 70) }, 5, "no signature"),
    ] {
        assert_eq!(list.worth_gwei(&bid, &spec(), SLOT), worth, "{why}");
    }
}

#[test]
fn a_list_is_refused_for_each_of_its_limits() {
    let good = builder("relay.example", &[1], 5);
    let at = |url: &str| list([Builder { url: url.to_owned(), ..good.clone() }]);
    let many =
        |count: usize| list(Vec::from_iter((0..count).map(|number| builder(&format!("b{number}"), &[], 0))));
    for valid in
        [many(0), many(BUILDERS_MAX), at("http://[::1]:18550/path"), list([builder("a", &[1, 2, 3, 4], 1)])]
    {
        assert_eq!(valid.check(), Ok(()));
    }
    for (list, error) in [
        (many(BUILDERS_MAX + 1), InvalidBuilder::TooMany),
        (list([good.clone(), good.clone()]), InvalidBuilder::Repeated("relay.example".to_owned())),
        (at("ftp://relay.example"), InvalidBuilder::Url),
        (at("https://"), InvalidBuilder::Url),
        (at("https://user:password@relay.example"), InvalidBuilder::Url),
        (at("https://relay.example?key=1"), InvalidBuilder::Url),
        (at("https://relay.example\n  trusted with nothing"), InvalidBuilder::Url),
        (at(&format!("https://{}", "a".repeat(URL_MAX))), InvalidBuilder::Url),
        (list([Builder { data: Vec::new(), ..good.clone() }]), InvalidBuilder::Data),
        (list([Builder { data: vec![1; DATA_MAX + 1], ..good.clone() }]), InvalidBuilder::Data),
        (list([builder("a", &[1, 2, 3, 4, 5], 0)]), InvalidBuilder::Keys),
        (list([Builder { keys: vec![PublicKeyBytes([1; 48])], ..good.clone() }]), InvalidBuilder::Keys),
        (list([builder("a", &[1], TRUSTED_GWEI_MAX + 1)]), InvalidBuilder::TooMuchTrust),
        (list([builder("a", &[], 1)]), InvalidBuilder::TrustWithoutKey),
    ] {
        assert_eq!(list.check(), Err(error), "{list:?}");
    }
}

#[test]
fn an_operators_own_builder_changes_only_the_address_of_a_listed_one() {
    let listed = builder("a", &[1], 100);
    let sidecar = Builder { url: "http://127.0.0.1:18550".to_owned(), ..builder("a", &[], 0) };
    let other = builder("b", &[], 0);
    let requested = list([listed.clone()]).with_own(&[other.clone(), sidecar.clone()]);
    assert_eq!(requested, [Builder { url: sidecar.url, ..listed.clone() }, other.clone()]);

    let requested = list([listed.clone()]).with_own(&vec![other; BUILDERS_MAX]);
    assert_eq!((requested.len(), &requested[0]), (BUILDERS_MAX, &listed));
}

#[test]
fn data_that_is_no_host_name_is_shown_in_hexadecimal() {
    let name = |data: &[u8]| Builder { data: data.to_vec(), ..builder("a", &[], 0) }.name();
    assert_eq!(
        [name(b"relay.example"), name(b"a\n\x1b"), name(b"<b>")],
        ["relay.example", "0x610a1b", "0x3c623e"]
    );
}
