//! The two mechanisms that keep a running node from attesting, the brake and the doppelganger check, and the other duties that they hold
//! back. The engine's gate acts on them, and the simulator also runs them without an engine.

pub use crate::brake::Brake;
pub use crate::doppelganger::DoppelgangerCheck;
use crate::doppelganger::is_sign_of_life;
pub use crate::window::Window;
use crate::{DutyKind, Reason};

/// Returns why non-slashable signatures of this kind are held back, if they are. The brake holds back the same kinds as the doppelganger
/// check: they would make the cluster look live, and a restored peer would wait forever for a quiet epoch.
pub fn holds_back(brake: &Brake, check: Option<&DoppelgangerCheck>, kind: DutyKind) -> Option<Reason> {
    if !is_sign_of_life(kind) {
        return None;
    }
    if brake.is_engaged() {
        return Some(Reason::Brake);
    }
    check.map(DoppelgangerCheck::reason)
}
