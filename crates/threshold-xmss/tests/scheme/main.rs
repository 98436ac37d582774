//! The signature scheme, as its public interface and Ethereum's `py-lean-pq` show it.

mod oracle;
mod peer;
mod plain_signer;
mod search;
mod verifier;
