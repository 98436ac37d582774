//! Why a backup cannot be made or restored. Each message says what to do.

use remedy::{Explain, Explanation};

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
    Parcel(Explanation),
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
            Error::Unfit(why) => why.within("no backup was made"),
            Error::NoBackup(why) => Explanation::new(format!("this is no backup of Phalanx: {why}"))
                .help("Name the file that `phalanx backup` has written"),
            Error::WrongPassphrase => Explanation::new("the passphrase is wrong")
                .help("If you are sure of it, the beginning of the file is damaged: try another copy"),
            Error::Damaged(why) => {
                Explanation::new(format!("the backup is damaged: {why}")).help("Try another copy")
            }
            Error::Parcel(why) => why.within("the parcel cannot be used"),
            Error::Unsupported(why) => why.clone(),
            Error::Keystores(error) => error.explain(),
            Error::Store(error) => error.explain(),
        }
    }
}
