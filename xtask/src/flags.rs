//! The page of flags: made by a test of the program, which alone knows its command line.

use std::path::Path;
use std::process::ExitCode;

use crate::crash_sweep::cargo;

pub(crate) fn write(root: &Path) -> ExitCode {
    // With all packages, the dependencies are those that `cargo test --workspace` has built.
    let mut test = cargo(root, ["test", "--workspace", "--tests", "the_page_of_flags"]);
    let is_written = test.env("PHALANX_WRITE_FLAGS", "1").status().is_ok_and(|ended| ended.success());
    if is_written { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
