//! Chooses the slots of a rehearsal's chain.

use std::net::SocketAddr;

use devnet::pace::Pace;
use mockchain::ChainConfig;

use super::scene::OPERATORS;
use crate::arguments::RehearsalPace;

/// Shorter slots would pass faster than a person reads.
const LEAST_SLOT_MS: u64 = 4000;
/// The validators with which a rehearsal's cluster begins.
const VALIDATORS: u64 = 1;

/// A chain that begins now. Unless the flags name a slot length, the machine is measured first, and that result is returned too.
pub(super) fn chain_config(listen: SocketAddr, flags: RehearsalPace) -> (ChainConfig, Option<Pace>) {
    let config =
        |slot_ms| ChainConfig::rehearsal(listen, slot_ms, flags.slots_per_epoch, store::clock::unix_now());
    if let Some(slot_ms) = flags.slot_ms {
        return (config(slot_ms), None);
    }
    let measured = Pace::measure(OPERATORS as u8, VALIDATORS, flags.pace_factor, LEAST_SLOT_MS);
    (config(measured.slot_ms), Some(measured))
}
