//! Compares the patches of known bugs with their tests.

use std::path::Path;

use crate::cases::cases;

/// The patches, sorted by the names of their bugs.
fn patches() -> Vec<(String, String)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("known-bugs");
    let files = std::fs::read_dir(directory).expect("the patches are there").flatten();
    let patch = |file: std::fs::DirEntry| {
        let name = file.file_name().into_string().expect("the name is UTF-8");
        let bug = name.strip_suffix(".patch").expect("there are patches only").replacen('-', "::", 1);
        (bug, std::fs::read_to_string(file.path()).expect("a patch is text"))
    };
    let mut patches: Vec<_> = files.map(patch).collect();
    patches.sort();
    patches
}

#[test]
fn every_patch_describes_its_bug_and_is_switched_on_by_its_own_name() {
    for (bug, patch) in patches() {
        let (description, change) = patch.split_once("\n\n").expect("an empty line follows the description");
        assert!(description.ends_with(')') && description.lines().count() == 1, "{bug} says where it was");
        assert!(change.contains(&format!("Some(\"{bug}\")")), "{bug} is switched on by its own name");
    }
}

#[test]
fn every_known_bug_has_a_test_of_its_own() {
    let mut bugs: Vec<&str> = cases().iter().map(|case| case.bug).collect();
    let mut tests: Vec<&str> = cases().iter().map(|case| case.test).collect();
    bugs.sort_unstable();
    assert_eq!(bugs, patches().iter().map(|(bug, _)| bug.as_str()).collect::<Vec<_>>());
    tests.sort_unstable();
    tests.dedup();
    assert_eq!(tests.len(), bugs.len());
}
