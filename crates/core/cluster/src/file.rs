//! Parses a file that may be either a cluster definition or a cluster lock. Operators handle both, and often do not know which one they
//! have.

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::text::from_json;
use crate::{Definition, Error, Lock};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterFile {
    /// A cluster definition, made before the key ceremony.
    Definition(Box<Definition>),
    Lock(Box<Lock>),
}

/// The one JSON field that is parsed to tell the two kinds of file apart. A cluster lock file embeds its definition as
/// `cluster_definition`, whereas a cluster definition file has no such field.
#[derive(Deserialize)]
struct Mark {
    cluster_definition: Option<IgnoredAny>,
}

impl ClusterFile {
    /// Reads a definition or a lock of any version.
    ///
    /// # Errors
    /// The file is neither, is damaged or inconsistent, or has an unknown version.
    pub fn parse(json: &[u8]) -> Result<ClusterFile, Error> {
        let mark: Mark = from_json(json).map_err(|problem| Error::unread("cluster file", problem))?;
        match mark.cluster_definition {
            Some(_) => Lock::parse(json).map(|lock| ClusterFile::Lock(Box::new(lock))),
            None => Definition::parse(json).map(|it| ClusterFile::Definition(Box::new(it))),
        }
    }

    /// Returns the cluster definition: the operators and settings chosen before key generation. A cluster lock file, which key generation
    /// produces, embeds its definition.
    pub fn definition(&self) -> &Definition {
        match self {
            ClusterFile::Definition(definition) => definition,
            ClusterFile::Lock(lock) => &lock.definition,
        }
    }

    pub fn to_json(&self) -> Vec<u8> {
        match self {
            ClusterFile::Definition(definition) => definition.to_json(),
            ClusterFile::Lock(lock) => lock.to_json(),
        }
    }
}
