//! The output of `--json`: one document on standard output, with the command's result, its warnings and its error. Text that is meant for
//! a person goes to standard error instead.
//!
//! The document is printed when the command ends, so that it has all warnings. Without `--json`, this module's functions do nothing.

use std::ffi::OsString;
use std::io::{self, BufWriter, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::Context;
use error_help::Explanation;
use serde::{Deserialize, Serialize};

/// `None` without `--json`.
static DOCUMENT: Mutex<Option<Pending>> = Mutex::new(None);

#[derive(Default)]
struct Pending {
    write: Option<Writer>,
    is_streaming: bool,
    remarks: Remarks,
}

type Writer = Box<dyn FnOnce(&Remarks, &mut dyn Write) -> io::Result<()> + Send>;

/// The fields that any command's document can have.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Remarks {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<Failure>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) kind: FailureKind,
    pub(crate) message: String,
    pub(crate) help: Vec<String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FailureKind {
    Usage,
    /// The running node did not respond.
    NodeUnreachable,
    /// Another change is in the way, so the same command can succeed later.
    Busy,
    Failed,
}

fn document() -> MutexGuard<'static, Option<Pending>> {
    DOCUMENT.lock().unwrap_or_else(PoisonError::into_inner)
}

fn update(change: impl FnOnce(&mut Pending)) {
    document().as_mut().map(change);
}

/// Looks for `--json` before the command line is parsed, so that a usage error becomes JSON too.
pub(crate) fn begin(words: impl Iterator<Item = OsString>) {
    if words.take_while(|word| word != "--").any(|word| word == "--json") {
        *document() = Some(Pending::default());
    }
}

/// Turns the output into a stream for a parent process: each warning is a document at once, and the result comes last.
pub(crate) fn begin_stream() {
    *document() = Some(Pending { is_streaming: true, ..Pending::default() });
}

pub(crate) fn is_wanted() -> bool {
    document().is_some()
}

/// Sets the command's result, which must serialise as an object.
pub(crate) fn set_result(result: impl Serialize + Send + 'static) {
    update(|pending| {
        pending.write = Some(Box::new(move |remarks, output| write_object(&result, remarks, output)))
    });
}

/// Sets a result that has no place for warnings or an error, such as a list or a cluster lock.
pub(crate) fn set_verbatim(json: String) {
    update(|pending| pending.write = Some(Box::new(move |_, output| output.write_all(json.as_bytes()))));
}

pub(crate) fn add_warning(warning: &str) {
    update(|pending| {
        if pending.is_streaming {
            // A parent that has gone needs no warning.
            let _ = writeln!(io::stdout(), "{}", serde_json::json!({ "warnings": [warning] }));
        } else {
            pending.remarks.warnings.push(warning.to_owned());
        }
    });
}

/// Returns the warnings so far.
pub(crate) fn warnings() -> Vec<String> {
    document().as_ref().map(|pending| pending.remarks.warnings.clone()).unwrap_or_default()
}

pub(crate) fn set_error(kind: FailureKind, error: &Explanation) {
    let failure = Failure { kind, message: error.cause.clone(), help: error.help_lines.clone() };
    update(|pending| pending.remarks.error = Some(failure));
}

/// Prints the document. A closed pipe is not an error.
pub(crate) fn finish() -> anyhow::Result<()> {
    let Some(Pending { write, remarks, .. }) = document().take() else { return Ok(()) };

    let mut output = BufWriter::new(io::stdout().lock());
    let written = match write {
        Some(write) => write(&remarks, &mut output),
        None => write_object(&(), &remarks, &mut output),
    };
    match written.and_then(|()| writeln!(output)).and_then(|()| output.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written.context("cannot write to standard output"),
    }
}

fn write_object(result: &impl Serialize, remarks: &Remarks, output: &mut dyn Write) -> io::Result<()> {
    #[derive(Serialize)]
    struct Document<'a, T> {
        #[serde(flatten)]
        result: T,
        #[serde(flatten)]
        remarks: &'a Remarks,
    }

    Ok(serde_json::to_writer_pretty(output, &Document { result, remarks })?)
}
