//! Decides how many random worlds a test runs.

/// The environment variable that makes all sweeps run at full length. The release check and `cargo xtask known-bugs` set it.
const LONG_SWEEPS: &str = "PHALANX_LONG_SWEEPS";

/// The number of worlds for a test: `short` before a merge, and `long` before a release.
pub fn length(short: u64, long: u64) -> u64 {
    if std::env::var_os(LONG_SWEEPS).is_some() { long } else { short }
}
