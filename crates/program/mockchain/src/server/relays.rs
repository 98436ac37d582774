//! The status route of a rehearsal's relays, which a node queries directly. The relays' bids come through the beacon node.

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
