//! Assigns each key share in a devnet to a signer: a validator client, the node itself, or a remote signer.

use std::path::{Path, PathBuf};

use bls::SecretKey;

use crate::Error;

/// Selects who holds a devnet's key shares and signs with them: validator clients, the nodes themselves, or remote signers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SignedBy {
    /// A validator client holds each node's key shares and signs with them. Every node has its own client.
    #[default]
    Client,
    Own,
    RemoteSigner,
    /// Each node splits its validators between a validator client, its own keystores and a remote signer.
    Mixed,
}

/// What signs with a validator's key share on a given node: a validator client, the node itself, or a remote signer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Signer {
    Client,
    Own,
    Remote,
}

impl SignedBy {
    /// Returns the kind of signer that holds this validator's key share at this node: a validator client, the node itself, or a remote
    /// signer. With `Mixed`, the kind rotates from node to node, so that every validator is tested with all three.
    fn signer(self, node: usize, validator: usize) -> Signer {
        match self {
            SignedBy::Client => Signer::Client,
            SignedBy::Own => Signer::Own,
            SignedBy::RemoteSigner => Signer::Remote,
            SignedBy::Mixed => [Signer::Client, Signer::Own, Signer::Remote][(node + validator) % 3],
        }
    }

    /// Divides a node's key shares among its validator client, the node itself and its remote signer.
    pub(super) fn divide(self, node: usize, shares: Vec<SecretKey>) -> [Vec<SecretKey>; 3] {
        let mut divided = [const { Vec::new() }; 3];
        for (validator, share) in shares.into_iter().enumerate() {
            divided[self.signer(node, validator) as usize].push(share);
        }
        divided
    }

    /// Returns the directory of keystores that the node signs with itself, if any. With `SignedBy::Mixed`, the node signs for only some
    /// validators itself. Those validators' keystores are then copied into a separate directory, which is returned.
    pub(super) fn keystores(self, node: usize, directory: &Path) -> Result<Option<PathBuf>, Error> {
        let all = directory.join(store::names::KEYSTORES);
        match self {
            SignedBy::Client | SignedBy::RemoteSigner => return Ok(None),
            SignedBy::Own => return Ok(Some(all)),
            SignedBy::Mixed => {}
        }
        let own = directory.join("own_keys");
        copy_part(&all, &own, |validator| self.signer(node, validator) == Signer::Own)
            .map_err(|why| Error::File { path: own.clone(), why })?;
        Ok(Some(own))
    }
}

/// Copies the keystores that `is_wanted` selects, with their password files. `is_wanted` receives the number at the end of each file's
/// name, such as 3 for `keystore-3.json`.
fn copy_part(from: &Path, to: &Path, is_wanted: impl Fn(usize) -> bool) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let path = entry?.path();
        let number = path.file_stem().and_then(|stem| stem.to_str()).and_then(|stem| stem.rsplit('-').next());
        let validator = number.and_then(|number| number.parse().ok());
        if let (Some(name), true) = (path.file_name(), validator.is_some_and(&is_wanted)) {
            std::fs::copy(&path, to.join(name))?;
        }
    }
    Ok(())
}
