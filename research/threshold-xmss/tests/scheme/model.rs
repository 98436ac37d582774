//! The stored vectors come from the Python model, and not from the crate.

use std::process::Command;

#[test]
#[ignore = "needs Python 3.10 or newer"]
fn the_model_prints_the_stored_vectors() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/model/derivations.py");
    let output = Command::new("python3").args(["-B", script]).output().expect("python3 is missing");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(String::from_utf8_lossy(&output.stdout), include_str!("../../model/vectors.txt"));
}
