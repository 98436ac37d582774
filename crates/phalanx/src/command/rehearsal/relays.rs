//! The MEV relays that a rehearsal simulates.
//!
//! When the user suggests a builder at the rehearsal's command prompt, the builder's URL is replaced with a URL on the rehearsal's mock
//! chain. So no node or command in the rehearsal can use the builder list to reach a real relay, or a real node's MEV-Boost on this
//! machine.

use std::net::SocketAddr;

use mockchain::builders::Builder;

use crate::arguments::values::NamedBuilder;

/// Takes `word`, a command-line argument that specifies a block builder, and rewrites its URL to point at the local test cluster's
/// simulated chain at `chain`. A builder that is not simulated is redirected too, to a path where no builder responds.
pub(super) fn redirect(word: &str, chain: SocketAddr) -> anyhow::Result<String> {
    // The manual quotes some addresses for the shell.
    let unquoted = word.trim_matches(['\'', '"']);
    let NamedBuilder(mut builder) = NamedBuilder::parse(unquoted).map_err(anyhow::Error::msg)?;
    let name = Builder::relay_named(&builder.name()).map_or("not-played", Builder::name);
    builder.url = format!("http://{chain}/relays/{name}");
    Ok(NamedBuilder(builder).to_argument())
}

/// Returns the text that introduces the simulated MEV relays: the URL and key of each, and whether it really pays what it bids.
pub(super) fn description() -> String {
    let mut lines = Vec::new();
    for (relay, habit) in [
        (Builder::StakedRelay, "pays from its stake and does not need to be trusted"),
        (Builder::HonestRelay, "pays inside the payload and honours its bids"),
        (Builder::CheatingRelay, "pays inside the payload, but only a tenth of what it bids"),
    ] {
        lines.push(format!("{} {habit}:", relay.name()));
        lines.push(format!("  https://{},key={}", relay.name(), relay.key()));
    }
    lines.push("Add them with `phalanx suggest builders`. The rehearsal replaces each builder's URL with a local one.".to_owned());
    lines.push("Anyone can sign with these keys, so never use them in a real cluster.".to_owned());
    lines.join("\n")
}
