//! Reads a whole ledger: through the node if the node is running, otherwise from the file.

use std::path::Path;

use custody::SqliteStore;
use custody::ledger_page::{Detail, Page, PageRequest};
use error_help::Explanation;
use eth::Root;
use slashing::{Handover, Interchange, Ledger};

use super::codec::{self, PageReply};
use super::server::socket_path;
use crate::Error;

/// The contents of a ledger, as returned by [`read`]. They cover everything signed before that call. Anything signed during the call may be
/// missing.
#[derive(Clone, Debug)]
pub struct LedgerContents {
    /// The hash of the cluster lock that the ledger was last used with.
    pub lock_hash: Root,
    /// The histories of all validators in the ledger, in ascending order of their keys.
    pub history: Interchange,
    /// The last epoch in which the node's key shares may sign, if a key ceremony is replacing them. After that epoch, the new shares take
    /// over, and this slashing protection database refuses blocks and attestations.
    pub handover: Option<Handover>,
    /// Whether the contents came from a running node, which continues to sign.
    pub is_node_running: bool,
}

/// Reads a ledger of any cluster. If the ledger's node is running, requests the contents from that node. Otherwise reads the file. Reading
/// the file blocks the thread, so only the command line may call this function.
///
/// # Errors
/// The file is missing or damaged. Also fails if another process has the file open but does not serve the contents.
pub async fn read(path: &Path, detail: Detail) -> Result<LedgerContents, Error> {
    let failed = |why: Explanation| Error::LedgerRead { ledger: path.to_owned(), why };
    let socket = socket_path(path);
    let mut histories = Vec::new();
    let mut request = PageRequest { after: None, detail };
    loop {
        let reply = codec::request_page(&socket, request).await;
        let (lock_hash, mut page) = match reply {
            Ok(Some(PageReply::Page { lock_hash, page })) => (lock_hash, page),
            Ok(Some(PageReply::Refused(reason))) => {
                return Err(failed(format!("the node rejected the request: {reason}").into()));
            }
            // No node listens on the socket, so the file is read directly.
            Ok(None) => return read_file(path, detail),
            Err(cause) => {
                return Err(failed(
                    Explanation::new(format!("the node is not responding ({cause})"))
                        .help("Run this command as the user that runs the node, or stop the node"),
                ));
            }
        };
        let last_key = page.histories.last().map(|history| history.pubkey);
        // An empty page marks the end of the ledger.
        if last_key.is_none() {
            let history = Interchange::new(page.genesis_validators_root, histories);
            return Ok(LedgerContents {
                lock_hash,
                history,
                handover: page.handover(),
                is_node_running: true,
            });
        }
        // Each page must end with a higher key than the previous page. Otherwise this loop would never end.
        let is_repeated = request.after.zip(last_key).is_some_and(|(previous, current)| current <= previous);
        if is_repeated {
            return Err(failed(
                Explanation::new("the node sent the same records twice")
                    .help("Stop the node while you run this command"),
            ));
        }
        request.after = last_key;
        histories.append(&mut page.histories);
    }
}

fn read_file(path: &Path, detail: Detail) -> Result<LedgerContents, Error> {
    let store = SqliteStore::open_unowned(path)?;
    let lock_hash = store.lock_hash();
    let ledger = Ledger::open(store).map_err(|cause| Error::LedgerRules { path: path.to_owned(), cause })?;
    let mut histories = Vec::new();
    let mut after = None;
    loop {
        let mut page = Page::of(&ledger, PageRequest { after, detail }).histories;
        let Some(last) = page.last() else { break };
        after = Some(last.pubkey);
        histories.append(&mut page);
    }
    let history = Interchange::new(ledger.genesis_validators_root(), histories);
    Ok(LedgerContents { lock_hash, history, handover: ledger.handover(), is_node_running: false })
}
