//! Which validators are registered with builders.

use super::*;

#[tokio::test]
async fn only_pending_and_active_validators_are_registered() {
    for (status, is_registered) in [
        (None, false),
        (Some("pending_queued"), true),
        (Some("active_exiting"), true),
        (Some("exited_unslashed"), false),
        (Some("withdrawal_done"), false),
    ] {
        let (report, reported) = watch::channel(false);
        let record = |status| json!({ "index": "0", "balance": "1", "status": status, "validator": { "pubkey": KEYS[0] } });
        let chain = chain_responding(move |path| {
            report.send_modify(|reported| *reported |= path.ends_with("/register_validator"));
            (200, json!({ "data": Vec::from_iter(status.map(record)) }))
        });
        let mut registration = fixtures::registration(0, 1, 0, genesis().genesis_fork_version);
        registration.message.pubkey = KEYS[0].0;
        let chain =
            changed(chain.await, |config| config.registrations = Registrations::trusted(vec![registration]));
        chain.register(Epoch(0)).await;
        assert_eq!(*reported.borrow(), is_registered, "{status:?}");
    }
}
