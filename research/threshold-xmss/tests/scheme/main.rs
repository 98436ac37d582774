//! The signature scheme, as its public interface and Ethereum's `py-lean-pq` show it.

#[path = "../../examples/cluster/cluster.rs"]
#[allow(dead_code, reason = "the example and the benchmark read the other figures")]
mod cluster;
mod model;
#[path = "../../examples/cluster/network.rs"]
#[allow(dead_code, reason = "the example and the benchmark read the other figures")]
mod network;
mod oracle;
mod peer;
mod plain_signer;
mod search;
mod verifier;
