//! Blocks with the mainnet preset's sizes.

use eth::containers::mainnet as sized;

#[path = "sized/fulu.rs"]
pub(super) mod fulu;
#[path = "sized/gloas.rs"]
pub(super) mod gloas;
#[path = "sized/izar.rs"]
pub(super) mod izar;
