//! The validator client's clock, which measures time since genesis.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::future::BoxFuture;

/// A source of the time since genesis.
pub trait Clock: Send + Sync + fmt::Debug {
    /// Nanoseconds since genesis, negative before it.
    fn now_ns(&self) -> i64;

    /// Waits until `time_ns`, in nanoseconds since genesis.
    fn until(&self, time_ns: i64) -> BoxFuture<'_, ()>;
}

#[derive(Clone, Copy, Debug)]
pub struct WallClock {
    /// Unix time of genesis, in seconds.
    pub genesis_time: u64,
}

impl Clock for WallClock {
    fn now_ns(&self) -> i64 {
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let genesis_ns = i128::from(self.genesis_time) * 1_000_000_000;
        i64::try_from(since_1970.as_nanos() as i128 - genesis_ns).unwrap_or(i64::MAX)
    }

    fn until(&self, time_ns: i64) -> BoxFuture<'_, ()> {
        let left_ns = u64::try_from(time_ns.saturating_sub(self.now_ns())).unwrap_or(0);
        Box::pin(tokio::time::sleep(Duration::from_nanos(left_ns)))
    }
}
