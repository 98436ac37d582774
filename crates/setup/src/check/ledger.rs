//! The slashing ledger. A copy is opened as a starting node would open it: opening writes, and locks a node out.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use cluster::Lock;
use custody::{Owner, SqliteStore};
use eth::Spec;
use store::{Error, ledger_setup, names};
use telemetry::status::Readiness;
use tempfile::TempDir;

use super::running::RunningNode;
use super::{Config, Finding, Verdict};

const SUBJECT: &str = "slashing ledger";
const COPY: &str = "ledger";

/// The first bytes of every SQLite file.
const DATABASE_BEGIN: &[u8] = b"SQLite format 3\0";

/// How often the ledger is copied if a running node writes to it meanwhile.
const ATTEMPTS: usize = 5;

/// Why a node would not start with its ledger, or why that is in doubt, as far as it shows without a beacon node.
pub fn ledger_problem(config: &Config, lock: &Lock) -> Option<Finding> {
    let known =
        store::chain_file::ChainFile::beside(&config.files.ledger_file).known(lock.definition.fork_version);
    let finding = check(config, lock, known.ok().flatten().map(|known| known.spec).as_ref(), None);
    (finding.verdict != Verdict::Good).then_some(finding)
}

pub(super) fn check(
    config: &Config,
    lock: &Lock,
    spec: Option<&Spec>,
    node: Option<&RunningNode>,
) -> Finding {
    let path = &config.files.ledger_file;
    if let Err(error) = ledger_setup::require(path, &config.signing_history_file) {
        return Finding::new(SUBJECT, Verdict::Wrong, error.to_string());
    }
    for state in [Readiness::LedgerClosed, Readiness::SharesExpired] {
        if node.is_some_and(|node| node.is(state)) {
            return Finding::new(SUBJECT, Verdict::Wrong, state.text());
        }
    }
    let (exists, name) = (matches!(ledger_setup::exists(path), Ok(true)), path.display().to_string());
    if exists
        && let Err(error) =
            rustix::fs::access(path, rustix::fs::Access::READ_OK | rustix::fs::Access::WRITE_OK)
    {
        let text =
            format!("{name} cannot be written: {error}. Check its disk, and run this as the node's user");
        return Finding::new(SUBJECT, Verdict::Wrong, text);
    }
    let place = match if exists { copy(path) } else { tempfile::tempdir() } {
        Ok(place) => place,
        Err(_) if exists && is_no_database(path) => {
            let text = format!(
                "{name} is no slashing ledger: it is damaged, or another file is in its place. Restore a backup"
            );
            return Finding::new(SUBJECT, Verdict::Wrong, text);
        }
        Err(error) => {
            let text = format!(
                "cannot examine a copy of {name}: {error}. Try again, or name another place with TMPDIR"
            );
            return Finding::new(SUBJECT, Verdict::Poor, text);
        }
    };
    let (copy, declaration) = (place.path().join(COPY), place.path().join(names::SIGNING_HISTORY));
    let with_real_names = |error: Error| {
        let text = error.to_string().replace(&*copy.to_string_lossy(), &name);
        text.replace(&*declaration.to_string_lossy(), &config.signing_history_file.to_string_lossy())
    };
    let opened = open(&copy, &declaration, config, lock, spec).map_err(with_real_names);
    Finding::of(SUBJECT, opened, |()| match (exists, spec) {
        (false, _) => "the first start creates it from the declared history".to_owned(),
        (true, Some(_)) => format!("{name} is intact, and is of this cluster and network"),
        (true, None) => format!("{name} is intact; whose it is can be told when a beacon node answers"),
    })
}

fn open(
    copy: &Path,
    declaration: &Path,
    config: &Config,
    lock: &Lock,
    spec: Option<&Spec>,
) -> Result<(), Error> {
    let Some(spec) = spec else {
        if copy.exists() {
            SqliteStore::open_unowned(copy)?;
        }
        return Ok(());
    };
    if let Some((_, history)) =
        ledger_setup::declared(&config.files.ledger_file, &config.signing_history_file)?
    {
        ledger_setup::declare(copy, declaration, &history)?;
    }
    let owner = Owner {
        genesis_validators_root: spec.genesis.genesis_validators_root,
        lock_hash: lock.lock_hash,
        validators: lock.validators.iter().map(|validator| validator.group_key).collect(),
    };
    ledger_setup::open_ledger(copy, declaration, &owner).map(drop)
}

/// Whether the file's first bytes show that it is no database. That needs no copy.
fn is_no_database(ledger: &Path) -> bool {
    let mut begin = Vec::new();
    let read = fs::File::open(ledger)
        .and_then(|file| file.take(DATABASE_BEGIN.len() as u64).read_to_end(&mut begin));
    read.is_ok() && begin != DATABASE_BEGIN
}

/// Copies the ledger with its write-ahead log, as they were at one moment.
fn copy(ledger: &Path) -> io::Result<TempDir> {
    let with_log = |path: PathBuf| {
        let mut log = path.clone().into_os_string();
        log.push(names::LEDGER_LOG_SUFFIX);
        [path, log.into()]
    };
    let files = with_log(ledger.canonicalize()?);
    let state =
        || files.each_ref().map(|file| file.metadata().ok().map(|file| (file.len(), file.modified().ok())));
    for _ in 0..ATTEMPTS {
        let (place, before) = (tempfile::tempdir()?, state());
        for (from, to) in
            files.iter().zip(with_log(place.path().join(COPY))).filter(|(from, _)| from.exists())
        {
            fs::copy(from, to)?;
        }
        if state() == before {
            return Ok(place);
        }
    }
    Err(io::Error::other("it changes all the time"))
}
