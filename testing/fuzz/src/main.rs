//! One binary for all targets, so that all is built and linked once: `FUZZ_TARGET` says which one runs. Without it the
//! binary prints their names, or writes their seeds into the directory it is given. See `testing/fuzz/run`.
#![no_main]

use std::path::Path;
use std::sync::LazyLock;

use fuzz::{TARGETS, Target};

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let name = std::env::var("FUZZ_TARGET").expect("FUZZ_TARGET names a target");
    fuzz::target(&name).unwrap_or_else(|| panic!("no target {name}"))
});

libfuzzer_sys::fuzz_target!(
    init: {
        if std::env::var_os("FUZZ_TARGET").is_none() {
            prepare();
            std::process::exit(0);
        }
    },
    |data: &[u8]| {
        fuzz::run(&TARGET, data);
    }
);

#[allow(clippy::print_stdout, reason = "a command line tool")]
fn prepare() {
    match std::env::args().nth(1) {
        None => TARGETS.iter().for_each(|target| println!("{}", target.name)),
        Some(directory) => write_seeds(Path::new(&directory)).expect("the corpus can be written"),
    }
}

fn write_seeds(directory: &Path) -> std::io::Result<()> {
    for target in TARGETS {
        let corpus = directory.join(target.name);
        std::fs::create_dir_all(&corpus)?;
        for (number, seed) in (target.seeds)().into_iter().enumerate() {
            std::fs::write(corpus.join(format!("seed-{number:02}")), seed)?;
        }
    }
    Ok(())
}
