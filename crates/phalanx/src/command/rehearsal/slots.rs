//! Chooses the slot duration for the local test chain of `phalanx rehearsal`.

use std::net::SocketAddr;

use devnet::pace::Pace;
use mockchain::ChainConfig;

use super::scene::OPERATORS;
use crate::arguments::RehearsalPace;

/// The minimum slot duration. Shorter slots would pass faster than a person can read.
const LEAST_SLOT_MS: u64 = 4000;
/// The initial number of validators in the local test cluster of `phalanx rehearsal`.
const VALIDATORS: u64 = 1;

/// Returns the configuration of a simulated chain that starts now. Unless the flags set a slot duration, this computer is benchmarked to
/// choose one that it can keep up with. The `Pace` is that benchmark's result, or `None` if it did not run.
pub(super) fn chain_config(listen: SocketAddr, flags: RehearsalPace) -> (ChainConfig, Option<Pace>) {
    let config =
        |slot_ms| ChainConfig::rehearsal(listen, slot_ms, flags.slots_per_epoch, store::clock::unix_now());
    if let Some(slot_ms) = flags.slot_ms {
        return (config(slot_ms), None);
    }
    let measured = Pace::measure(OPERATORS as u8, VALIDATORS, flags.pace_factor, LEAST_SLOT_MS);
    (config(measured.slot_ms), Some(measured))
}
