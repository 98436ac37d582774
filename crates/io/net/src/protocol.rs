//! The libp2p protocols between a cluster's running nodes: one-way messages such as partial signatures, and request-response exchanges such
//! as peer information.

pub(crate) mod one_way;
pub(crate) mod peer_info;
pub(crate) mod priorities;
pub(crate) mod request;
pub(crate) mod watermarks;
