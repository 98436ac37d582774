//! What a start needs on disk before the keeper opens anything.

use cluster::{GroupKey, ShareKey};
use store::{ledger_setup, names};

use super::keystores::Keystores;
use crate::{Config, Error};

/// Checks that the node has a slashing protection database, or a signing history from which to create one. Then reads the keystores, or
/// returns `None` if no keystore directory is configured.
///
/// Charon keeps no signing history. So on the first start after a migration from Charon (`begins_after_charon`), this function writes an
/// empty history and a marker of the migration. If `is_trial` is set, that start is only a dry run, and skips both the write and the check.
pub(crate) fn read_files(
    config: &Config,
    shares: &[(GroupKey, ShareKey)],
    is_trial: bool,
) -> Result<Option<Keystores>, Error> {
    if !begins_after_charon(config)? {
        ledger_setup::require(&config.data)?;
    } else if !is_trial {
        // A trial run must not write the marker, and `require` would fail without it. So a trial run skips both calls.
        ledger_setup::declare_after_charon(&config.data)?;
        ledger_setup::require(&config.data)?;
    }
    let passphrase = config.validator_keys_passphrase.as_ref();
    let read = |directory| Keystores::read(directory, passphrase, shares, config.data.path(names::KEY_CACHE));
    config.validator_keys_dir.as_deref().map(read).transpose()
}

/// Whether this is Phalanx's first start in the directory of a Charon node. That is the case if `config.is_after_charon` says that Charon
/// ran there, and the directory has no trace of an earlier Phalanx run.
pub(crate) fn begins_after_charon(config: &Config) -> Result<bool, Error> {
    Ok(config.is_after_charon && ledger_setup::trace_of_phalanx(&config.data)?.is_none())
}
