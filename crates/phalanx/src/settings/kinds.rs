//! Tests how every flag parses its values. This file has one table of sample inputs and expected outcomes for each kind of value (URL,
//! duration, amount and so on). Each sample is tried on the command line, as an environment variable and as a config key. The test fails
//! for a flag that has no kind assigned.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use eth::{PublicKeyBytes, ValidatorIndex};
use staking::validator_status::Named;
use store::config_file::quoted;
use telemetry::alerts::Receiver;
use url::Url;

use self::Outcome::{Doubted, Means, Refused};
use super::tests::commands;
use super::value::{is, is_path, is_service, parsed};
use super::*;
use crate::arguments::Secret;
use crate::arguments::values::{Eth, Gas, Gwei, IndexOrAll, NamedBuilders, Operator, PathToWrite, WholeEth};

#[derive(Clone, Copy)]
enum Outcome {
    /// The test expects the flag to accept the input, and the parsed value to display as this string. `HOME` in the string stands for the
    /// path of the home directory.
    Means(&'static str),
    /// The test expects the flag to accept the input, but with a warning that contains this text.
    Doubted(&'static str),
    /// The value is rejected with an error that contains this text.
    Refused(&'static str),
}

/// Test cases for flags that take the same type of value, such as a URL or a duration. Each pairs an input with whether it should be
/// accepted, warned about or rejected. The first must be a plain, valid value. The test replaces the text `KEY` with the hex digits of a
/// public key.
type Table = &'static [(&'static str, Outcome)];

const SERVICE: Table = &[
    ("https://a.example/b", Means("https://a.example/b")),
    ("HTTP://A.example:5052/", Means("http://a.example:5052/")),
    (" \"http://a.example\"\r", Means("http://a.example/")),
    ("localhost:5052", Means("http://localhost:5052/")),
    ("127.0.0.1:5052/", Means("http://127.0.0.1:5052/")),
    ("[::1]:5052", Means("http://[::1]:5052/")),
    ("a.example:443", Means("https://a.example/")),
    ("a.example", Refused("must start with http://")),
    ("a.example:8443/secret", Refused("must start with http://")),
    ("ws://a.example:8546", Refused("must start with http://")),
    ("http://user:12#3@a.example", Refused("%23")),
];

const SEVERAL_SERVICES: Table = &[
    ("a:1, b:2 c:3", Means("http://a:1/ http://b:2/ http://c:3/")),
    ("http://a\nhttps://b;http://c", Means("http://a/ https://b/ http://c/")),
    ("http://a/?tags=x,y,http://b", Means("http://a/?tags=x%2Cy http://b/")),
    ("http://user:x,y@a", Means("http://user:x%2Cy@a/")),
    ("http://a/x,y", Refused("comma")),
    ("http://user:two words@a", Doubted("a space in it")),
];

const BUILDER: Table = &[
    ("https://a.example", Means("https://a.example for a.example")),
    (" 'https://A.example/' ", Means("https://a.example for a.example")),
    ("http://127.0.0.1:18550#a.example", Means("http://127.0.0.1:18550 for a.example")),
    ("https://a\nhttps://b", Means("https://a for a https://b for b")),
    ("a.example", Refused("write a builder as")),
    ("https://a.example,https://b.example", Refused("Put spaces between builders")),
];

const LISTENER: Table = &[
    ("127.0.0.1:1", Means("127.0.0.1:1")),
    ("[::1]:1", Means("[::1]:1")),
    (":3600", Means("0.0.0.0:3600")),
    ("http://localhost:3620/", Means("127.0.0.1:3620")),
    ("3600", Refused("IP:PORT")),
    ("127.0.0.1", Refused("IP:PORT")),
    ("example.org:1", Refused("IP:PORT")),
    (":99999", Refused("IP:PORT")),
];

const IP: Table = &[
    ("192.0.2.1", Means("192.0.2.1")),
    ("[2001:db8::7]", Means("2001:db8::7")),
    ("192.0.2.1:1", Refused("without a port")),
];

const OPERATOR: Table = &[
    ("2", Means("Number(2)")),
    ("Operator 2", Means("Number(2)")),
    ("node2", Means("Number(2)")),
    ("operator 2 (iron-horse)", Means("Number(2)")),
    ("Anna", Means("Name(\"anna\")")),
    ("node-at-home", Means("Name(\"node-at-home\")")),
    ("300", Refused("number, nickname or peer name")),
];

const INDEX: Table =
    &[("12", Means("12")), ("validator 12", Means("12")), ("#12", Means("12")), ("1.5", Refused("index"))];
const KEY: Table = &[
    ("0xKEY", Means("0xKEY")),
    ("KEY", Means("0xKEY")),
    ("0XKEY", Means("0xKEY")),
    ("0xKEY00", Refused("96 hex digits")),
];
const NO_INDEX: Table = &[("12", Refused("takes a public key"))];
const NO_KEY: Table = &[("0xKEY", Refused("takes an index"))];
const ALL: Table = &[("All", Means("all"))];

const AMOUNT: Table = &[
    ("2ETH", Means("2000000000")),
    ("2.0 eth", Means("2000000000")),
    ("2_000_000_000 Gwei", Means("2000000000")),
    ("2 BTC", Refused("ETH")),
    ("1e3", Refused("ETH")),
    ("1_5 ETH", Refused("ETH")),
    ("0.0000000001ETH", Refused("ETH")),
    ("1.2.3", Refused("ETH")),
];
const IN_ETH: Table = &[
    ("32", Means("32000000000")),
    ("32.", Means("32000000000")),
    ("32000000000", Refused("For Gwei, add the unit")),
    (".5", Refused("ETH")),
];
const FRACTION: Table = &[
    ("1.5", Means("1500000000")),
    ("0.000000001", Means("1")),
    ("1,5", Refused("such as 1.5")),
    ("1,500", Refused("such as 1.5")),
];
const NO_FRACTION: Table = &[
    ("1.5", Refused("whole ETH")),
    ("8 gwei", Refused("whole ETH")),
    ("1,256", Means("1000000000 256000000000")),
    ("1,024", Refused("separate deposits")),
    ("1 024", Refused("separate deposits")),
    ("1,500 ETH", Refused("separate deposits")),
];
const IN_GWEI: Table = &[
    ("10000000", Means("10000000")),
    ("0.01 ETH", Means("10000000")),
    ("0.05", Refused("whole number of Gwei")),
    ("50000000000000000", Doubted("the unit is Gwei")),
];

const GAS: Table = &[
    ("45000000", Means("45000000")),
    ("45M", Means("45000000")),
    ("45,000,000", Means("45000000")),
    ("37.5 million", Means("37500000")),
    ("0", Doubted("the unit is gas")),
    ("60", Doubted("the unit is gas")),
    ("600000000000", Doubted("the unit is gas")),
    ("60.5", Refused("whole number of gas")),
];

const DURATION: Table = &[
    ("2s", Means("2s")),
    ("500ms", Means("500ms")),
    ("1.5m", Means("90s")),
    (".5s", Means("500ms")),
    ("5.s", Means("5s")),
    ("0.001h", Means("3.6s")),
    ("1 0s", Refused("like 2s")),
    ("1h0m0s", Means("3600s")),
    ("'1d 12H'", Means("129600s")),
    ("2 weeks", Means("1209600s")),
    ("2ms", Doubted("looks wrong")),
    ("0s", Refused("not be zero")),
    ("2", Refused("like 2s")),
    ("1M", Refused("like 2s")),
    ("1m30", Refused("like 2s")),
    ("1m-90s", Refused("like 2s")),
    ("1e400s", Refused("like 2s")),
    ("nans", Refused("like 2s")),
];

const PATH: Table = &[
    ("/no/such place", Means("/no/such place")),
    ("~/no such/file", Means("HOME/no such/file")),
    ("$HOME/no such directory/", Means("HOME/no such directory/")),
];

const ACCOUNT: Table = &[
    ("0x00000000219ab540356cbb839cbe05303d7705fa", Means("0x00000000219ab540356cbb839cbe05303d7705fa")),
    ("'0x00000000219ab540356cBB839Cbe05303d7705Fa'", Means("0x00000000219ab540356cbb839cbe05303d7705fa")),
    ("0x00000000219ab540356cBB839Cbe05303d7705fa", Refused("checksum")),
];

/// The flags that are exempt from this module's tests of value parsing. They take plain numbers, free text, or values with a parser of
/// their own.
///
/// The tests try each flag with sample inputs for its kind of value, such as a URL or a duration. They fail for a flag of no known kind,
/// unless the flag is listed here or accepts only a fixed set of values. Add a flag here only if no kind in `tables` fits it.
const OTHERS: &str = "accept_terms bad_blocks beacon_fault beacon_node_clients beacon_node_headers beacon_node_quorum beacon_nodes blobs \
    block_at_ms build_ms builder_boost_factor clients clusters code consensus_protocol count definition_file definition_version dismiss \
    doppelganger_epochs duty exit exit_epoch foreign fork from graffiti head_spread_ms id ids invitation keymanager_auth_token kill \
    last_justified lifetime_days lifetime_epochs log_level max_balance name network new_operator_enr new_operator_enrs new_threshold \
    nickname node_flags nodes num_validators number old_operator_enr one_subcommittee_from operator_enrs operator_enrs_to_remove \
    optional_requests p2p_addresses p2p_external_hostname p2p_max_connections p2p_max_reservations p2p_peers pace_factor \
    participating_operator_enrs payload_kib peer_names pq_upload_mbit record_minutes reorg replace restart round_trip_ms seed signature \
    slot_ms slots slots_per_epoch slow_node source switch testnet_capella_hard_fork testnet_chain_id testnet_fork_version \
    testnet_genesis_timestamp testnet_name testnet_slots_per_epoch threshold to uplink_mbit validators year";

fn tables(flag: &Arg) -> Option<&'static [Table]> {
    let kinds: [(bool, &[Table]); 18] = [
        (is_service(flag) && flag.get_value_delimiter().is_some(), &[SERVICE, SEVERAL_SERVICES]),
        (is_service(flag), &[SERVICE]),
        (is::<Secret<NamedBuilders>>(flag), &[BUILDER]),
        (is::<SocketAddr>(flag), &[LISTENER]),
        (is::<IpAddr>(flag), &[IP]),
        (is::<Operator>(flag), &[OPERATOR]),
        (is::<Named>(flag), &[INDEX, KEY]),
        (is::<PublicKeyBytes>(flag), &[KEY, NO_INDEX]),
        (is::<ValidatorIndex>(flag), &[INDEX, NO_KEY]),
        (is::<IndexOrAll>(flag), &[INDEX, NO_KEY, ALL]),
        (is::<Eth>(flag), &[AMOUNT, IN_ETH, FRACTION]),
        (is::<WholeEth>(flag), &[AMOUNT, IN_ETH, NO_FRACTION]),
        (is::<Gwei>(flag), &[AMOUNT, IN_GWEI]),
        (is::<Gas>(flag), &[GAS]),
        (is::<Duration>(flag), &[DURATION]),
        (is_path(flag), &[PATH]),
        (is::<eth::Address>(flag), &[ACCOUNT]),
        (
            !flag.get_possible_values().is_empty() || OTHERS.split_whitespace().any(|id| flag.get_id() == id),
            &[],
        ),
    ];
    kinds.into_iter().find_map(|(is_it, tables)| is_it.then_some(tables))
}

/// Formats the parsed values as text, whatever their type.
fn shown(matches: &ArgMatches) -> Vec<String> {
    fn all<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, show: fn(&T) -> String) -> Vec<String> {
        matches.try_get_many("value").into_iter().flatten().flatten().map(show).collect()
    }
    [
        all(matches, |Secret(url): &Secret<Url>| url.to_string()),
        all(matches, |Secret(relay): &Secret<net::RelaySource>| match relay {
            net::RelaySource::Url(url) => url.to_string(),
            net::RelaySource::Address(address) => address.to_string(),
        }),
        // A receiver does not show its address, so its text is read again.
        match matches.try_get_many::<Secret<Receiver>>("value") {
            Ok(_) => matches.get_raw("value").into_iter().flatten().map(of_receiver).collect(),
            Err(_) => Vec::new(),
        },
        all(matches, |Secret(NamedBuilders(builders))| {
            Vec::from_iter(builders.iter().map(|named| format!("{} for {}", named.0.url, named.0.name())))
                .join(" ")
        }),
        all(matches, SocketAddr::to_string),
        all(matches, IpAddr::to_string),
        all(matches, |operator: &Operator| format!("{operator:?}")),
        all(matches, |named: &Named| named.to_string().replace("validator ", "")),
        all(matches, PublicKeyBytes::to_string),
        all(matches, ValidatorIndex::to_string),
        all(matches, |IndexOrAll(index)| index.map_or("all".to_owned(), |index| index.to_string())),
        all(matches, |Eth(gwei)| gwei.to_string()),
        all(matches, |WholeEth(gwei)| gwei.to_string()),
        all(matches, |Gwei(gwei)| gwei.to_string()),
        all(matches, Gas::to_string),
        all(matches, |duration: &Duration| format!("{duration:?}")),
        all(matches, |path: &PathBuf| path.display().to_string()),
        all(matches, |path: &PathToWrite| path.display().to_string()),
        all(matches, eth::Address::to_string),
    ]
    .concat()
}

fn of_receiver(word: &std::ffi::OsStr) -> String {
    crate::arguments::values::service(&word.to_string_lossy()).expect("the flag has taken it").into()
}

/// Sets the flag to `text` in each way that the flag supports: on the command line, in an environment variable and in a config file.
/// Returns the parsed value or the error for each way, with any warnings.
fn outcomes(
    settings: &mut Settings,
    command: &str,
    flag: &Arg,
    text: &str,
) -> Vec<(Result<String, String>, String)> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let name = flag.get_long().unwrap_or_default();
    let mut read = |source: &dyn Fn(&mut Settings) -> anyhow::Result<()>| {
        (settings.taken, settings.warnings, settings.other_words) = Default::default();
        let taken = source(settings).map_err(|error| error.to_string()).and_then(|()| {
            let word = settings
                .other_words
                .last()
                .map(|word| word.to_string_lossy().replace(&format!("--{name}="), ""));
            let value = settings.text(name).or(word.as_deref()).ok_or_else(|| settings.warnings.concat())?;
            parsed(flag, value.as_ref())
        });
        (taken.map(|matches| shown(&matches).join(" ")), settings.warnings.concat())
    };
    let word = if flag.is_positional() { text.to_owned() } else { format!("--{name}={text}") };
    let mut all = vec![read(&|settings| {
        let words: Vec<OsString> =
            ["phalanx"].into_iter().chain(command.split(' ')).chain([&*word]).map(Into::into).collect();
        settings.command.clear();
        settings
            .read_words(&words)
            .expect("a command")
            .into_iter()
            .try_for_each(|setting| settings.take(setting))
    })];
    if let Some(variable) = flag.get_env() {
        all.push(read(&|settings| settings.offer(variables("PHALANX_", [(variable.into(), text.into())]))));
        let key = variable.to_string_lossy().replace("PHALANX_", "").to_lowercase();
        std::fs::write(file.path(), format!("{key} = {}", quoted(text))).expect("written");
        all.push(read(&|settings| settings.read_file(Origin::File(file.path().into()))));
    }
    all
}

#[test]
#[ignore = "takes over five seconds"]
fn every_flag_reads_the_table_of_its_kind_from_every_source() {
    let (key, home) = ("ab".repeat(48), std::env::home_dir().expect("a home directory"));
    let filled = |text: &str| {
        text.replace("KEY", &key).replacen(
            "HOME/",
            &format!("{}/", home.display()),
            usize::from(text.starts_with("HOME")),
        )
    };
    let (mut settings, mut seen, mut faults) = (Settings::new(), BTreeSet::new(), Vec::new());
    for (command, definition) in commands() {
        for flag in
            definition.get_arguments().filter(|flag| flag.get_action().takes_values() && !is::<bool>(flag))
        {
            let form =
                (flag.get_value_parser(), flag.get_value_delimiter(), flag.get_num_args(), flag.get_env());
            if !seen.insert(format!("{} {:?} {form:?}", flag.get_id(), flag.get_long())) {
                continue;
            }
            let Some(tables) = tables(flag) else {
                faults.push(format!("{command} {}: it is of no kind", flag.get_id()));
                continue;
            };
            let mut cases: Vec<_> =
                tables.concat().iter().map(|(text, outcome)| (filled(text), *outcome, 1)).collect();
            if let Some((plain, outcome, _)) =
                cases.first().cloned().filter(|_| flag.get_value_delimiter().is_some())
            {
                let lists = [",", ", ", " ", "\r\n"].map(|between| [&*plain, &*plain].join(between));
                cases.extend(
                    lists
                        .into_iter()
                        .chain([format!("'{plain}' ,\"{plain}\"")])
                        .map(|text| (text, outcome, 2)),
                );
            }
            for (text, outcome, times) in cases {
                for (source, (got, warnings)) in
                    outcomes(&mut settings, &command, flag, &text).into_iter().enumerate()
                {
                    let is_right = match outcome {
                        Means(meant) => got == Ok(vec![filled(meant); times].join(" ")),
                        Doubted(words) => got.is_ok() && warnings.contains(words),
                        Refused(words) => got.as_ref().is_err_and(|why| why.contains(words)),
                    };
                    faults.extend((!is_right).then(|| {
                        format!(
                            "{command} {}, source {source}: {text:?} gives {got:?} {warnings}",
                            flag.get_id()
                        )
                    }));
                }
            }
        }
    }
    assert!(seen.len() > 150 && faults.is_empty(), "of {} flags:\n{}", seen.len(), faults.join("\n"));
}

#[test]
fn what_a_command_writes_is_a_path_to_write() {
    for (command, definition) in commands() {
        for flag in definition.get_arguments().filter(|flag| flag.get_id().as_str().contains("output")) {
            assert!(is::<PathToWrite>(flag), "{command} {}", flag.get_id());
        }
    }
}
