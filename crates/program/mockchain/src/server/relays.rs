//! The status route of the mock MEV relays in the local test cluster of `phalanx rehearsal`. A Phalanx node queries this route directly,
//! but gets the relays' bids through the beacon node.

use axum::extract::Path;
use axum::http::StatusCode;

use super::reply::ErrorReply;
use crate::builders::Builder;

pub(super) async fn status(Path(name): Path<String>) -> Result<StatusCode, ErrorReply> {
    match Builder::relay_named(&name) {
        Some(_) => Ok(StatusCode::OK),
        None => Err(ErrorReply::not_found("the rehearsal does not play this relay")),
    }
}
