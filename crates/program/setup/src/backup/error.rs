//! Why a backup cannot be made or restored. Each message says what to do.

use error_help::{Explain, Explanation};

/// Why a backup cannot be made or restored.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Error {
    /// The node's files would not make a backup that restores.
    Unfit(Explanation),
    /// The file is something else than a backup.
    NoBackup(String),
    /// The passphrase does not open the file. The format cannot tell that from damage in the header.
    WrongPassphrase,
    /// The file has changed since it was written.
    Damaged(String),
    /// A parcel does not give this backup newer key shares.
    ShareBundle(Explanation),
    /// The file is beyond a limit, or of a later release.
    Unsupported(Explanation),
    /// A keystore or a password cannot be read.
    Keystores(#[from] custody::Error),
    /// A file cannot be read or written.
    Store(#[from] store::Error),
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::Unfit(why) => why.within("backup failed"),
            Error::NoBackup(why) => Explanation::new(format!("not a Phalanx backup: {why}"))
                .help("Use the file created by `phalanx backup`"),
            Error::WrongPassphrase => Explanation::new("wrong passphrase")
                .help("If you are sure the passphrase is correct, the start of the file is corrupt: try another copy"),
            Error::Damaged(why) => {
                Explanation::new(format!("the backup is corrupt: {why}")).help("Try another copy")
            }
            Error::ShareBundle(why) => why.within("cannot use the encrypted share bundle (parcel)"),
            Error::Unsupported(why) => why.clone(),
            Error::Keystores(error) => error.explain(),
            Error::Store(error) => error.explain(),
        }
    }
}
