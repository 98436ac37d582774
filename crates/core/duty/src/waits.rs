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
/// Beacon nodes may count aggregates, sync committee duties and payload attestations as validator activity. Signing them could keep a
/// doppelganger check from ever seeing a quiet epoch. So they are held back whenever such a check may be waiting:
///
/// - While this node runs its own check.
/// - While signing is halted after a slashing (`brake`). With nobody attesting, a peer that was restored from a backup can finish its check
///   only by seeing quiet epochs.
pub fn holds_back(brake: &Brake, check: Option<&DoppelgangerCheck>, kind: DutyKind) -> Option<Reason> {
    if !is_sign_of_life(kind) {
        return None;
    }
    if brake.is_engaged() {
        return Some(Reason::Brake);
    }
    check.map(DoppelgangerCheck::reason)
}
