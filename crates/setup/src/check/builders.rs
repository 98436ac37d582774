//! The builders: whether the operators agree on using them, and whether those that are named answer.

use std::time::{Duration, Instant};

use beacon::Client;
use cluster::builders::{BUILDERS_MAX, Builder};
use cluster::words::eth;
use diagnosis::gloas;
use eth::Spec;
use futures::future::join_all;
use https::web;
use store::clock::Clock;
use url::Url;

use super::running::RunningNode;
use super::{Config, Finding, Verdict};
use crate::gloas::{BuilderKeys, ask_builder};

/// Beacon nodes wait about a second for a bid.
const SLOW: Duration = Duration::from_secs(1);

pub(super) async fn check(
    config: &Config,
    clients: &[Client],
    spec: Option<&Spec>,
    node: Option<&RunningNode>,
) -> Vec<Finding> {
    let list = store::builders::read(&config.files.data);
    let (verdict, text) = match config.builder_api {
        is_on if node.is_some_and(|node| node.knows_builder_setting(!is_on)) => {
            (Verdict::Poor, "the nodes differ in --builder-api, so blocks may be missed: set it alike at all")
        }
        true => (
            Verdict::Good,
            "their blocks are taken; those that the beacon node itself names are not examined",
        ),
        false if !list.builders.is_empty() => {
            (Verdict::Good, "the cluster's builders are asked from Gloas on, and none before")
        }
        false => (Verdict::Good, "not used: the beacon node builds the blocks"),
    };
    let mut findings = vec![Finding::new("builders", verdict, text)];
    let is_unlisted = config.builder_api && !list.is_agreed() && config.own_builders.is_empty();
    // A running node names this in its verdict, together with what it knows of its peers.
    if is_unlisted && node.is_none() && spec.and_then(gloas::begins).is_some() {
        findings.push(Finding::of_gloas(gloas::Grade::Unmet, gloas::builders_unlisted().sentences()));
    }
    let asked = list.with_own(&config.own_builders);
    for own in &config.own_builders {
        if !asked.iter().any(|builder| builder.url == own.url && builder.data == own.data) {
            let text = format!(
                "an entry for {} is not used, because a later one has the same data or the node has {BUILDERS_MAX} builders already",
                own.name()
            );
            findings.push(Finding::new("--builder-urls", Verdict::Poor, text));
        }
    }
    let keys = match spec {
        Some(spec) => {
            let now = spec.slot_at_ns(Clock::new(spec.genesis.genesis_time).now().0);
            BuilderKeys::look_up(clients, &list, spec, now).await
        }
        None => BuilderKeys::Unknown,
    };
    findings.extend(join_all(asked.iter().map(|builder| ask(builder, &keys))).await.into_iter().flatten());
    findings
}

/// A builder that fails gets the verdict `Poor` and never `Wrong`, because the beacon node then builds the block.
async fn ask(builder: &Builder, keys: &BuilderKeys) -> Option<Finding> {
    let address: Url = builder.url.parse().ok()?;
    let began = Instant::now();
    let answer = ask_builder(&address).await;
    let took = began.elapsed();
    let is_silent = answer.is_err();
    let (verdict, mut text) = match answer {
        Ok(()) if took < SLOW => {
            (Verdict::Good, format!("answers in {} ms; {}", took.as_millis(), trust(builder)))
        }
        Ok(()) => (
            Verdict::Poor,
            format!("answers in {} ms, too late for a bid: use a nearer one", took.as_millis()),
        ),
        Err(why) => (
            Verdict::Poor,
            format!("{why}. Correct --builder-urls or the cluster's list, or leave this one out"),
        ),
    };
    if *keys == BuilderKeys::TooEarly && !builder.keys.is_empty() {
        text.push_str("; its keys can be verified only from Gloas on");
    }
    let mut subject = format!("builder {}", web::shown(&address));
    if address.host_str().is_none_or(|host| host.as_bytes() != builder.data) {
        subject.push_str(&format!(" for {}", builder.name()));
    }

    let mut finding = Finding::new(subject, verdict, text);
    if is_silent {
        finding = finding.leaving_gloas_untested();
    }
    Some(finding.with_gap(keys.gap(builder)))
}

fn trust(builder: &Builder) -> String {
    match builder.trusted_gwei {
        0 => "its promises do not count".to_owned(),
        gwei => format!("its promises count up to {} ETH", eth(gwei)),
    }
}
