//! Decides whether a node runs in the sandbox ("confined"), which keeps its networking code away from the key shares. A node starts
//! unsandboxed in only three cases:
//!
//! - A setting prevents sandboxing.
//! - The operator has approved a key ceremony, or has restored a backup. The networking code may then have to handle key shares.
//! - The system does not support the sandbox, and this node has never run sandboxed. A node that has run sandboxed before refuses to start
//!   instead.
//!
//! An attacker who controls a sandboxed node cannot bring about any of these.

use std::path::Path;
use std::{fmt, io};

use store::clock::unix_now;
use store::{DataDirectory, changes, names};

use crate::{Config, Error};

/// What the marker file [`names::RAN_CONFINED`] contains if the node last ran in the sandbox as root. `phalanx check` reads the file to
/// warn about running as root.
const AS_ROOT: &[u8] = b"root\n";

/// What the marker file [`names::RAN_CONFINED`] contains if the node last ran in the sandbox as a user other than root. `phalanx check`
/// reads the file to warn about running as root.
const AS_USER: &[u8] = b"user\n";

/// The reason why a node runs without the sandbox ("unconfined"). Its key shares are then in the same process as its networking code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnconfinedReason {
    /// The operator has turned the sandbox off with `--confine=false`.
    Setting,
    /// This system does not support the sandbox. The string says why.
    System(String),
    /// The node runs without the sandbox because `--switch-keymanager-address` is set.
    ///
    /// The sandbox exists to keep the key shares away from the network code, and with this setting it could not do that. The node sends its
    /// keystores to the keymanager API at that address. While the API is down, compromised code in the sandbox could listen on the API's
    /// port and receive the keystores.
    KeyManager,
    /// The node runs without the sandbox because the cluster lock file or the identity key file is a pipe. A pipe can be read only once,
    /// but with the sandbox two processes would each have to read it.
    Pipe,
    /// The node runs without the sandbox because it has to take part in a key ceremony, which needs access to the key shares. This lasts
    /// from when the operator approves the cluster change until the node runs with the new cluster lock.
    Ceremony,
    /// The node was restored from a backup, and may still have to fetch newer key shares from its peers. Fetching key shares is not
    /// possible in the sandbox, which must never see them.
    Recovery,
}

impl UnconfinedReason {
    /// Returns the reason why a node with this configuration would start without the sandbox that isolates its networking code from the key
    /// shares. Returns `None` if it would use the sandbox.
    ///
    /// # Errors
    /// The sandbox is required but unavailable. Also fails if the system lacks the resources to test whether the sandbox works.
    pub fn of(config: &Config) -> Result<Option<UnconfinedReason>, Error> {
        UnconfinedReason::decide(config, sandbox::blocker)
    }

    /// Decides whether the node's network code runs in the sandbox. Returns `None` if it does. Otherwise returns the reason: a setting, a
    /// key ceremony or recovery, or a system without sandbox support.
    ///
    /// Fails if the sandbox is required but cannot be used. `blocker` probes the system, and returns an explanation if the sandbox is not
    /// supported.
    fn decide(
        config: &Config,
        blocker: impl FnOnce() -> io::Result<Option<String>>,
    ) -> Result<Option<UnconfinedReason>, Error> {
        if let Some(reason) = UnconfinedReason::by_settings(config) {
            if config.requires_confinement {
                return Err(conflicting_settings_error(&reason));
            }
            return Ok(Some(reason));
        }
        // A confined node has no access to the key shares. A ceremony or a recovery needs them, so the node runs unconfined for that time.
        let temporary_reason = UnconfinedReason::temporary_reason_in(&config.data);
        let system_blocker = blocker().map_err(Error::Confinement)?;
        // If the system supports confinement, only the temporary reason can keep the node unconfined.
        let Some(why) = system_blocker else { return Ok(temporary_reason) };
        // The system cannot confine the node. An intruder might have caused that on purpose. So once a node has run confined, it must never
        // fall back to running unconfined.
        let must_be_confined = config.requires_confinement || has_run_confined(&config.data);
        if !must_be_confined {
            return Ok(Some(UnconfinedReason::System(why)));
        }
        // Even a node that must be confined runs unconfined during a ceremony or a recovery, so in that case the blocker is not an error.
        if temporary_reason.is_some() {
            return Ok(temporary_reason);
        }
        Err(Error::MustBeConfined { why, is_required: config.requires_confinement })
    }

    /// Returns the reason if a setting rules out the sandbox that isolates the node's networking code from the key shares, or `None` if
    /// none does.
    fn by_settings(config: &Config) -> Option<UnconfinedReason> {
        if !config.confines {
            return Some(UnconfinedReason::Setting);
        }
        // With `switch_keymanager`, new keystores are sent over the network. An intruder in the node could listen on the keymanager's port,
        // even if the node is confined. So confinement would not protect the keystores.
        if config.switch_keymanager.is_some() {
            return Some(UnconfinedReason::KeyManager);
        }
        // With confinement, two processes read these files: the keeper, which holds the key shares, and the confined node. But a special
        // file may be a pipe, which can be read only once.
        if is_special_file(config.data.lock()) || is_special_file(&config.private_key_file) {
            return Some(UnconfinedReason::Pipe);
        }
        None
    }

    /// Returns a temporary reason, if any, for the node to run without the sandbox that isolates it from the key shares. Either the node
    /// was restored from a backup and may have to fetch newer key shares, or it has to take part in a key ceremony. Both need access to the
    /// shares.
    ///
    /// A key ceremony counts from the time it is approved until the node switches to the new cluster lock.
    pub(crate) fn temporary_reason_in(data: &DataDirectory) -> Option<UnconfinedReason> {
        if data.path(names::RECOVERY_SECRET).exists() {
            return Some(UnconfinedReason::Recovery);
        }
        if changes::has_approved_ceremony(data, unix_now()) || data.path(names::NEXT).exists() {
            return Some(UnconfinedReason::Ceremony);
        }
        None
    }

    /// Whether this reason to run without the sandbox is temporary. The node returns to the sandbox once its key ceremony or key share
    /// recovery has ended.
    pub fn is_temporary(&self) -> bool {
        matches!(self, UnconfinedReason::Ceremony | UnconfinedReason::Recovery)
    }
}

/// Returns the error for a setting that rules out the sandbox, although `--require-confinement` makes the sandbox mandatory.
fn conflicting_settings_error(reason: &UnconfinedReason) -> Error {
    Error::Setting {
        flag: "--require-confinement",
        why: format!("it conflicts with another setting: {reason}").into(),
    }
}

impl fmt::Display for UnconfinedReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the network code runs in the same process as the key shares")?;
        match self {
            UnconfinedReason::Setting => f.write_str(" because of --confine=false"),
            UnconfinedReason::System(why) => write!(f, " because {why}"),
            // `--switch-keymanager-address` is needed only during a cluster change, to send the new keystores to the key manager.
            UnconfinedReason::KeyManager => f.write_str(
                " because of --switch-keymanager-address. Remove that setting until the next cluster change",
            ),
            UnconfinedReason::Pipe => {
                f.write_str(" because --lock-file or --private-key-file is not a regular file")
            }
            UnconfinedReason::Ceremony => f.write_str(" until the approved cluster change is complete"),
            UnconfinedReason::Recovery => {
                f.write_str(" until the restored node has caught up with its cluster")
            }
        }
    }
}

/// Whether `path` is a non-regular file such as a pipe, or a per-process path such as `/dev/stdin`. The sandboxed node and its parent
/// process might read different data from such a path.
fn is_special_file(path: &Path) -> bool {
    let differs_by_process = ["/proc", "/dev/fd", "/dev/stdin"].iter().any(|place| path.starts_with(place));
    differs_by_process || path.metadata().is_ok_and(|file| !file.is_file())
}

/// Whether the node has ever run in the sandbox with this data directory, and so may have written files there from inside the sandbox.
/// Checks for the `ran-confined` marker file, and returns true if that check fails.
pub(crate) fn has_run_confined(data: &DataDirectory) -> bool {
    data.path(names::RAN_CONFINED).try_exists().unwrap_or(true)
}

/// Returns true if the node ran as root on its latest sandboxed start, so that `phalanx check` can warn about it. Each such start records
/// this in a file in the data directory. If that file cannot be read, returns whether the calling process runs as root.
pub fn is_confined_as_root(data: &DataDirectory) -> bool {
    match std::fs::read(data.path(names::RAN_CONFINED)) {
        Ok(content) => content == AS_ROOT,
        Err(_) => crate::process::is_root(),
    }
}

/// Writes a marker file to record that the node runs in the sandbox, and whether it runs as root. With this marker, a later start fails if
/// the system's sandbox is unavailable, instead of falling back to running without it.
pub(crate) fn note_confinement(data: &DataDirectory) -> Result<(), store::Error> {
    let path = data.path(names::RAN_CONFINED);
    let content = if crate::process::is_root() { AS_ROOT } else { AS_USER };
    if std::fs::read(&path).is_ok_and(|stored| stored == content) {
        return Ok(());
    }
    store::directory::replace_file(&path, content, 0o644)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How a start ends on a system that cannot confine.
    fn without_the_means(config: &Config) -> Result<Option<UnconfinedReason>, String> {
        UnconfinedReason::decide(config, || Ok(Some("it cannot".to_owned())))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_node_that_has_run_confined_opens_only_by_a_setting_or_a_consent() {
        let (place, cluster) = (tempfile::tempdir().expect("a directory"), fixtures::cluster());
        let config = crate::testing::config(place.path(), &cluster, &cluster.lock.to_json());
        assert_eq!(without_the_means(&config), Ok(Some(UnconfinedReason::System("it cannot".to_owned()))));
        let required = Config { requires_confinement: true, ..config.clone() };
        assert!(without_the_means(&required).is_err_and(|why| why.contains("--require-confinement")));
        let conflict = without_the_means(&Config { confines: false, ..required }).expect_err("they conflict");
        assert!(conflict.contains("conflicts with") && conflict.contains("--confine=false"), "{conflict}");

        note_confinement(&config.data).expect("written");
        let rejection = without_the_means(&config).expect_err("it has run confined");
        assert!(
            ["it cannot", "--confine=false", "approv"].iter().all(|part| rejection.contains(part)),
            "{rejection}"
        );
        assert_eq!(
            without_the_means(&Config { confines: false, ..config.clone() }),
            Ok(Some(UnconfinedReason::Setting))
        );
        std::fs::create_dir(config.data.path(names::NEXT)).expect("made");
        assert_eq!(without_the_means(&config), Ok(Some(UnconfinedReason::Ceremony)));
    }
}
