//! Domains against values that every client of mainnet agrees on.

use eth::{
    BuilderRequestAuth, Container, DomainType, Epoch, Fork, ForkVersions, Genesis, Preset, Root, Slot, Spec,
    Version,
};
use eth::{compute_domain, deposit_domain, epoch_root, registration_domain, signing_root};

/// Fork digests of mainnet, as seen in every peer's ENR: the four bytes after the domain type.
#[test]
fn mainnet_fork_digests_are_the_first_bytes_of_the_fork_data_root() {
    for (version, digest) in
        [("0x03000000", "bba4da96"), ("0x04000000", "6a95a1a9"), ("0x05000000", "ad532ceb")]
    {
        let version: Version = version.parse().expect("a version");
        let domain = compute_domain(DomainType::BeaconAttester, version, mainnet().genesis_validators_root);
        assert!(domain.to_string().starts_with(&format!("0x01000000{digest}")), "{domain}");
    }
}

#[test]
fn deposits_and_registrations_have_the_published_mainnet_domains() {
    let genesis = Version::ZERO;
    let deposit = "0x03000000f5a5fd42d16a20302798ef6ed309979b43003d2320d9f0e8ea9831a9";
    let builder = "0x00000001f5a5fd42d16a20302798ef6ed309979b43003d2320d9f0e8ea9831a9";
    assert_eq!(deposit_domain(genesis).to_string(), deposit);
    assert_eq!(registration_domain(genesis).to_string(), builder);
    let spec = mainnet_at_fulu();
    assert_eq!(spec.domain(DomainType::Deposit, Epoch(9)), deposit_domain(genesis));
    assert_eq!(spec.domain(DomainType::ApplicationBuilder, Epoch(9)), registration_domain(genesis));
    let request = "0x0b000001f5a5fd42d16a20302798ef6ed309979b43003d2320d9f0e8ea9831a9";
    assert_eq!(spec.domain(DomainType::BuilderRequestAuth, Epoch(9)).to_string(), request);
}

#[test]
fn exits_are_signed_for_capella_in_every_later_fork() {
    let spec = mainnet_at_fulu();
    let capella = compute_domain(
        DomainType::VoluntaryExit,
        Version([3, 0, 0, 0]),
        spec.genesis.genesis_validators_root,
    );
    for epoch in [Epoch(0), Epoch(500_000)] {
        assert_eq!(spec.domain(DomainType::VoluntaryExit, epoch), capella);
    }
}

/// What a signer computes that knows only the fork and the network's root.
#[test]
fn the_versions_of_a_fork_make_the_domains_of_its_chain() {
    let mut spec = mainnet_at_fulu();
    for (scheduled, epoch) in spec.forks.iter_mut().zip([0, 10, 20, 30, 40, 50, 60]) {
        scheduled.epoch = Epoch(epoch);
    }
    let network = spec.genesis.genesis_validators_root;
    let holds_on_every_fork = [
        DomainType::Deposit,
        DomainType::ApplicationBuilder,
        DomainType::BuilderRequestAuth,
        DomainType::BlsToExecutionChange,
    ];
    for purpose in DomainType::ALL.into_iter().filter(|purpose| !holds_on_every_fork.contains(purpose)) {
        for epoch in [0, 9, 10, 35, 60, 1_000].map(Epoch) {
            let version = spec.fork_versions(purpose, epoch).version_at(epoch);
            assert_eq!(compute_domain(purpose, version, network), spec.domain(purpose, epoch), "{purpose:?}");
        }
    }
    let deneb = spec.fork_versions(DomainType::BeaconAttester, Epoch(41));
    let (previous_version, current_version) = (Version([3, 0, 0, 0]), Version([4, 0, 0, 0]));
    assert_eq!(deneb, ForkVersions { previous_version, current_version, epoch: Epoch(40) });
    assert_eq!(deneb.version_at(Epoch(39)), previous_version);
}

#[test]
fn every_purpose_has_a_domain_of_its_own() {
    let spec = mainnet_at_fulu();
    let mut domains: Vec<_> = DomainType::ALL.map(|purpose| spec.domain(purpose, Epoch(0))).to_vec();
    domains.sort_unstable();
    domains.dedup();
    assert_eq!(domains.len(), DomainType::ALL.len());
}

#[test]
fn a_signing_root_covers_object_and_domain() {
    let spec = mainnet_at_fulu();
    let domain = spec.domain(DomainType::Randao, Epoch(3));
    let signed = signing_root(epoch_root(Epoch(3)), domain);
    assert_ne!(signed, signing_root(epoch_root(Epoch(4)), domain));
    assert_ne!(signed, signing_root(epoch_root(Epoch(3)), spec.domain(DomainType::BeaconProposer, Epoch(3))));
}

#[test]
fn the_root_of_a_number_is_its_little_endian_bytes() {
    let mut bytes = [0; 32];
    bytes[..2].copy_from_slice(&[0x02, 0x01]);
    assert_eq!(epoch_root(Epoch(0x0102)), Root(bytes));
    assert_eq!(Epoch(0x0102).to_ssz(), [2, 1, 0, 0, 0, 0, 0, 0]);
}

fn mainnet() -> Genesis {
    Genesis {
        genesis_time: 1_606_824_023,
        genesis_validators_root: "0x4b363db94e286120d76eb905340fdd4e54bfe9f06bf33ff6cf5ad27f511bfe95"
            .parse()
            .expect("a root"),
        genesis_fork_version: Version::ZERO,
    }
}

fn mainnet_at_fulu() -> Spec {
    Spec::local(Preset::Mainnet, mainnet(), 12_000, Fork::Fulu)
}

/// Values that the SSZ library of the executable specification computes, with the domain of the builder specification.
#[test]
fn requests_to_builders_are_signed_as_the_builder_specification_has_it() {
    let data = b"builder.example".to_vec().try_into().expect("a short name");
    let request = BuilderRequestAuth { data, slot: Slot(33) };
    let ssz = "0x0c00000021000000000000006275696c6465722e6578616d706c65";
    assert_eq!(const_hex::encode_prefixed(request.to_ssz()), ssz);
    let root = "0xd9eac4b8a9a356fbc997a2680e59fcb1db2d29fed3770f216f80135795d473ff";
    assert_eq!(request.root().to_string(), root);
    let domain = compute_domain(DomainType::BuilderRequestAuth, Version([0, 0, 0, 1]), Root::ZERO);
    let signed = "0xfadcc0ff65e6cb45026a8eaf27c4b90922b902828b597f157d5987477f156490";
    assert_eq!(signing_root(request.root(), domain).to_string(), signed);
}
