//! The builders: whether the operators agree on using them, and whether those that are named answer.

use std::time::{Duration, Instant};

use futures::future::join_all;
use https::web;
use url::Url;

use super::running::RunningNode;
use super::{Config, Finding, Verdict};

/// Beacon nodes wait about a second for a bid.
const SLOW: Duration = Duration::from_secs(1);
/// Longest answer. It should be empty.
const MAX_BYTES: usize = 64 << 10;

pub(super) async fn check(config: &Config, node: Option<&RunningNode>) -> Vec<Finding> {
    let (verdict, text) = match config.builder_api {
        is_on if node.is_some_and(|node| node.knows_builder_setting(!is_on)) => {
            (Verdict::Poor, "the nodes differ in --builder-api, so blocks may be missed: set it alike at all")
        }
        true => (
            Verdict::Good,
            "their blocks are taken; those that the beacon node itself names are not examined",
        ),
        false => (Verdict::Good, "not used: the beacon node builds the blocks"),
    };
    let mut findings = vec![Finding::new("builders", verdict, text)];
    findings.extend(join_all(config.builder_urls.iter().map(ask)).await);
    findings
}

/// A builder that fails gets the verdict `Poor` and never `Wrong`, because the beacon node then builds the block.
async fn ask(builder: &Url) -> Finding {
    let mut url = builder.clone();
    url.set_path(&format!("{}/eth/v1/builder/status", builder.path().trim_end_matches('/')));
    let began = Instant::now();
    let answer = web::get(&url, MAX_BYTES).await;
    let took = began.elapsed();
    let (verdict, text) = match answer {
        Ok(_) if took < SLOW => (Verdict::Good, format!("answers in {} ms", took.as_millis())),
        Ok(_) => (
            Verdict::Poor,
            format!("answers in {} ms, too late for a bid: use a nearer one", took.as_millis()),
        ),
        Err(why) => (Verdict::Poor, format!("{why}. Correct --builder-urls, or leave this one out")),
    };
    Finding::new(format!("builder {}", web::shown(builder)), verdict, text)
}
