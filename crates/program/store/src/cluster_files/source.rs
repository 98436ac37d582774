//! Reads cluster files from a path or a URL.

use std::path::{Path, PathBuf};

use cluster::{ClusterFile, Definition};
use error_help::{Explain, Explanation};
use https::web;
use url::Url;

use crate::Error;
use crate::formats::Format;

/// The maximum size of a cluster file on disk. The limit leaves ample room: 65,536 validators and four nodes need under 100 MiB.
pub(super) const MAX_BYTES: usize = 256 << 20;

/// The maximum size of a downloaded cluster file, which is enough for 5,000 validators.
const MAX_FETCHED_BYTES: usize = 16 << 20;

/// The kind of file that is expected, and the advice to give if the file is missing.
#[derive(Clone, Copy)]
struct Wanted {
    what: &'static str,
    help: &'static str,
}

const EITHER: Wanted = Wanted { what: "cluster file", help: "Pass a cluster definition or a cluster lock" };
const DEFINITION: Wanted = Wanted {
    what: "cluster definition",
    help: "One operator creates it with `phalanx create dkg`, and everyone else needs a copy",
};

/// Reads the cluster definition for a key ceremony, but does not verify it. `source` is a file path or an `http(s)` address.
///
/// An address is fetched once, with limits of 10 s and 16 MiB.
///
/// # Errors
/// The source cannot be read or fetched, or is not a cluster definition. A cluster lock is refused too.
pub async fn load_definition(source: &str) -> Result<Definition, Error> {
    definition_of(load(source, DEFINITION).await?, &shown(source))
}

/// Reads a cluster definition from a file.
///
/// # Errors
/// The file cannot be read, or is not a cluster definition. A cluster lock is rejected too.
pub fn read_definition(path: &Path) -> Result<Definition, Error> {
    definition_of(parse(&read(path, DEFINITION)?, path)?, path)
}

/// Reads a cluster definition or a cluster lock, but does not verify it. `source` is a file path or an `http(s)` address. An address is
/// fetched once, with limits of 10 s and 16 MiB.
///
/// # Errors
/// The source cannot be read or fetched, or is neither a definition nor a lock.
pub async fn load_cluster_file(source: &str) -> Result<ClusterFile, Error> {
    load(source, EITHER).await
}

async fn load(source: &str, wanted: Wanted) -> Result<ClusterFile, Error> {
    let json = match parse_url(source) {
        Some(url) => fetch(&url?).await?,
        None => read(Path::new(source), wanted)?,
    };
    parse(&json, &shown(source))
}

fn parse(json: &[u8], path: &Path) -> Result<ClusterFile, Error> {
    ClusterFile::parse(json).map_err(|error| {
        let mistaken = Format::mistaken(json, &[Format::DEFINITION, Format::LOCK]);
        super::invalid("cluster file", path, mistaken.map_or_else(|| error.explain(), Explanation::new))
    })
}

fn definition_of(file: ClusterFile, path: &Path) -> Result<Definition, Error> {
    match file {
        ClusterFile::Definition(definition) => Ok(*definition),
        ClusterFile::Lock(_) => {
            let why = Explanation::new("it is a cluster lock, so its key ceremony is already complete")
                .help("Use it with `phalanx run`");
            Err(super::invalid("cluster definition", path, why))
        }
    }
}

/// Parses `source` as a URL. Returns `None` if it is a path.
fn parse_url(source: &str) -> Option<Result<Url, Error>> {
    let (scheme, _) = source.split_once("://")?;
    // The error shows only the scheme, because the rest of the URL may contain a secret.
    let unusable = |why: String| Error::Fetch { url: format!("{scheme}://…"), why };
    let is_web = ["http", "https"].iter().any(|known| known.eq_ignore_ascii_case(scheme));
    if !is_web {
        return Some(Err(unusable("the URL must start with http:// or https://".to_owned())));
    }
    Some(Url::parse(source).map_err(|why| unusable(why.to_string())))
}

async fn fetch(url: &Url) -> Result<Vec<u8>, Error> {
    web::get(url, MAX_FETCHED_BYTES).await.map_err(|why| Error::Fetch { url: web::shown(url), why })
}

fn read(path: &Path, wanted: Wanted) -> Result<Vec<u8>, Error> {
    super::read(wanted.what, path, wanted.help, MAX_BYTES)
}

/// Returns `source` in a form that messages can show. If it is a URL, any secrets in it are removed.
fn shown(source: &str) -> PathBuf {
    match parse_url(source) {
        Some(Ok(url)) => web::shown(&url).into(),
        _ => source.into(),
    }
}
