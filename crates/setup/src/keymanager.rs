//! Imports keystores into a validator client through its keymanager API (Ethereum `keymanager-APIs`,
//! `/eth/v1/keystores`).

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use cluster::text::shown;
use custody::{Keystore, Passphrase, Protection};
use eth::PublicKeyBytes;
use https::web;
use serde::{Deserialize, Serialize};
use url::{Host, Url};
use zeroize::Zeroizing;

use crate::Error;

/// Keystores in one request. The client decrypts all of them before it answers.
const BATCH: usize = 4;
/// Longest answer that is read. A client lists all its keys, which may be thousands.
const MAX_BYTES: usize = 32 << 20;

/// A validator client that accepts keystores.
#[derive(Clone)]
pub struct KeyManager {
    /// The address of its keymanager API.
    pub address: Url,
    /// Its bearer token. Web3Signer asks for none.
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
struct Answer<T> {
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

    /// The keys that the client has. One whose list cannot be read has none, which only costs an import of duplicates.
    ///
    /// # Errors
    /// It does not answer, or refuses the token.
    pub async fn keys(&self) -> Result<BTreeSet<PublicKeyBytes>, Error> {
        let answer = web::get_as(self.token(), &self.keystores_url()?, MAX_BYTES).await;
        let list = serde_json::from_slice::<Answer<Listed>>(&answer.map_err(|why| self.error(why))?);
        let listed = list.ok().and_then(|list| list.data).unwrap_or_default();
        Ok(listed.into_iter().filter_map(|key| key.validating_pubkey?.parse().ok()).collect())
    }

    /// Imports the wanted keys from a directory of keystores, and returns how many it has found. The client stores the passwords that it
    /// gets, so each key is sent under a random one, and never under the passphrase.
    ///
    /// # Errors
    /// A file cannot be read, or the client does not answer or refuses a keystore. It keeps the keystores that it
    /// accepted before. A keystore that it already has is no error.
    pub async fn import(
        &self,
        (directory, passphrase): (&Path, Option<&Passphrase>),
        is_wanted: impl Fn(&PublicKeyBytes) -> bool + Send + 'static,
    ) -> Result<usize, Error> {
        let (directory, passphrase) = (directory.to_owned(), passphrase.cloned());
        // A running node has duties meanwhile. At its switch it would wait for a thread of the runtime's pool.
        let (sender, encrypted) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            drop(sender.send(under_random_passwords(&directory, passphrase.as_ref(), is_wanted)))
        });
        let (keystores, passwords) = encrypted.await.expect("encrypting does not panic")?;
        for (keystores, passwords) in keystores.chunks(BATCH).zip(passwords.chunks(BATCH)) {
            let import = Import { keystores, passwords: passwords.iter().map(Passphrase::expose).collect() };
            let answer = web::post_as(self.token(), &self.keystores_url()?, &import, MAX_BYTES).await;
            let answer = answer.map_err(|why| self.error(why))?;
            let answer: Answer<Verdict> = serde_json::from_slice(&answer)
                .map_err(|why| self.error(format!("its answer cannot be read: {why}")))?;
            let verdicts = answer.data.unwrap_or_default();
            let refused =
                verdicts.iter().find(|one| !matches!(&*one.status.to_lowercase(), "imported" | "duplicate"));
            if let Some(Verdict { status, message }) = refused {
                let (status, message) = (shown(status), shown(message));
                return Err(self.error(format!("it answered \"{status}\" for a keystore: {message}")));
            }
            if verdicts.len() != keystores.len() {
                return Err(self.error(format!(
                    "it accepted {} of {} keystores",
                    verdicts.len(),
                    keystores.len()
                )));
            }
        }
        Ok(keystores.len())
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
        let mut place = self.address.clone();
        let path = place.path_segments_mut();
        path.map_err(|()| self.error("it is no HTTP address".to_owned()))?.pop_if_empty().extend([
            "eth",
            "v1",
            "keystores",
        ]);
        Ok(place)
    }

    fn error(&self, why: String) -> Error {
        Error::KeyManager { address: web::shown(&self.address), why }
    }
}

/// The wanted keystores of a directory as JSON, each with its new password.
fn under_random_passwords(
    directory: &Path,
    passphrase: Option<&Passphrase>,
    is_wanted: impl Fn(&PublicKeyBytes) -> bool,
) -> Result<(Vec<String>, Vec<Passphrase>), custody::Error> {
    let (mut keystores, mut passwords) = (Vec::new(), Vec::new());
    for custody::LoadedKeystore { path, secret } in custody::load_wanted(directory, passphrase, is_wanted)? {
        let failed = |fault| custody::Error::Keystore { path: path.clone(), fault: Box::new(fault) };
        let password = Passphrase::random().map_err(failed)?;
        keystores.push(
            Keystore::encrypt(&secret, password.expose(), Protection::Pbkdf2).map_err(failed)?.to_json(),
        );
        passwords.push(password);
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
