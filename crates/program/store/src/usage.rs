//! Reads a process's CPU time and peak memory from `/proc`.

use std::time::Duration;

/// The unit of CPU times in `/proc`, which is the same on every Linux architecture.
const TICK: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// CPU time, in user and kernel mode.
    pub processor: Duration,
    /// Peak resident memory, in bytes.
    pub memory: u64,
}

impl Usage {
    /// Returns the combined usage so far of a process and its children, such as `phalanx run` and its sandboxed node process. Only
    /// available on Linux.
    pub fn of(process: u32) -> Option<Usage> {
        let add = |sum: Usage, one: Usage| Usage {
            processor: sum.processor + one.processor,
            memory: sum.memory + one.memory,
        };
        with_children(process).into_iter().filter_map(Usage::alone).reduce(add)
    }

    /// Returns the usage of a single process, excluding its children. Only available on Linux.
    pub fn alone(process: u32) -> Option<Usage> {
        let read = |name: &str| std::fs::read_to_string(format!("/proc/{process}/{name}")).ok();
        Some(Usage { processor: processor(&read("stat")?)?, memory: memory(&read("status")?)? })
    }
}

/// Returns `process`, followed by the IDs of the children that its main thread has spawned. `phalanx run` spawns its sandboxed node process
/// from that thread.
pub fn with_children(process: u32) -> Vec<u32> {
    let children =
        std::fs::read_to_string(format!("/proc/{process}/task/{process}/children")).unwrap_or_default();
    std::iter::once(process)
        .chain(children.split_whitespace().filter_map(|child| child.parse().ok()))
        .collect()
}

/// Parses the total user and kernel CPU time from `/proc/PID/stat`. The program name that precedes these fields may contain spaces and
/// parentheses.
fn processor(stat: &str) -> Option<Duration> {
    let (_, after_name) = stat.rsplit_once(") ")?;
    let mut times = after_name.split(' ').skip(11).map(str::parse::<u32>);
    let ticks = times.next()?.ok()?.checked_add(times.next()?.ok()?)?;
    Some(TICK * ticks)
}

fn memory(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usage_of_a_process_is_read_from_the_kernels_files() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 900 0 0 0 150 25 0 0 20 0 12 0 100 1 2 3";
        assert_eq!(processor(stat), Some(Duration::from_millis(1750)));
        assert_eq!(memory("Name:\tx\nVmPeak:\t 9 kB\nVmHWM:\t    2048 kB\n"), Some(2 << 20));
        assert_eq!((processor("7 (x"), memory("Name:\tx\n")), (None, None));
    }
}
