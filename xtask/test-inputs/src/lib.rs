//! Locates the inputs that tests need from outside the repository. `.ci/inputs` fetches or generates them.
//!
//! A test that needs an input is ignored, with the input as its reason. If it is run explicitly and the input is missing, it fails.

#![forbid(unsafe_code)]

use std::path::{Path, PathBuf};

/// Something that tests need from outside the repository.
#[derive(Clone, Copy, Debug)]
pub enum Input {
    /// The directory with the conformance vectors, in `dvspec`, `eip3076` and `leanxmss`.
    Vectors,
    SpecificationVectors,
    /// The directory with the Gloas vectors that Lodestar's released types have made.
    LodestarVectors,
    DepositTool,
    /// The directory with recorded requests of real validator clients. They are not published.
    ClientRecordings,
}

/// The path of an input: the one in the input's variable, or else its usual place.
///
/// # Panics
/// The input is missing.
pub fn find(input: Input) -> PathBuf {
    let (variable, usual_place) = match input {
        Input::Vectors => ("PHALANX_VECTORS", "target/vectors"),
        Input::SpecificationVectors => ("PHALANX_SSZ_STATIC", "target/ssz-vectors/tests"),
        Input::LodestarVectors => ("PHALANX_LODESTAR_VECTORS", "target/lodestar-vectors/tests"),
        Input::DepositTool => ("PHALANX_DEPOSIT_ORACLE", "target/deposit-oracle/venv/bin/python"),
        Input::ClientRecordings => ("PHALANX_CLIENT_RECORDINGS", "target/client-recordings"),
    };
    let place = match std::env::var_os(variable) {
        Some(named) => PathBuf::from(named),
        None => Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(usual_place),
    };

    assert!(
        place.exists(),
        "{input:?} is not in {place:?}. Run .ci/inputs, or set {variable} (see CONTRIBUTING.md)"
    );
    place
}

/// The content of a file of the distributed validator specifications' vectors.
///
/// # Panics
/// The vectors are missing, or lack this file.
pub fn dvspec_suite(name: &str) -> Vec<u8> {
    let path = find(Input::Vectors).join("dvspec").join(name);
    std::fs::read(&path).unwrap_or_else(|why| panic!("{}: {why}", path.display()))
}

/// The lines of all of the leanXMSS specification's vectors.
///
/// # Panics
/// The vectors are missing.
pub fn leanxmss_lines() -> Vec<String> {
    let directory = find(Input::Vectors).join("leanxmss");
    let files = std::fs::read_dir(&directory).unwrap_or_else(|why| panic!("{}: {why}", directory.display()));

    let suites =
        files.flatten().map(|file| file.path()).filter(|path| path.extension() == Some("jsonl".as_ref()));
    let text = String::from_iter(suites.map(|path| std::fs::read_to_string(path).expect("text") + "\n"));
    text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
}
