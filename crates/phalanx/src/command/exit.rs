//! `phalanx exit sign|broadcast|list`: exits validators without a central service.

mod broadcast;
mod file;
mod list;
mod sign;

pub(crate) use broadcast::broadcast;
pub(crate) use list::list;
pub(crate) use sign::sign;
