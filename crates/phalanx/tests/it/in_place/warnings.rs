//! The status of a running node, which the dashboard shows, has every warning of `phalanx approve`.

use eth::{Epoch, SignatureBytes, SignedVoluntaryExit, ValidatorIndex, VoluntaryExit};
use serde_json::Value;
use store::DataDirectory;
use store::exits::ExitStore;

use super::{Cluster, OTHER_ADDRESS};
use crate::process::wait_until;
use crate::program::ADDRESS;

const READER: usize = 1;

impl Cluster {
    /// The lines that the reader's status has about a suggestion.
    fn details(&self, id: &str) -> Vec<String> {
        let status: Value =
            serde_json::from_str(&self.at(READER, &["status", "--json"]).stdout).unwrap_or_default();
        let changes = status["changes"].as_array().into_iter().flatten();
        let details =
            changes.filter(|change| change["hash"] == id).filter_map(|change| change["details"].as_array());
        details.flatten().filter_map(Value::as_str).flat_map(str::lines).map(str::to_owned).collect()
    }

    /// Waits until the status has all warnings of `approve`, one of which must contain `expected`.
    #[track_caller]
    fn assert_same_warnings(&self, id: &str, expected: &str) {
        self.wait_for_suggestion(READER, id);
        let screen = self.at(READER, &["approve", id]).stdout;
        let warnings: Vec<&str> = screen.lines().filter(|line| line.starts_with("warning: ")).collect();
        assert!(warnings.iter().any(|warning| warning.contains(expected)), "{screen}");

        // Only the command adds the operators' nicknames.
        let ending = |warning: &str| warning.rsplit(") ").next().unwrap_or_default().to_owned();
        wait_until(|| {
            let details = self.details(id);
            warnings.iter().all(|warning| details.iter().any(|line| line.ends_with(&ending(warning))))
        });
    }
}

#[test]
#[ignore = "waits for slots"]
fn the_status_has_every_warning_of_approve_and_follows_changes() {
    let cluster = Cluster::new();
    let _nodes: Vec<_> = (0..4).map(|node| cluster.start(node)).collect();

    cluster.agree(&[0, 1, 2], &["fee-recipient", OTHER_ADDRESS]);
    for node in 0..4 {
        wait_until(|| cluster.changes(node).first().is_some_and(|change| change["state"] == "done"));
    }
    let back = cluster.agree(&[3], &["fee-recipient", ADDRESS, "--gas-limit", "45000000"]);
    cluster.assert_same_warnings(&back, "to the previous address");

    let addresses = ["--withdrawal-addresses", OTHER_ADDRESS, "--fee-recipient-addresses", ADDRESS];
    let validators = cluster.agree(&[0], &[&["validators", "1"], &addresses[..]].concat());
    cluster.assert_same_warnings(&validators, "no validator in this cluster uses the withdrawal address");

    // Both warnings arise after the status has first described the suggestion.
    let shares = cluster.agree(&[2], &["new-shares"]);
    cluster.wait_for_suggestion(READER, &shares);
    cluster.assert_same_warnings(&validators, "you can approve only one of the two");
    wait_until(|| !cluster.details(&shares).is_empty());
    let lock = store::cluster_files::load_lock(&cluster.directory(READER).join("cluster-lock.json"))
        .expect("a lock");
    let key = lock.validators[0].group_key;
    let message = VoluntaryExit { epoch: Epoch(500), validator_index: ValidatorIndex(8) };
    let exits = ExitStore::partial(&DataDirectory::at(&cluster.directory(READER)));
    exits.write(&key, SignedVoluntaryExit { message, signature: SignatureBytes([9; 96]) }).expect("written");
    cluster.assert_same_warnings(&shares, "1 pending exit");

    exits.delete(&key, message.epoch);
    wait_until(|| !cluster.details(&shares).concat().contains("pending exit"));
}
