//! What `phalanx fleet suggest` and `approve` have done in each cluster.

use std::process::ExitCode;

use reconfiguration::Id;
use serde::Serialize;

use crate::{json, terminal};

#[derive(Default)]
pub(super) struct Outcome {
    /// The IDs of the cluster changes that this operator has approved.
    pub(super) done: Vec<Id>,
    pub(super) has_failed: bool,
    pub(super) clusters: Vec<InCluster>,
}

#[derive(Serialize)]
pub(super) struct InCluster {
    name: String,
    #[serde(flatten)]
    answer: Answer,
}

#[derive(Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub(super) enum Answer {
    Approved { id: String },
    Unchanged { id: String },
    AlreadyDone,
    Invited,
    Failed { error: String, kind: json::FailureKind },
}

impl InCluster {
    pub(super) fn new(name: &str, answer: Answer) -> InCluster {
        InCluster { name: name.to_owned(), answer }
    }
}

impl Outcome {
    pub(super) fn note_approval(&mut self, name: &str, id: Id) {
        self.done.push(id);
        self.clusters.push(InCluster::new(name, Answer::Approved { id: id.hex() }));
    }

    pub(super) fn fail(&mut self, name: &str, error: &anyhow::Error) {
        let (kind, error) = (crate::errors::kind(error), crate::errors::in_full(error));
        eprintln!("error: skipping {}: {error}", terminal::one_line(name));

        self.has_failed = true;
        self.clusters.push(InCluster::new(name, Answer::Failed { error, kind }));
    }

    pub(super) fn finish(mut self) -> ExitCode {
        self.clusters.sort_by(|a, b| a.name.cmp(&b.name));
        json::set_result(serde_json::json!({ "clusters": self.clusters }));

        if self.has_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
    }
}
