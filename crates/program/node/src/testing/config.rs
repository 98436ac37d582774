//! The configuration of a node in tests. The integration test in `tests/intruder` also includes this file.

use std::path::Path;
use std::time::Duration;

use store::DataDirectory;

use crate::Config;

/// Returns the configuration of a node whose `lock`, `key` and `ledger` files are in the directory `place`.
pub(crate) fn at(place: &Path) -> Config {
    let file = |name: &str| place.join(name);
    let anywhere = ([127, 0, 0, 1], 0).into();
    Config {
        data: DataDirectory::new(file("lock"), file("ledger")),
        private_key_file: file("key"),
        beacon_node_endpoints: Vec::new(),
        fallback_beacon_node_endpoints: Vec::new(),
        spare_beacon_node_endpoints: Vec::new(),
        beacon_node_quorum: None,
        two_client_rule: false,
        beacon_node_clients: Vec::new(),
        beacon_node_headers: Vec::new(),
        beacon_node_timeout: Some(Duration::ZERO),
        beacon_node_submit_timeout: Some(Duration::ZERO),
        overrides_file: file("overrides"),
        validator_keys_dir: None,
        validator_keys_passphrase: None,
        remote_signers: Vec::new(),
        doppelganger_epochs: 2,
        validator_api_address: Some(anywhere),
        validator_api_tls: None,
        proposer_config_file: None,
        full_blocks: false,
        monitoring_address: anywhere,
        local_hosts_only: None,
        alerts: telemetry::alerts::Config::default(),
        p2p_tcp_addresses: Vec::new(),
        p2p_external: Vec::new(),
        p2p_udp_addresses: Vec::new(),
        p2p_port_mapping: false,
        p2p_relays: Vec::new(),
        p2p_peers: Vec::new(),
        builder_api: None,
        builder_boost_factor: None,
        own_builders: Vec::new(),
        builder_min_bid: 0,
        graffiti: None,
        record_minutes: 0,
        pq_upload_mbit: 10,
        optional_requests: crate::OptionalRequests::Recent,
        nickname: String::new(),
        fleet_cluster: None,
        peer_names: Vec::new(),
        is_after_charon: false,
        trusts_ledger: false,
        confines: true,
        requires_confinement: false,
        wallets_verified: false,
        no_verify: false,
        version: String::new(),
        git_hash: String::new(),
        switch_keymanager: None,
        execution_node: None,
        ignored_settings: Vec::new(),
        log_counters: telemetry::logging::Counters::default(),
    }
}
