//! The Phalanx command line.
//!
//! ```text
//!   phalanx up             ──► a running node, from an invitation
//!   phalanx create cluster ──► node directories ──► phalanx run (one for each node) ◄── validator client
//!   phalanx dkg            ──► the same directories, from a key ceremony of all operators
//!   phalanx suggest …      ──► phalanx approve (by the other operators) ──► the running nodes change the cluster
//!   phalanx edit …         ──► new node directories, for a change to a running cluster
//!   phalanx create dkg     ──► cluster definition for a key ceremony ──► phalanx cluster …: sign, verify, show
//!   phalanx check          ──► a report on the node's requirements
//!   phalanx backup         ──► one encrypted file ──► phalanx restore
//!   phalanx fleet …        ──► the same commands, across the nodes of many clusters
//!   phalanx slashing …     ──► one node's slashing ledger
//!   phalanx replay …       ──► one node's recorded inputs, step by step
//!   phalanx validators     ──► each validator's stage; unsigned transactions for the owner's wallet
//!   phalanx exit …         ──► validator exits, once enough operators sign
//!   phalanx deposit …      ──► additional deposits, once enough operators sign
//!   phalanx fee-recipient … ─► new fee recipients and gas limits, once enough operators sign
//!   phalanx combine        ──► the validators' full private keys, to dissolve a cluster
//!   phalanx devnet         ──► a complete cluster on an embedded chain
//!   phalanx rehearsal …    ──► a cluster to practise with, or only its chain
//! ```
//!
//! **Never here:** node behaviour (`node`), or the cluster's data model (`cluster`). This crate parses arguments, interacts with the
//! operator and sets the exit code: 0 for success, 1 for failure, and 2 for a usage error, an invalid setting, a file that `phalanx cluster
//! verify` cannot read, or starting a node that has left its cluster.

#![deny(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "a program uses the clock and threads"
)]
#![allow(clippy::print_stderr, reason = "commands print messages on the terminal")]

mod arguments;
mod command;
mod environment;
mod errors;
mod fleet;
mod json;
mod ownership;
mod passphrase;
mod screen;
mod settings;
mod signals;
mod terminal;

use std::process::ExitCode;

use arguments::{Cluster, Command, Config, Create, Deposit, Exit, FeeRecipient, Slashing};
use clap::error::ErrorKind;
use error_help::{About, Explanation};
use errors::WrongUsage;
use json::FailureKind;
use settings::Settings;
use telemetry::logging::{self, Format};

fn main() -> ExitCode {
    if let Err(error) = node::process::prepare() {
        eprintln!(
            "warning: failed to disable core dumps, which could contain keys ({error}): allow the prctl system call"
        );
    }
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    if std::env::args_os().nth(1).is_some_and(|word| word == command::run::CONFINED) {
        let ended = command::run::confined();
        logging::flush();
        return ended.map_or_else(
            |error| {
                end_in_words(&errors::explain(&error));
                ExitCode::FAILURE
            },
            |()| ExitCode::SUCCESS,
        );
    }
    if let [_, first, path] = &std::env::args_os().collect::<Vec<_>>()[..]
        && first == node::HISTORY_ROWS
    {
        return node::write_history_rows(path.as_ref()).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    if let [_, first, path] = &std::env::args_os().collect::<Vec<_>>()[..]
        && first == command::report::transfer::EXPORT_TO_PARENT
    {
        return command::report::transfer::export_to_parent(path.as_ref());
    }

    if command::up::until::Until::given().is_some() {
        json::begin_stream();
    } else {
        json::begin(std::env::args_os());
    }
    let code = run_and_explain();
    json::finish().inspect_err(errors::print).map_or(ExitCode::FAILURE, |()| code)
}

fn run_and_explain() -> ExitCode {
    let mut settings = Settings::new();
    let ended = run(&mut settings);
    // These have said it already.
    if !settings.is_one_of(&["run", "up", "restore"]) {
        settings.warnings.extend(ownership::of_files(&settings));
    }
    let error = match ended {
        Ok(code) => {
            settings.print_warnings();
            logging::flush();
            return code;
        }
        Err(error) => error,
    };
    // They may explain the error.
    settings.print_warnings();
    match error.downcast_ref::<clap::Error>() {
        Some(help) if !help.use_stderr() => help.exit(),
        Some(usage) => end_with_usage(usage, &settings),
        None => end_with(&error, &settings),
    }
}

/// The exit code for errors that the operator has to fix. The packaged service does not restart the program after this code.
const NEEDS_OPERATOR: u8 = 2;

fn end_with(error: &anyhow::Error, settings: &Settings) -> ExitCode {
    let mut explanation = errors::explain(error);
    if error.is::<WrongUsage>() && settings.command == "config check" {
        explanation = explanation.within(command::config::WOULD_NOT_START);
    }
    let is_final = error.is::<WrongUsage>()
        || error.downcast_ref().is_some_and(node::Error::is_final)
        || explanation.file().is_some_and(|file| settings.is_mistyped_path(file));

    let kind = match *explanation.about {
        _ if is_final => FailureKind::Usage,
        About::MissingStatus => FailureKind::NodeUnreachable,
        _ => errors::kind(error),
    };
    let explanation = settings.with_help(explanation);
    json::set_error(kind, &explanation);
    end_in_words(&explanation);
    if is_final { ExitCode::from(NEEDS_OPERATOR) } else { ExitCode::FAILURE }
}

/// Prints a command-line usage error, and returns the exit code.
///
/// Most errors keep clap's layout, with the usage text. Phalanx prints its own explanation instead if a first `phalanx up` lacks a beacon
/// node, or if `phalanx config check` finds a missing or invalid setting.
fn end_with_usage(usage: &clap::Error, settings: &Settings) -> ExitCode {
    let mut error = Explanation::new(settings::in_short(usage));
    error.help_lines.extend(settings.help_for_missing_beacon_node(usage));
    json::set_error(FailureKind::Usage, &error);

    if let Some(no_node) = settings.missing_node_to_set_up(usage) {
        end_in_words(&no_node);
    } else if settings.command == "config check" && usage.kind() != ErrorKind::UnknownArgument {
        end_in_words(&error.within(command::config::WOULD_NOT_START));
    } else {
        let shown = errors::with_help_lines(usage.to_string().trim_end().to_owned(), &error.help_lines);
        logging::last_words(&shown, &terminal::one_line(&error.to_string()));
    }
    ExitCode::from(NEEDS_OPERATOR)
}

fn end_in_words(error: &Explanation) {
    logging::last_words(&errors::lines(error), &terminal::one_line(&error.to_string()));
}

fn run(settings: &mut Settings) -> anyhow::Result<ExitCode> {
    let resolved = settings.resolve(std::env::args_os().collect());
    if settings.is_one_of(&["run", "up", "relay"]) {
        signals::outlive_hangups()?;
        let format = match settings.text("log-format") {
            Some("json") => Format::Json,
            Some("logfmt") => Format::Logfmt,
            _ => Format::Console,
        };
        settings.path("log-output-path").inspect(|path| logging::name_file(path, format));
    }
    let requests_version = |error: &anyhow::Error| {
        error.downcast_ref().map(clap::Error::kind) == Some(ErrorKind::DisplayVersion)
    };
    if resolved.as_ref().is_err_and(requests_version) {
        return command::version::run();
    }
    let arguments = resolved?;
    // A node puts them into its log.
    if settings.is_one_of(&["run", "up"]) {
        settings.warnings.extend(ownership::before_start(settings));
    } else {
        settings.print_warnings();
    }
    if arguments.use_proxy {
        https::proxy::enable().map_err(anyhow::Error::msg)?;
    }
    // The devnet has to outlive a panic, to stop the nodes that it has started.
    if !matches!(arguments.command, Command::Devnet(_)) {
        telemetry::panics::end_the_process();
    }
    match arguments.command {
        Command::Up(up) => command::up::up(*up, settings),
        Command::Run(run) => command::run::run(*run, settings),
        Command::Check(check) => command::check::check(*check, settings),
        Command::Status(status) => command::status::status(&status),
        Command::Backup(backup) => command::backup::backup(&backup, settings),
        Command::Restore(restore) => command::backup::restore(&restore),
        Command::Fleet(fleet) => command::fleet::run(&fleet),
        Command::Notify(arguments::Notify::Test(test)) => command::notify::test(&test),
        Command::Suggest(suggest) => command::changes::suggest(&suggest),
        Command::Approve(approve) => command::changes::approve(&approve),
        Command::Decline(decline) => command::changes::decline(&decline),
        Command::Retract(retract) => command::changes::retract(&retract),
        Command::Changes(changes) => command::changes::list(&changes),
        Command::Create(Create::Cluster(create)) => command::create_cluster::run(*create),
        Command::Create(Create::Dkg(create)) => command::create_dkg::run(*create),
        Command::Create(Create::Enr(enr)) => command::enr::create(&enr),
        Command::Dkg(dkg) => command::dkg::run(*dkg),
        Command::Edit(edit) => command::edit::run(edit),
        Command::Cluster(cluster) => match cluster {
            Cluster::Show(show) => command::cluster_files::show(&show),
            Cluster::Verify(verify) => command::cluster_files::verify(&verify),
            Cluster::Sign(sign) => command::cluster_files::sign(&sign),
            Cluster::TypedData(print) => command::cluster_files::typed_data(&print),
            Cluster::Merge(merge) => command::cluster_files::merge(&merge),
        },
        Command::Relay(relay) => command::relay::run(*relay),
        Command::Enr(enr) => command::enr::show(&enr),
        Command::Slashing(slashing) => match slashing {
            Slashing::Init(init) => command::slashing::init(&init),
            Slashing::Import(import) => command::slashing::import(&import),
            Slashing::Export(export) => command::slashing::export(&export),
            Slashing::Show(show) => command::slashing::show(&show),
            Slashing::Resume(resume) => command::slashing::resume(&resume),
        },
        Command::Validators(validators) => command::validators::run(validators),
        Command::Exit(exit) => match exit {
            Exit::Sign(sign) => command::exit::sign(*sign),
            Exit::Broadcast(broadcast) => command::exit::broadcast(*broadcast),
            Exit::List(list) => command::exit::list(*list),
            Exit::Drop(drop) => command::exit::drop(&drop),
        },
        Command::Deposit(deposit) => match deposit {
            Deposit::Check(check) => command::deposit::check(&check),
            Deposit::Sign(sign) => command::deposit::sign(&sign),
            Deposit::Combine(combine) => command::deposit::combine(&combine),
        },
        Command::FeeRecipient(fee_recipient) => match fee_recipient {
            FeeRecipient::Sign(sign) => command::fee_recipient::sign(&sign),
            FeeRecipient::Apply(apply) => command::fee_recipient::apply(&apply),
            FeeRecipient::List(list) => command::fee_recipient::list(&list.node),
        },
        Command::Combine(combine) => command::combine::run(&combine),
        Command::Report(report) => command::report::run(&report),
        Command::Replay(replay) => command::replay::run(&replay),
        Command::Rehearsal(rehearsal) => command::rehearsal::run(rehearsal),
        Command::Devnet(devnet) => command::devnet::run(*devnet),
        Command::PqKeys(keys) => command::pq_keys::run(&keys),
        Command::Keys(keys) => command::keys::run(keys, settings),
        Command::Config(Config::Check(check)) => command::config::check(*check, settings),
        Command::Completions { shell } => command::manual::completions(shell),
        Command::Manual { directory } => command::manual::write(&directory),
        Command::Version => command::version::run(),
    }
}
