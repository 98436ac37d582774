//! Decrypts the node's keystores, and finds out whether they need the operator's keystore passphrase.
//!
//! When a change to the cluster creates new keystores, they are encrypted with that passphrase only if the current ones are. A configured
//! passphrase does not prove that they are, because the operator may have re-encrypted the keystores since the node started.

use bls::ShareIndex;
use cluster::Lock;
use custody::{NodeShares, Passphrase};
use signer::ShareSources;

/// Decrypts this node's key shares, in the lock's order. Also returns the passphrase if any keystore needed it.
pub(crate) fn open_shares(
    mut sources: ShareSources,
    lock: &Lock,
    own: ShareIndex,
) -> Result<(NodeShares, Option<Passphrase>), custody::Error> {
    // Try without the passphrase first, to learn whether the keystores need it.
    let passphrase = sources.passphrase.take();
    // `for_change` returns the local keystores. It fails if only a remote signer has the shares.
    let first_attempt = sources.for_change()?.shares_of_node(lock, own);
    match first_attempt {
        Ok(shares) => return Ok((shares, None)),
        Err(error) if passphrase.is_none() => return Err(error),
        Err(_) => {}
    }
    sources.passphrase = passphrase;
    let shares = sources.for_change()?.shares_of_node(lock, own)?;
    Ok((shares, sources.passphrase))
}

#[cfg(test)]
mod tests {
    use custody::{KeyCeremony, Protection};

    use super::*;

    fn passphrase() -> Passphrase {
        Passphrase::new("the passphrase of the last start".to_owned())
    }

    #[test]
    fn the_passphrase_in_memory_is_used_only_if_the_keystores_on_disk_need_it() {
        let (cluster, own) = (fixtures::cluster(), ShareIndex::new(2).expect("not zero"));
        let shares = &cluster.nodes[1].shares;
        let another = Passphrase::new("one that the node was not started with".to_owned());
        for (on_disk, expected) in
            [(None, Some(false)), (Some(passphrase()), Some(true)), (Some(another), None)]
        {
            let place = tempfile::tempdir().expect("a directory");
            custody::write_directory_unless_stopped(
                place.path(),
                shares,
                Protection::Insecure,
                on_disk.as_ref(),
                &false.into(),
            )
            .expect("written");
            let keystores = Some(place.path().to_owned());
            let sources =
                ShareSources { keystores, passphrase: Some(passphrase()), ..ShareSources::default() };
            let opened = open_shares(sources, &cluster.lock, own).ok();
            assert!(opened.iter().all(|(opened, _)| *opened == shares.clone().into()));
            assert_eq!(opened.map(|(_, passphrase)| passphrase.is_some()), expected);
        }
    }

    #[test]
    fn a_journal_keeps_the_protection_with_which_it_began() {
        let key = &fixtures::cluster().nodes[1].key;
        for began_with in [None, Some(passphrase())] {
            let place = tempfile::tempdir().expect("a directory");
            let path = place.path().join("journal");
            assert!(
                !KeyCeremony::needs_passphrase(&passphrase(), &path, key, eth::Root::ZERO) && !path.exists()
            );
            let (mut journal, _) =
                custody::CeremonyJournal::open(&path, key, began_with.as_ref(), eth::Root::ZERO)
                    .expect("made");
            journal.append(&[vec![1].into()]).expect("written");
            drop(journal);
            assert_eq!(
                KeyCeremony::needs_passphrase(&passphrase(), &path, key, eth::Root::ZERO),
                began_with.is_some()
            );
        }
    }
}
