//! Blocks with the minimal preset's sizes.

use eth::containers::minimal as sized;

#[path = "sized/fulu.rs"]
pub(super) mod fulu;
#[path = "sized/gloas.rs"]
pub(super) mod gloas;
#[path = "sized/izar.rs"]
pub(super) mod izar;
