//! What goes wrong at beacon nodes that are healthy otherwise.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// Something that a beacon node fails to do. Beacon nodes go by their positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lapse {
    /// It gets blocks, and their events do not arrive.
    Events(usize),
    /// It has not acknowledged the fee recipients, or the proposer preferences.
    FeeRecipients(usize),
    /// None of them has accepted the builder registrations.
    Registrations,
}

/// The present lapses, each with what the beacon node has answered.
#[derive(Debug, Default)]
pub struct Lapses(Mutex<BTreeMap<Lapse, String>>);

impl Lapses {
    /// Begins or renews a lapse, or ends it with `None`.
    pub fn note(&self, lapse: Lapse, answer: Option<String>) {
        let mut lapses = self.0.lock();
        lapses.remove(&lapse);
        lapses.extend(answer.map(|answer| (lapse, answer)));
    }

    pub(crate) fn all(&self) -> BTreeMap<Lapse, String> {
        self.0.lock().clone()
    }
}
