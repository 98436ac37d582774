//! Makes and registers post-quantum keys while the cluster runs, with the commands that operators and owners type.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use eth::Spec;
use futures::future::try_join_all;
use serde_json::Value;
use tokio::process::Command;
use tokio::task::JoinHandle;
use url::Url;

use super::Options;
use super::files::Files;
use super::nodes::{Nodes, isolate};
use crate::Error;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often a command is tried. A suggestion takes a moment to reach the other nodes.
const TRIES: u32 = 40;
/// The keys outlast the run by this many epochs, for the preferences that are signed ahead and for the slots that the report waits for.
const SPARE_EPOCHS: u64 = 3;

/// The operators' and the owner's steps. They stop when this is dropped.
pub(super) struct Preparation(JoinHandle<Result<(), Error>>);

struct Operator {
    program: PathBuf,
    directory: PathBuf,
    monitoring: String,
    chain: Url,
}

impl Preparation {
    pub(super) fn begin(
        options: &Options,
        files: &Files,
        nodes: &Nodes,
        chain: &Url,
        spec: &Spec,
    ) -> Preparation {
        let operator = |node| Operator {
            program: options.node_program.clone(),
            directory: files.node(node),
            monitoring: nodes.monitor(node).authority().to_owned(),
            chain: chain.clone(),
        };

        let epochs = options.slots.div_ceil(spec.slots_per_epoch) + SPARE_EPOCHS;
        Preparation(tokio::spawn(prepare(
            (0..nodes.count()).map(operator).collect(),
            epochs,
            options.validators,
        )))
    }

    /// Returns the outcome once the steps have ended.
    pub(super) async fn outcome(&mut self) -> Option<Result<(), Error>> {
        if !self.0.is_finished() {
            return None;
        }
        Some((&mut self.0).await.expect("the steps do not panic"))
    }
}

impl Drop for Preparation {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn prepare(operators: Vec<Operator>, epochs: u64, validators: u64) -> Result<(), Error> {
    let (dealer, others) = operators.split_first().expect("a cluster has nodes");

    let lifetime = format!("--lifetime-epochs={epochs}");
    let suggested = dealer
        .run(&["suggest", "pq-keys", "--dealer", "--size=test-network", &lifetime, "--yes", "--json"])
        .await?;
    let approve = ["approve", suggested["id"].as_str().unwrap_or_default(), "--yes"];
    try_join_all(others.iter().map(|operator| operator.run(&approve))).await?;

    // Each confirms the dealer's code, as if they had compared theirs.
    let listed = dealer.await_ceremony(|it| it["code"].is_string()).await?;
    let confirm = ["pq-keys", "confirm", listed["code"].as_str().unwrap_or_default()];
    try_join_all(operators.iter().map(|operator| operator.run(&confirm))).await?;

    // One at a time, so that the duties keep their processors.
    for operator in &operators {
        operator.await_ceremony(|it| it["progress"]["stage"] == "complete").await?;
        operator.back_up().await?;
    }
    dealer.await_ceremony(|it| it["is_ready"] == true).await?;

    dealer.register(validators).await
}

impl Operator {
    async fn await_ceremony(&self, is_there: impl Fn(&Value) -> bool) -> Result<Value, Error> {
        loop {
            let ceremony = self.run(&["pq-keys", "--json"]).await?["ceremonies"][0].clone();
            if is_there(&ceremony) {
                return Ok(ceremony);
            }
            tokio::time::sleep(2 * POLL_INTERVAL).await;
        }
    }

    async fn back_up(&self) -> Result<Value, Error> {
        let [backup, passphrase] =
            ["backup", "passphrase"].map(|extension| self.directory.with_extension(extension));
        store::directory::write_file(&passphrase, b"only for a local test network", 0o600)?;

        self.run(&["backup", &backup.to_string_lossy(), "--password-file", &passphrase.to_string_lossy()])
            .await
    }

    async fn register(&self, validators: u64) -> Result<(), Error> {
        let execution = format!("--execution-client-rpc-endpoint={}rehearsal/execution", self.chain);
        let indices = Vec::from_iter((0..validators).map(|index| index.to_string()));
        let mut arguments = vec!["validators", "register", &execution, "--json"];
        arguments.extend(indices.iter().map(String::as_str));

        let unreadable = |why: String| Error::NotReady(format!("cannot send the registrations: {why}"));
        let printed = self.run(&arguments).await?["transactions"].clone();
        let transactions: Vec<_> =
            serde_json::from_value(printed).map_err(|why| unreadable(why.to_string()))?;
        let chain = self.chain.authority().parse().map_err(|_| unreadable(self.chain.to_string()))?;

        for transaction in transactions {
            crate::rehearsal::send(chain, &transaction).await?;
        }
        Ok(())
    }

    /// Returns the command's output if that is JSON.
    async fn run(&self, arguments: &[&str]) -> Result<Value, Error> {
        let mut command = Command::new(&self.program);
        isolate(&mut command);
        command.args(arguments).stdin(Stdio::null());
        command.env("PHALANX_DATA_DIR", &self.directory).env("PHALANX_MONITORING_ADDRESS", &self.monitoring);
        command.env("PHALANX_BEACON_NODE_ENDPOINTS", self.chain.as_str());

        let mut last = String::new();
        for _ in 0..TRIES {
            let output =
                command.output().await.map_err(|why| Error::Spawn { program: self.program.clone(), why })?;
            if output.status.success() {
                return Ok(serde_json::from_slice(&output.stdout).unwrap_or_default());
            }
            last = crate::child_log::last_message(&String::from_utf8_lossy(&output.stderr));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(Error::NotReady(format!("`phalanx {}` has failed: {last}", arguments.join(" "))))
    }
}
