//! A flag of `phalanx up` changes that one setting, and the other flags of the last start stay.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use store::names;

use super::beacon_nodes::{ENDPOINTS, FALLBACKS, SPARES};
use super::file;
use super::value::{CLIENT_CA_FILE, is, switch};
use super::{Origin, Setting, Settings};
use crate::arguments::P2P_PORT;

/// Begins the line that lists which settings came from flags. It is a comment, because earlier releases warn of unknown keys.
pub(super) const FROM_FLAGS: &str = "# From flags:";

/// The first of these has access keys, and the other two count the beacon nodes. So none of them fits other beacon nodes.
const OF_BEACON_NODES: [&str; 3] = [HEADERS, "beacon-node-quorum", "beacon-node-clients"];
const HEADERS: &str = "beacon-node-headers";

const SIGNERS: &str = "web3signer-url";
const OF_SIGNER: [&str; 3] = ["web3signer-ca-file", "web3signer-cert-file", "web3signer-key-file"];

/// Without one of its files, the validator API must not stay at an address that other machines reach.
const OF_VALIDATOR_API: [&str; 4] =
    ["vc-tls-cert-file", "vc-tls-key-file", "vc-tls-client-ca-file", "validator-api-address"];

/// How the settings begin that say what signs, and whose blocks.
const OF_SIGNING: [&str; 4] = ["web3signer-", "validator-keys-", "switch-keymanager-", "builder-api"];

/// Marks the file of a last start that has come from a backup.
pub(super) const RESTORED: &str = "# Restored from a backup.\n";

/// The addresses of the machine on which the node ran.
const OF_MACHINE: [&str; 6] = [
    "p2p-external-ip",
    "p2p-external-hostname",
    "p2p-tcp-address",
    "p2p-udp-address",
    "monitoring-address",
    "validator-api-address",
];

/// The values of the last start, by the names of their flags.
type Saved = BTreeMap<String, String>;

/// Which of the settings in the file of the last start came from flags. Release 0.6.0 did not list them. There, they are all that came
/// from no file and are no defaults. Those that only name the node's own keystores are defaults of `up`.
pub(super) fn flags_in(path: &Path, saved: &Saved, from_files: &str) -> Vec<String> {
    let text = file::read(path).unwrap_or_default();
    if let Some(list) = text.lines().find_map(|line| line.strip_prefix(FROM_FLAGS)) {
        return list.split_whitespace().map(str::to_owned).collect();
    }

    let defaults = [
        ("private-key-file", format!("./{}", names::PRIVATE_KEY)),
        ("p2p-tcp-address", format!("0.0.0.0:{P2P_PORT}")),
    ];
    let mut flags = Vec::new();
    for (name, value) in saved {
        let is_default = defaults.iter().any(|(flag, default)| flag == name && default == value);
        if !is_default && name != "validator-keys-dir" && !from_files.split(',').any(|listed| listed == name)
        {
            flags.push(name.clone());
        }
    }
    flags
}

impl Origin {
    /// Whether it is the configuration file in the node's directory.
    pub(super) fn is_own_file(&self, directory: &Path) -> bool {
        match self {
            Origin::File(path) | Origin::NodeFile(path) => {
                file::is_same(path, &directory.join(names::CONFIGURATION))
            }
            _ => false,
        }
    }
}

impl Settings {
    /// Leaves those settings of the last start that a start with a named beacon node keeps.
    pub(super) fn keep_only_flags(&mut self, path: &Path, saved: &mut Saved) {
        let last = saved.clone();
        saved.retain(|name, _| name != ENDPOINTS && self.last_flags.contains(name) && !self.is_settled(name));

        self.drop_foreign_flags(path, saved);
        self.drop_shortcuts(saved);

        let directory = path.with_file_name("");
        if [ENDPOINTS, FALLBACKS, SPARES].iter().any(|name| self.replaces(name, &last, &directory)) {
            self.drop_flags(saved, &OF_BEACON_NODES, "it was given for other beacon nodes");
        }
        if self.get(HEADERS).is_some() && self.replaces(HEADERS, &last, &directory) {
            self.drop_flags(saved, &[FALLBACKS, SPARES], "those beacon nodes would get the new headers");
        }
        if self.replaces(SIGNERS, &last, &directory) {
            self.drop_flags(saved, &OF_SIGNER, "it was given for another signer");
        }
        self.drop_contradicted(saved);
        self.drop_lost_files(path, saved);
    }

    /// Drops what the operator may not have meant for this node: after an upgrade from 0.6.0, and after a restore.
    fn drop_foreign_flags(&mut self, path: &Path, saved: &mut Saved) {
        let text = file::read(path).unwrap_or_default();
        if text.contains(RESTORED) {
            self.drop_flags(saved, &OF_MACHINE, "it was given for the machine before the restore");
        }
        if !text.contains(FROM_FLAGS) {
            let is_of_signing = |name: &&str| OF_SIGNING.iter().any(|prefix| name.starts_with(prefix));
            let earlier = saved.clone();
            let names: Vec<&str> = earlier.keys().map(String::as_str).filter(is_of_signing).collect();
            self.drop_flags(
                saved,
                &names,
                "an earlier release did not note whether it came from a variable that is gone",
            );
        }
    }

    /// An operator who switches a protection off to get past a failure expects it back without the flag.
    fn drop_shortcuts(&mut self, saved: &mut Saved) {
        let mut shortcuts = Vec::new();
        if saved.get("confine").is_some_and(|value| switch(value.as_ref()) == Some(false)) {
            shortcuts.push("confine");
        }
        if saved.get("doppelganger-epochs").is_some_and(|value| value.parse() == Ok(0_u64)) {
            shortcuts.push("doppelganger-epochs");
        }
        self.drop_flags(saved, &shortcuts, "it switches a protection off");
    }

    /// Whether this start gives the setting another value than the last one did.
    fn replaces(&self, name: &str, last: &Saved, directory: &Path) -> bool {
        if !last.contains_key(name)
            && let Some(note) = self.note_of_own_file(name, directory)
        {
            return !file::read(&directory.join(names::LAST_START)).is_ok_and(|text| text.contains(&note));
        }
        self.is_settled(name) && last.get(name).map_or("", String::as_str) != self.joined(name)
    }

    /// The comments by which the next start tells whether the node's own file names other parties than today. They are no settings,
    /// because a line that the operator deletes from that file must not come back.
    pub(super) fn notes_of_own_file(&self, directory: &Path) -> String {
        let compared = [FALLBACKS, SPARES, HEADERS, SIGNERS];
        compared.iter().filter_map(|name| self.note_of_own_file(name, directory)).collect()
    }

    fn note_of_own_file(&self, name: &str, directory: &Path) -> Option<String> {
        if !self.get(name)?.origin.is_own_file(directory) {
            return None;
        }
        Some(format!("# In {}: {name} = {:?}\n", names::CONFIGURATION, self.joined(name)))
    }

    /// Only a flag of this start overrules a kept one. A line in a file may be older than that.
    fn drop_contradicted(&mut self, saved: &mut Saved) {
        let flag = |name| self.get(name).filter(|setting| setting.origin == Origin::Flag);
        let switched = |name| flag(name).and_then(|setting| switch(&setting.value));

        let mut contradicted = Vec::new();
        if switched("confine") == Some(false) {
            contradicted.push("require-confinement");
        }
        if flag("validator-api-address").is_some() {
            contradicted.push("no-validator-api");
        }
        self.drop_flags(saved, &contradicted, "a flag of this start contradicts it");
    }

    /// An operator who has deleted a file does not want its flag. But the node must never go on with another ledger or other fees.
    fn drop_lost_files(&mut self, path: &Path, saved: &mut Saved) {
        let is_lost = |name: &str, value: &str| {
            let file = path.with_file_name("").join(value);
            match name {
                "slashing-ledger-file" | "overrides-file" => false,
                "log-output-path" => !file.with_file_name("").is_dir(),
                _ => self.flag(name).is_some_and(is::<PathBuf>) && !file.exists(),
            }
        };
        let lost: Vec<String> =
            saved.iter().filter(|(name, value)| is_lost(name, value)).map(|(name, _)| name.clone()).collect();

        for name in &lost {
            let alone = [name.as_str()];
            let groups: [&[&str]; 2] = [&OF_SIGNER, &OF_VALIDATOR_API];
            let group = groups.into_iter().find(|group| group.contains(&name.as_str())).unwrap_or(&alone);
            self.drop_flags(saved, group, &format!("the file of --{name} is gone"));
        }
    }

    fn drop_flags(&mut self, saved: &mut Saved, names: &[&str], why: &str) {
        for name in names {
            if saved.remove(*name).is_some() {
                self.warnings.push(format!("--{name} of the last start is not kept, because {why}. If the node needs it, give it again"));
            }
        }
    }

    /// Whether the setting is a flag of this start, or one that earlier starts have handed on.
    pub(super) fn is_from_flag(&self, setting: &Setting) -> bool {
        match setting.origin {
            Origin::Flag => true,
            Origin::LastStart(_) => self.last_flags.contains(&setting.name),
            _ => false,
        }
    }

    /// Says which flags of the last start this one keeps, and how to drop them.
    pub(super) fn kept_flags(&self, path: &Path) -> Option<String> {
        let is_kept = |setting: &&Setting| {
            setting.origin != Origin::Flag && setting.name != ENDPOINTS && self.is_from_flag(setting)
        };
        let kept: Vec<String> =
            self.taken.iter().filter(is_kept).map(|setting| format!("--{}", setting.name)).collect();
        if kept.is_empty() {
            return None;
        }

        let mut remedy = format!("delete its line in {}", path.display());
        if let Some(example) = kept.iter().rfind(|flag| !flag.ends_with(CLIENT_CA_FILE)) {
            remedy = format!("give it once without a value, such as {example}=, or {remedy}");
        }
        Some(format!("the node keeps {} from its last start. To drop a flag, {remedy}", kept.join(", ")))
    }
}
