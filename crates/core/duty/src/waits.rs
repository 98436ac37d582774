//! The two mechanisms that keep a running node from attesting: the brake, which stops signing after a slashing, and the doppelganger check.
//! Both also hold back some non-slashable duties. The engine enforces them in its `gate` module, and the simulator also runs them without
//! an engine.

pub use crate::brake::Brake;
pub use crate::doppelganger::DoppelgangerCheck;
use crate::doppelganger::is_sign_of_life;
pub use crate::window::Window;
use crate::{DutyKind, Reason};

/// Returns why the node must not sign non-slashable messages of this kind at present, or `None` if it may. Beacon nodes may count such
/// messages as validator activity, and a doppelganger check waits for epochs without activity. So the messages are held back in two cases:
///
/// - This node is running a doppelganger check.
/// - The *brake* has halted attestations and blocks after a slashing. A peer restored from a backup can normally end its doppelganger check
///   on seeing the other nodes attest. Under the brake they do not, so it needs epochs without activity instead. These messages would
///   prevent that.
pub fn holds_back(brake: &Brake, check: Option<&DoppelgangerCheck>, kind: DutyKind) -> Option<Reason> {
    if !is_sign_of_life(kind) {
        return None;
    }
    if brake.is_engaged() {
        return Some(Reason::Brake);
    }
    check.map(DoppelgangerCheck::reason)
}
