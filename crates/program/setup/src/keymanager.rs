//! Imports keystores into a validator client through its keymanager API (Ethereum `keymanager-APIs`,
//! `/eth/v1/keystores`).

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use cluster::text::shown;
use custody::{Encryption, Passphrase, Protection};
use eth::PublicKeyBytes;
use https::web;
use serde::{Deserialize, Serialize};
use url::{Host, Url};
use zeroize::Zeroizing;

use crate::Error;

/// The number of keystores per request. It is small because the validator client decrypts every keystore before it responds.
const BATCH: usize = 4;
/// The size limit of a response. The limit is large because a validator client may list thousands of keys.
const MAX_BYTES: usize = 32 << 20;

/// The URL and credentials of a validator client's keymanager API, through which keystores are imported.
#[derive(Clone)]
pub struct KeyManager {
    pub address: Url,
    /// The bearer token for the API. Web3Signer needs no token.
    pub token: Option<Zeroizing<String>>,
}

impl fmt::Debug for KeyManager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyManager at {}", web::shown(&self.address))
    }
}

#[derive(Serialize)]
struct Import<'a> {
    keystores: &'a [String],
    passwords: Vec<&'a str>,
}

#[derive(Deserialize)]
struct Response<T> {
    data: Option<Vec<T>>,
}

#[derive(Deserialize)]
struct Listed {
    validating_pubkey: Option<String>,
}

#[derive(Deserialize)]
struct Verdict {
    status: String,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    message: String,
}

impl KeyManager {
    /// Whether keystores and their passwords would cross a network unencrypted.
    pub fn is_unencrypted(&self) -> bool {
        self.address.scheme() == "http" && !self.is_local()
    }

    /// Returns the public keys that the validator client has. An unparsable response counts as an empty list, which at worst causes a
    /// duplicate import.
    ///
    /// # Errors
    /// The validator client does not respond, or rejects the token.
    pub async fn keys(&self) -> Result<BTreeSet<PublicKeyBytes>, Error> {
        let response = web::get_as(self.token(), &self.keystores_url()?, MAX_BYTES).await;
        let body = response.map_err(|why| self.error(why))?;
        let list = serde_json::from_slice::<Response<Listed>>(&body);
        let listed = list.ok().and_then(|list| list.data).unwrap_or_default();
        Ok(listed.into_iter().filter_map(|key| key.validating_pubkey?.parse().ok()).collect())
    }

    /// Imports the wanted keys from a directory of keystores, and returns the number of keys.
    ///
    /// Each key is re-encrypted under a random password, because the validator client stores the passwords that it receives. The node's
    /// passphrase is never sent.
    ///
    /// # Errors
    /// A file cannot be read, or the client does not respond or rejects a keystore. Keystores that were imported before the error stay
    /// imported. A duplicate keystore is not an error.
    pub async fn import(
        &self,
        (directory, passphrase): (&Path, Option<&Passphrase>),
        is_wanted: impl Fn(&PublicKeyBytes) -> bool + Send + 'static,
    ) -> Result<usize, Error> {
        let directory = directory.to_owned();
        let passphrase = passphrase.cloned();
        // Encrypt on a separate thread, so that a running node can go on with its duties. The node shuts its runtime down to restart with a
        // new cluster lock, and the shutdown waits for the runtime's blocking pool. So use a plain thread, which cannot delay the restart.
        let (sender, encrypted) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            let result = encrypt_with_random_password(&directory, passphrase.as_ref(), is_wanted);
            let _ = sender.send(result);
        });
        let (keystores, passwords) = encrypted.await.expect("encrypting does not panic")?;
        for (keystores, passwords) in keystores.chunks(BATCH).zip(passwords.chunks(BATCH)) {
            self.import_batch(keystores, passwords).await?;
        }
        Ok(keystores.len())
    }

    /// Sends one import request. Succeeds only if the client reports every keystore as imported or as a duplicate.
    async fn import_batch(&self, keystores: &[String], passwords: &[Passphrase]) -> Result<(), Error> {
        let import = Import { keystores, passwords: passwords.iter().map(Passphrase::expose).collect() };
        let response = web::post_as(self.token(), &self.keystores_url()?, &import, MAX_BYTES).await;
        let response = response.map_err(|why| self.error(why))?;
        let response: Response<Verdict> = serde_json::from_slice(&response)
            .map_err(|why| self.error(format!("invalid response: {why}")))?;
        let verdicts = response.data.unwrap_or_default();
        for verdict in &verdicts {
            if !matches!(verdict.status.to_lowercase().as_str(), "imported" | "duplicate") {
                let status = shown(&verdict.status);
                let message = shown(&verdict.message);
                return Err(self.error(format!("it returned \"{status}\" for a keystore: {message}")));
            }
        }
        if verdicts.len() != keystores.len() {
            return Err(self.error(format!(
                "it accepted only {} of {} keystores",
                verdicts.len(),
                keystores.len()
            )));
        }
        Ok(())
    }

    fn token(&self) -> Option<&str> {
        self.token.as_ref().map(|token| token.as_str())
    }

    fn is_local(&self) -> bool {
        match self.address.host() {
            Some(Host::Ipv4(ip)) => ip.is_loopback(),
            Some(Host::Ipv6(ip)) => ip.is_loopback(),
            Some(Host::Domain(name)) => name == "localhost",
            None => false,
        }
    }

    fn keystores_url(&self) -> Result<Url, Error> {
        let mut url = self.address.clone();
        let mut segments = url.path_segments_mut().map_err(|()| self.error("not an HTTP URL".to_owned()))?;
        segments.pop_if_empty().extend(["eth", "v1", "keystores"]);
        drop(segments);
        Ok(url)
    }

    fn error(&self, why: String) -> Error {
        Error::KeyManager { address: web::shown(&self.address), why }
    }
}

/// Loads the keystores that `is_wanted` selects, and re-encrypts them under one random password. Returns the keystores as JSON, and their
/// passwords.
fn encrypt_with_random_password(
    directory: &Path,
    passphrase: Option<&Passphrase>,
    is_wanted: impl Fn(&PublicKeyBytes) -> bool,
) -> Result<(Vec<String>, Vec<Passphrase>), custody::Error> {
    let mut keystores = Vec::new();
    let mut passwords = Vec::new();
    let wanted = custody::load_wanted(directory, passphrase, is_wanted)?;
    if wanted.is_empty() {
        return Ok((keystores, passwords));
    }
    let failed = |fault| custody::Error::Keystore { path: directory.to_owned(), fault: Box::new(fault) };
    let encryption = Encryption::new(Protection::Pbkdf2, None).map_err(failed)?;
    for loaded in wanted {
        let (keystore, password) = encryption.encrypt(&loaded.secret).map_err(failed)?;
        keystores.push(keystore.to_json());
        passwords.extend(password);
    }
    Ok((keystores, passwords))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_api_may_have_a_path_prefix() {
        for (address, place) in [
            ("http://localhost:5062", "http://localhost:5062/eth/v1/keystores"),
            ("https://example.org/vc/", "https://example.org/vc/eth/v1/keystores"),
            ("https://example.org/vc", "https://example.org/vc/eth/v1/keystores"),
        ] {
            let address = Url::parse(address).expect("an address");
            let manager = KeyManager { address, token: None };
            assert_eq!(manager.keystores_url().expect("a place").as_str(), place);
        }
    }
}
