//! The protocols of a running cluster, one file each.

pub(crate) mod consensus;
pub(crate) mod partials;
pub(crate) mod peer_info;
pub(crate) mod priorities;
pub(crate) mod registrations;
pub(crate) mod request;
pub(crate) mod watermarks;
