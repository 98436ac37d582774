//! The questions and answers of the lane `line/1`, as JSON.

use change::Statement;
use eth::Root;
use net::joining::{Host, QuestionLimits};
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

/// The lane, with the version of its messages.
pub(super) const LANE: &str = "line/1";

pub(super) const LIMITS: QuestionLimits = QuestionLimits { question_bytes: 2 << 20, answer_bytes: 2 << 20 };

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Asks for [`News`] about these locks.
    News(Vec<Root>),
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct News {
    /// The reports about the ends of these locks.
    pub(super) reports: Vec<Statement>,
}

/// A node that can be asked: a connected peer, or one that is visited.
#[derive(Clone, Copy)]
pub(super) struct Asked<'a> {
    pub(super) host: &'a Host,
    pub(super) peer: PeerIndex,
}

impl Asked<'_> {
    /// `None` if it gives no answer, as an earlier release does.
    pub(super) async fn ask(self, request: &Request) -> Option<Vec<u8>> {
        Some(self.host.ask(self.peer, &serde_json::to_vec(request).ok()?).await.ok()?.into())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_messages_keep_their_form() {
        let lock = Root([1; 32]);
        assert_eq!(json!(Request::News(vec![lock])), json!({ "news": [lock] }));
        assert_eq!(json!(News::default()), json!({ "reports": [] }));
    }
}
