//! The load of the machine. On an overloaded machine, a late duty shows no fault of the node.

use std::time::{Duration, Instant};

/// Linux reports here how long processes waited for a processor.
const PRESSURE: &str = "/proc/pressure/cpu";

/// Above this percentage of time with a waiting process, the machine is overloaded.
const HEAVY_PERCENT: u128 = 70;

/// The load since a moment.
pub(crate) struct Load {
    begun: Instant,
    waited: Option<Duration>,
}

impl Load {
    pub(crate) fn begin() -> Load {
        Load { begun: Instant::now(), waited: waited() }
    }

    /// Whether the machine is overloaded. Without a report it counts as not overloaded.
    pub(crate) fn is_heavy(&self) -> bool {
        let Some((before, now)) = self.waited.zip(waited()) else { return false };
        let share = now.saturating_sub(before).as_micros() * 100 / self.begun.elapsed().as_micros().max(1);
        share > HEAVY_PERCENT
    }
}

fn waited() -> Option<Duration> {
    waited_in(&std::fs::read_to_string(PRESSURE).ok()?)
}

/// `some avg10=0.00 avg60=0.00 avg300=0.00 total=123`, in microseconds
fn waited_in(pressure: &str) -> Option<Duration> {
    let some = pressure.lines().find(|line| line.starts_with("some "))?;
    let total = some.rsplit_once("total=")?.1;
    total.trim().parse().ok().map(Duration::from_micros)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_waiting_time_is_read_from_the_report() {
        let pressure = "some avg10=87.73 avg60=94.42 avg300=90.33 total=4892041695\n\
                        full avg10=0.00 avg60=0.00 avg300=0.00 total=0\n";
        assert_eq!(waited_in(pressure), Some(Duration::from_micros(4_892_041_695)));
        assert_eq!(waited_in("nothing"), None);
    }
}
