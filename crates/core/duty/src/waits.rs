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
/// Beacon nodes may count such messages as validator liveness, so the node does not sign them during a doppelganger check.
///
/// Nor does it sign them while the brake has stopped signing after a slashing. A peer restored from a backup then needs an epoch without
/// validator activity to end its own doppelganger check. If the other nodes kept signing these messages, that epoch would never come.
pub fn holds_back(brake: &Brake, check: Option<&DoppelgangerCheck>, kind: DutyKind) -> Option<Reason> {
    if !is_sign_of_life(kind) {
        return None;
    }
    if brake.is_engaged() {
        return Some(Reason::Brake);
    }
    check.map(DoppelgangerCheck::reason)
}
