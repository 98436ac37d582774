//! The last day's attestations, as `status` and the dashboard show them.

use super::*;

#[test]
fn the_last_day_has_each_epochs_inclusion_and_marks_gaps() {
    let place = tempfile::tempdir().expect("a directory");
    let file = history(&place, "abcd", &Signatures::default());
    let last_day = |epoch: u64| {
        Reader::open(file.path(), GENESIS + epoch * 384).and_then(|it| it.summary()).expect("read").last_day
    };
    assert_eq!(last_day(2), LastDay::default());

    let late = AttestationReward { head: 0, source: -140, ..PERFECT };
    for (epoch, paid) in [(2, [PERFECT; 3]), (4, [PERFECT, late, ABSENT])] {
        file.store(&accounts(epoch, &paid, &Seen::default())).expect("stored");
    }
    assert_eq!(
        serde_json::to_value(last_day(6)).expect("JSON"),
        serde_json::json!({
            "first_epoch": 1, "attestations": [[3, 3, 0], null, [3, 2, 1]], "earned_gwei": 1_880, "possible_gwei": 3_240,
            "missed_blocks": [],
        })
    );
    assert_eq!(last_day(229).first_epoch, 3, "epoch 2 is more than a day old");

    file.take_back(Epoch(4)).expect("taken back");
    assert_eq!(last_day(6).attestations, [Some([3, 3, 0]), None, None]);

    // A node rebuilds the file when it leaves its sandbox for a key ceremony.
    let mut rows = Vec::new();
    crate::export_rows(file.path(), &mut rows).expect("exported");
    crate::import_rows(file.path(), &rows[..], || Ok(())).expect("imported");
    assert_eq!(last_day(6).attestations, [Some([3, 3, 0]), None, None]);

    // A stored history may lack the table.
    rusqlite::Connection::open(file.path())
        .and_then(|it| it.execute("DROP TABLE inclusion", []))
        .expect("dropped");
    assert_eq!(last_day(6), LastDay::default());
}
