//! Errors in the format of the Beacon API.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};

use crate::api::{ErrorBody, IndexedFailure, MediaType};
use crate::error::{EndpointFailure, Error, Problem};

/// Why a request of the validator client failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    /// The HTTP status: 4xx if the request is wrong, 5xx if the node or a beacon node failed.
    pub status: u16,
    /// A one-word reason for logs and metrics, such as `not_decided`.
    pub reason: &'static str,
    /// What went wrong and what to do about it, for the operator who reads the validator client's log.
    pub message: String,
}

impl ApiError {
    /// Creates an error with this HTTP status. `reason` is a one-word label for logs and metrics, and `message` is the explanation that the
    /// validator client receives.
    pub fn new(status: u16, reason: &'static str, message: impl Into<String>) -> ApiError {
        ApiError { status, reason, message: message.into() }
    }

    /// Creates a 400 error, for a request that does not conform to the Beacon API.
    pub fn bad_request(message: impl Into<String>) -> ApiError {
        ApiError::new(400, "bad_request", message)
    }

    /// Creates a 404 error, for a resource that does not exist.
    pub fn not_found(message: impl Into<String>) -> ApiError {
        ApiError::new(404, "not_found", message)
    }

    /// Creates a 504 error, for a duty whose deadline passed before the response was ready.
    pub fn deadline(message: impl Into<String>) -> ApiError {
        ApiError::new(504, "deadline", message)
    }

    /// Builds the error response, including the errors of individual items in a submitted list.
    pub(crate) fn with_failures(self, failures: Vec<IndexedFailure>) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        tracing::debug!(
            status = self.status,
            reason = self.reason,
            "Validator API request rejected: {}",
            self.message
        );
        let body = ErrorBody { code: status.as_u16(), message: self.message, failures };
        let body = serde_json::to_vec(&body).expect("numbers and text are representable in JSON");
        (status, [(header::CONTENT_TYPE, MediaType::Json.as_str())], body).into_response()
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        self.with_failures(Vec::new())
    }
}

/// Passes a beacon node's rejection to the validator client unchanged. If no beacon node is reachable, the status is 502, or 504 if all
/// timed out.
impl From<Error> for ApiError {
    fn from(error: Error) -> ApiError {
        let message = error.to_string();
        let failures = match error {
            Error::Failed { failures, .. } => failures,
            Error::BadPath { .. } => return ApiError::bad_request(message),
            _ => return ApiError::new(502, "beacon_node", message),
        };
        if let Some(rejection) = failures.iter().find_map(rejection_of_request) {
            return rejection;
        }
        let silent = failures.iter().all(|failure| matches!(failure.problem, Problem::TimedOut(_)));
        ApiError::new(if silent { 504 } else { 502 }, "beacon_node", message)
    }
}

fn rejection_of_request(failure: &EndpointFailure) -> Option<ApiError> {
    match &failure.problem {
        // These concern the connection between this node and the beacon node, not the request.
        Problem::Status { code: 401 | 403 | 429, .. } => None,
        Problem::Status { code: code @ 400..=499, message, .. } => {
            let message = if message.is_empty() { "rejected without a reason" } else { message };
            Some(ApiError::new(*code, "beacon_node_refused", format!("{}: {message}", failure.endpoint)))
        }
        _ => None,
    }
}
