//! The victim's threads by their work.

use std::path::PathBuf;

use devnet::Error;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Threads {
    /// The main thread of the process with the engine, whose id is that of the process.
    pub(crate) process: u32,
    /// Whether that is another process than the keeper's.
    pub(crate) is_confined: bool,
    pub(crate) ledger: u32,
}

impl Threads {
    /// Finds them.
    ///
    /// # Errors
    /// The process is gone, or its threads have other names.
    pub(crate) fn of(keeper: u32) -> Result<Threads, Error> {
        // A node that is not confined runs in its keeper's process.
        let process = store::usage::with_children(keeper).pop().unwrap_or(keeper);
        Ok(Threads { process, is_confined: process != keeper, ledger: Threads::find(keeper, "ledger")? })
    }

    fn find(process: u32, wanted: &str) -> Result<u32, Error> {
        let tasks = PathBuf::from(format!("/proc/{process}/task"));
        let entries = std::fs::read_dir(&tasks).map_err(|why| Error::File { path: tasks.clone(), why })?;
        let named = |entry: std::fs::DirEntry| {
            let name = std::fs::read_to_string(entry.path().join("comm")).ok()?;
            Some((entry.file_name().to_str()?.parse::<u32>().ok()?, name.trim().to_owned()))
        };
        let mut threads: Vec<(u32, String)> = entries.flatten().filter_map(named).collect();
        threads.sort();
        let found = threads.iter().find(|(id, name)| *id != process && name.starts_with(wanted));
        found
            .map(|(id, _)| *id)
            .ok_or_else(|| Error::Tracing(format!("the victim has no thread {wanted}*, only {threads:?}")))
    }
}
