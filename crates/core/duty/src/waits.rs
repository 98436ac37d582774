//! The two mechanisms that keep a running node from attesting: the brake, which stops signing after a slashing, and the doppelganger check.
//! Both also hold back some non-slashable duties. The engine enforces them in its `gate` module, and the simulator also runs them without
//! an engine.

pub use crate::brake::Brake;
pub use crate::doppelganger::DoppelgangerCheck;
use crate::doppelganger::is_sign_of_life;
pub use crate::window::Window;
use crate::{DutyKind, Reason};

/// Returns why the node must not sign non-slashable messages of this kind at present, or `None` if it may.
///
/// A doppelganger check waits for epochs in which the validators are silent. Beacon nodes may count aggregates, sync committee duties and
/// payload attestations as activity, so signing these could keep a check from ever finishing. They are therefore held back in two cases:
///
/// - This node is running a check.
/// - Signing is halted after a slashing (`brake`). A peer that was restored from a backup may be running a check, and during the halt it
///   depends on silent epochs to finish.
pub fn holds_back(brake: &Brake, check: Option<&DoppelgangerCheck>, kind: DutyKind) -> Option<Reason> {
    if !is_sign_of_life(kind) {
        return None;
    }
    if brake.is_engaged() {
        return Some(Reason::Brake);
    }
    check.map(DoppelgangerCheck::reason)
}
