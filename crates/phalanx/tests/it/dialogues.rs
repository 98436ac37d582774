//! The dialogues and error lines of the manual are those of the program.
//!
//! A `console` block of a page begins with a command. Its other lines have to be among those that the command shows, in their order.
//! Numbers and hashes may differ, and `…` stands for any text. With `PHALANX_WRITE_SCREENS=1`, a block that does not
//! fit is written anew, and can then be shortened.

use std::fs;
use std::net::TcpListener;

use diagnosis::banner::Banner;
use diagnosis::facts::{Blocker, Facts, Wait};
use diagnosis::risk::Risk;
use diagnosis::validator_status::Stage;
use diagnosis::{NodeStatus, Readiness, diagnose, samples};
use duty::beacon_nodes::Condition;

use crate::beacon_node::{self, HOODI};
use crate::documents::{book, document};
use crate::program::{finish, json, node_directory, phalanx, run, run_in};

/// The words of a line, with one mark for all that differ from run to run.
fn shape(line: &str) -> String {
    let is_id = |word: &str| word.bytes().take_while(u8::is_ascii_hexdigit).count() >= 8;
    let varies = |word: &str| is_id(word) || word.contains(|letter: char| letter.is_ascii_digit());
    let mut words: Vec<&str> =
        line.split_whitespace().map(|word| if varies(word) { "#" } else { word }).collect();
    words.dedup_by(|one, other| (*one, *other) == ("#", "#"));
    words.join(" ")
}

fn fits(quoted: &str, line: &str) -> bool {
    let line = shape(line);
    let mut rest = line.as_str();
    quoted.split('…').map(shape).all(|part| rest.split_once(&part).map(|(_, after)| rest = after).is_some())
}

#[track_caller]
pub(crate) fn assert_dialogue(name: &str, command: &str, shown: &str) {
    let (page, begin) = (document(name), format!("```console\n$ {command}\n"));
    let (before, rest) =
        page.split_once(&begin).unwrap_or_else(|| panic!("{name} does not show `{command}`"));
    let (block, after) = rest.split_once("```").expect("the block ends");
    let mut lines = shown.lines();
    let mut quoted = block.lines().filter(|line| !["", "…"].contains(&line.trim()));
    let stray =
        quoted.find(|quoted| !lines.any(|line| fits(quoted, line))).or(block.is_empty().then_some("nothing"));
    match stray {
        Some(_) if std::env::var_os("PHALANX_WRITE_SCREENS").is_some() => {
            let page = format!("{before}{begin}{}\n```{after}", shown.trim_end());
            fs::write(book().join("operate").join(name), page).expect("the page can be written");
        }
        Some(stray) => panic!("{name} has {stray:?}, but `{command}` shows:\n{shown}"),
        None => {}
    }
}

#[test]
fn a_quoted_line_fits_with_other_numbers_and_not_with_other_words() {
    assert!(fits("3 of 4 nodes in operator 2 (…) work", "2 of 7  nodes in operator 0 (iron-horse) work"));
    assert!(!fits("3 of 4 nodes work", "3 of 4 nodes run"));
    assert!(!fits("second … first", "first, and second"));
}

#[test]
fn the_check_of_the_settings_is_as_its_page_shows_it() {
    let place = tempfile::tempdir().expect("a directory");
    fs::rename(node_directory().keep(), place.path().join(".charon")).expect("moved");
    let settings = "nickname = \"anna\"\nbeacon-node-endpoints = \"http://127.0.0.1:5052\"\n";
    fs::write(place.path().join(".charon/phalanx.toml"), settings).expect("written");
    let mut check = phalanx();
    check.args(["config", "check", "--beacon-node-endpoints", &beacon_node::start(HOODI)]);
    check
        .args(["p2p-tcp", "monitoring", "validator-api"].map(|kind| format!("--{kind}-address=127.0.0.1:0")));
    let said = finish(check.current_dir(&place)).well();
    assert_dialogue("upgrade.md", "phalanx config check", &said.stdout);
}

/// The error of each failed command that the troubleshooting page quotes.
fn errors() -> Vec<String> {
    let (empty, node) = (tempfile::tempdir().expect("a directory"), node_directory());
    let (file, chain) = (|name: &str| node.path().join(name), beacon_node::start(HOODI));
    let start = |url: &str, more: &[&str]| finish(run_in(node.path(), url).args(more));
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken = format!("--monitoring-address={}", taken.local_addr().expect("an address"));
    let mut said = vec![
        finish(phalanx().arg("changes").current_dir(&empty)),
        run(["status", "--monitoring-address", &beacon_node::nowhere().replace("http://", "")]),
        start(&chain, &[&taken]),
        start(&beacon_node::start(eth::Version([0; 4])), &[]),
    ];
    fs::write(file(store::names::LEDGER), "x".repeat(8_192)).expect("written");
    said.push(start(&chain, &[]));
    [store::names::LEDGER, store::names::SIGNING_HISTORY]
        .map(file)
        .iter()
        .try_for_each(fs::remove_file)
        .expect("removed");
    said.push(start(&chain, &[]));
    let lock = json(&file(store::names::LOCK));
    fs::write(file(store::names::LEFT), lock["lock_hash"].as_str().expect("a hash")).expect("written");
    said.push(start(&chain, &[]));
    said.into_iter().map(|said| said.stderr).collect()
}

/// The headline and the problems that `phalanx status` prints after this change to a healthy cluster of four.
fn banner(change: impl FnOnce(&mut Facts)) -> Banner {
    let mut facts = samples::healthy(4);
    change(&mut facts);
    let mut status = NodeStatus { verdict: diagnose(&facts), ..NodeStatus::default() };
    status.ready.code = facts.readiness as i64;
    Banner::of(&status)
}

fn banners() -> Vec<Banner> {
    fn disconnect(facts: &mut Facts, peers: usize) {
        facts.nodes[1..=peers].iter_mut().for_each(|node| node.is_connected = false);
    }
    fn deactivate(facts: &mut Facts, stage: Stage) {
        (facts.active, facts.stages) = (0, [(stage, None)].into_iter().collect());
    }
    let changes: [fn(&mut Facts); 22] = [
        |_| {},
        |facts| disconnect(facts, 1),
        |facts| disconnect(facts, 2),
        |facts| disconnect(facts, 3),
        |facts| deactivate(facts, Stage::Unpaid),
        |facts| deactivate(facts, Stage::Queued),
        |facts| deactivate(facts, Stage::Withdrawn),
        |facts| facts.attestations.clear(),
        |facts| samples::restart(facts, &[0]),
        |facts| facts.nodes[1].has_other_lock = true,
        |facts| facts.nodes[1..].iter_mut().for_each(|node| node.has_other_lock = true),
        |facts| facts.nodes[1].says_unable = true,
        |facts| (facts.readiness, facts.beacon_nodes[0].1) = (Readiness::BeaconNodeDown, Condition::Down),
        |facts| facts.is_split = true,
        |facts| facts.forks.unsupported = Some(samples::unsupported_fork(facts.now + 86_400)),
        |facts| {
            (facts.forks.unsupported, facts.readiness) =
                (Some(samples::unsupported_fork(0)), Readiness::ForkUnknown)
        },
        |facts| facts.epochs_without_finality = 10,
        |facts| facts.free_bytes = Some(1_000_000),
        |facts| facts.slashed = 1,
        |facts| {
            let (slot, validator) = (eth::Slot(9), eth::ValidatorIndex(7));
            let evidence = vec![duty::Evidence { slot, validator, kind: duty::EvidenceKind::DoubleVote }];
            facts.blocker = Some(Blocker::Brake(duty::BrakeCauses { slashed: Vec::new(), evidence }));
            facts.readiness = Readiness::Brake;
        },
        |facts| {
            let wait = duty::GapWait::Attested { epoch: eth::Epoch(5), until: eth::Epoch(8) };
            (facts.readiness, facts.blocker) = (Readiness::DoppelgangerCheck, Some(Blocker::Gap(wait)));
        },
        |facts| {
            (facts.readiness, facts.blocker) = (Readiness::KeysMissing, Some(Blocker::KeystoresLocked));
        },
    ];
    let waits = [Wait::RestoredShares, Wait::OtherClient, Wait::NewShares].map(|wait| {
        banner(|facts| {
            samples::restart(facts, &[0]);
            facts.wait = Some(wait);
        })
    });
    let risks = [Risk::OtherClient, Risk::SecondSigner, Risk::SecondNode]
        .map(|risk| banner(|facts| facts.risks.extend([risk])));

    use Readiness::*;
    let unready = [
        BeaconNodeDown,
        BeaconNodeSyncing,
        KeysMissing,
        RunsTwice,
        ForkUnknown,
        ForkAhead,
        LedgerClosed,
        ClockWrong,
        SharesPending,
        SharesExpired,
        Brake,
    ]
    .map(|readiness| banner(|facts| facts.readiness = readiness));
    changes.map(banner).into_iter().chain(waits).chain(risks).chain(unready).collect()
}

/// The page puts every quotation from the program in curly quotes. A quotation in a heading has to be a headline.
#[test]
fn the_troubleshooting_page_quotes_the_program() {
    fn quotes(text: &str) -> impl Iterator<Item = &str> {
        text.split('“').skip(1).filter_map(|rest| rest.split('”').next())
    }
    let (page, banners) = (document("troubleshooting.md"), banners());
    let headlines: Vec<String> = banners.iter().map(|banner| banner.headline.clone()).collect();
    let causes = banners.into_iter().flat_map(|banner| banner.problems).map(|problem| problem.cause);
    let messages: Vec<String> = causes.chain(headlines.clone()).chain(errors()).collect();

    let headings: String = page.lines().filter(|line| line.starts_with('#')).collect();
    for (text, least, shown) in [(&headings, 5, &headlines), (&page, 30, &messages)] {
        assert!(quotes(text).count() >= least, "{text}");
        let is_shown =
            |quote: &&str| shown.iter().flat_map(|text| text.lines()).any(|line| fits(quote, line));
        let strays: Vec<&str> = quotes(text).filter(|quote| !is_shown(quote)).collect();
        assert!(strays.is_empty(), "{strays:#?} are not among {shown:#?}");
    }
}
