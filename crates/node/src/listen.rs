//! Opens the listeners of the HTTP servers.

use std::net::SocketAddr;

use net::peers::ListenError;
use tokio::net::TcpListener;

/// Opens a listener. The error names the flag for another address.
pub(crate) async fn listen(
    what: &'static str,
    flag: &'static str,
    address: SocketAddr,
) -> Result<TcpListener, ListenError> {
    TcpListener::bind(address).await.map_err(|cause| ListenError { what, flag, address, cause })
}
