//! The two mechanisms that keep a running node from attesting: the brake, which stops signing after a slashing, and the doppelganger check.
//! Both also hold back some non-slashable duties. The engine enforces them in its `gate` module, and the simulator also runs them without
//! an engine.

pub use crate::brake::Brake;
pub use crate::doppelganger::DoppelgangerCheck;
use crate::doppelganger::is_sign_of_life;
pub use crate::window::Window;
use crate::{DutyKind, Reason};

/// Returns why non-slashable signatures of this kind must not be made at present, if there is a reason. Beacon nodes may count such
/// messages as validator liveness, so the doppelganger check holds them back.
///
/// The brake, which stops signing after a slashing, holds back the same kinds. Otherwise a peer restored from a backup would never see an
/// epoch without activity, and its doppelganger check would not end.
pub fn holds_back(brake: &Brake, check: Option<&DoppelgangerCheck>, kind: DutyKind) -> Option<Reason> {
    if !is_sign_of_life(kind) {
        return None;
    }
    if brake.is_engaged() {
        return Some(Reason::Brake);
    }
    check.map(DoppelgangerCheck::reason)
}
