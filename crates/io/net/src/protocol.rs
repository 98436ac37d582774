//! The protocols of a running cluster.

pub(crate) mod one_way;
pub(crate) mod peer_info;
pub(crate) mod priorities;
pub(crate) mod request;
pub(crate) mod watermarks;
