//! `phalanx exit sign|broadcast|list|drop`: exits validators without a central service.

mod broadcast;
mod drop;
mod file;
mod forecast;
mod list;
mod review;
mod sign;

pub(crate) use broadcast::broadcast;
pub(crate) use drop::drop;
pub(crate) use list::list;
pub(super) use review::{able, compare, consequences};
pub(crate) use sign::sign;
