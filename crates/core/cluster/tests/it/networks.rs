//! The built-in constants of public networks.

use cluster::Network;
use cluster::network::KNOWN;
use eth::{DomainType, Epoch, Fork, Version};

#[test]
fn built_in_chains_forked_at_the_announced_times() {
    // Unix times of the forks from Electra on.
    for (name, times) in [
        ("mainnet", &[1_746_612_311, 1_764_798_551][..]),
        ("sepolia", &[1_741_159_776, 1_760_427_360, 1_791_294_816]),
        ("hoodi", &[1_742_999_832, 1_761_677_592]),
    ] {
        let network = Network::from_name(name).expect("it is known");
        let chain = network.chain().expect("it is built in");
        let spec = &chain.spec;
        for (fork, time) in [Fork::Electra, Fork::Fulu, Fork::Gloas].into_iter().zip(times) {
            let epoch = spec.epoch_of(spec.slot_at_ns((time - network.genesis_time as i64) * 1_000_000_000));
            assert!(spec.fork_at(epoch) == fork && spec.fork_at(Epoch(epoch.0 - 1)) < fork, "{name}, {fork}");
        }
        let settled_time = network.genesis_time as i64 + chain.settled.0 as i64 * 384;
        assert_eq!(Some(&settled_time), times.last(), "what came later is left to be learned");
        let exits = spec.fork_versions(DomainType::VoluntaryExit, chain.settled);
        assert_eq!(exits.current_version, network.capella_fork_version);
    }
}

#[test]
fn sepolia_signs_with_the_version_of_gloas_from_its_first_epoch() {
    let sepolia = Network::from_name("sepolia").and_then(|network| network.chain()).expect("it is built in");
    assert_eq!(sepolia.spec.fork_version_at(Epoch(353_023)), Version([0x90, 0, 0, 0x75]));
    assert_eq!(sepolia.spec.fork_version_at(Epoch(353_024)), Version([0x90, 0, 0, 0x76]));
}

#[test]
fn a_network_that_only_has_a_known_name_is_not_built_in() {
    assert_eq!(KNOWN.iter().filter_map(Network::chain).count(), 3);
    let hoodi = Network::from_name("hoodi").expect("it is known");
    assert_eq!(Network { genesis_time: 1, ..hoodi }.chain(), None);
}

#[test]
fn a_public_network_has_its_gas_limit_from_gloas_on_unless_a_beacon_node_reports_a_schedule() {
    let mainnet = Network::from_name("mainnet").expect("it is built in");
    let limit = |spec: &eth::Spec, epoch| cluster::gas_limit_schedule(spec).at(Epoch(epoch));
    let genesis = eth::Genesis {
        genesis_time: mainnet.genesis_time,
        genesis_validators_root: mainnet.genesis_validators_root().expect("it is built in"),
        genesis_fork_version: mainnet.genesis_fork_version,
    };
    let fulu = eth::Spec::local(eth::Preset::Mainnet, genesis, 12_000, Fork::Fulu);
    assert_eq!(limit(&fulu, 505_600), None);

    let mut spec = eth::LocalForks::FULU.with(Fork::Gloas, Epoch(505_600)).apply(fulu);
    assert_eq!([505_599, 505_600].map(|epoch| limit(&spec, epoch)), [None, Some(200_000_000)]);

    let private = eth::Genesis { genesis_validators_root: eth::Root::ZERO, ..genesis };
    assert_eq!(limit(&eth::Spec { genesis: private, ..spec.clone() }, 505_600), None);

    spec.gas_limit_schedule = eth::GasLimitSchedule([(Epoch(505_600), 150_000_000)].into());
    assert_eq!(limit(&spec, 505_600), Some(150_000_000));
}
