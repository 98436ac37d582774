//! The two waits that keep a running node from attesting, and what else they hold back. The engine's gate acts on them, and the
//! simulator's lives run them without an engine.

pub use crate::brake::Brake;
pub use crate::doppelganger::DoppelgangerCheck;
use crate::doppelganger::is_sign_of_life;
pub use crate::window::Window;
use crate::{DutyKind, Reason};

/// Why signatures of this kind are held back, although they cannot be slashed. The brake holds back the same kinds as the doppelganger
/// check: with their help the cluster would look alive, and a restored peer would wait for a quiet epoch that never comes.
pub fn holds_back(brake: &Brake, check: Option<&DoppelgangerCheck>, kind: DutyKind) -> Option<Reason> {
    if !is_sign_of_life(kind) {
        return None;
    }
    if brake.is_engaged() {
        return Some(Reason::Brake);
    }
    check.map(DoppelgangerCheck::reason)
}
