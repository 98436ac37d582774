//! A small cluster and messages that its validators have signed. The tests of `node`, `setup` and `staking` include this file too.

use bls::SecretKey;
use cluster::{GroupKey, Network, NewCluster, Secrets};
use duty::Signed;
use eth::{
    Address, Container as _, Fork, Genesis, Preset, ProposerPreferences, PublicKeyBytes, Root,
    SignatureBytes, SignedProposerPreferences, SignedValidatorRegistration, Slot, Spec,
    ValidatorRegistration, Version, registration_domain, signing_root,
};

/// Four nodes and three validators on Hoodi.
pub(crate) fn cluster() -> NewCluster {
    let mut counter = 0u8;
    let mut randomness = |bytes: &mut [u8]| {
        for byte in bytes {
            counter = counter.wrapping_mul(5).wrapping_add(7);
            *byte = counter;
        }
    };
    let network = Network::from_name("hoodi").expect("it is known");
    let options = cluster::Options::new(network, 4, Address([1; 20]), Address([2; 20]));
    let keys = (1..=3).map(|number| bls::SecretKey::from_wide_be(&[number]).expect("not zero")).collect();
    cluster::create(&options, Secrets::Existing(keys), &mut randomness).expect("a cluster")
}

/// The registration of a validator of the test cluster, whose whole keys are 1, 2 and 3.
pub(crate) fn registration(
    validator: u8,
    recipient: u8,
    timestamp: u64,
    fork_version: Version,
) -> SignedValidatorRegistration {
    let secret = SecretKey::from_wide_be(&[validator + 1]).expect("not zero");
    let message = ValidatorRegistration {
        fee_recipient: Address([recipient; 20]),
        gas_limit: 60_000_000,
        timestamp,
        pubkey: PublicKeyBytes(secret.public_key().to_bytes()),
    };
    let signature = secret.sign(signing_root(message.root(), registration_domain(fork_version)).as_bytes());
    SignedValidatorRegistration { message, signature: SignatureBytes(signature.to_bytes()) }
}

pub(crate) fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Gloas)
}

/// Preferences of the test cluster's first validator.
pub(crate) fn signed(recipient: u8, slot: u64) -> (GroupKey, SignedProposerPreferences) {
    let secret = SecretKey::from_wide_be(&[1]).expect("not zero");
    let message = ProposerPreferences {
        proposal_slot: Slot(slot),
        fee_recipient: Address([recipient; 20]),
        ..Default::default()
    };
    let signature = secret.sign(Signed::ProposerPreferences(message).signing_root(&spec()).as_bytes());
    let signed = SignedProposerPreferences { message, signature: SignatureBytes(signature.to_bytes()) };
    (GroupKey(PublicKeyBytes(secret.public_key().to_bytes())), signed)
}
