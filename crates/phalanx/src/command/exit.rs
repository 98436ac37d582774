//! `phalanx exit sign|broadcast|list|drop`: exits validators without a central service.

mod broadcast;
mod drop;
mod file;
mod forecast;
mod list;
pub(super) mod record;
mod review;
mod sign;

pub(crate) use broadcast::broadcast;
pub(crate) use drop::drop;
pub(super) use file::write as write_file;
pub(crate) use list::list;
pub(super) use review::{able, compare, consequences, require_indices};
pub(crate) use sign::sign;
