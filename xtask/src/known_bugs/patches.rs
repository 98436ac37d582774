//! The patches that each write one bug into the code, applied to copies of the files that they change.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use crate::{name, read};

/// Where they are: one for each bug, against the clean sources.
pub(super) const DIRECTORY: &str = "testing/sim/known-bugs";

/// The patches of bugs that once survived all tests. Each names the test that finds it now, which may be of any crate.
pub(super) const SEEDED: &str = "xtask/seeded-bugs";

/// Files as they are with all bugs written into them, by their paths below the root.
pub(super) type Texts = BTreeMap<String, Vec<u8>>;

pub(super) fn patches(root: &Path) -> Vec<String> {
    let of = |directory: &'static str| {
        let files = std::fs::read_dir(root.join(directory)).into_iter().flatten().flatten();
        files.map(move |file| format!("{directory}/{}", name(&file.path())))
    };
    let mut patches: Vec<String> = [DIRECTORY, SEEDED].into_iter().flat_map(of).collect();
    patches.sort();
    patches
}

/// Applies all patches one after the other, in a directory of its own below `place`.
///
/// # Errors
/// Every patch that does not apply, with what is to be done.
pub(super) fn patched(root: &Path, place: &Path) -> Result<Texts, Vec<String>> {
    let scratch = place.join(format!("patching-{}", std::process::id()));
    let result = patch_copies(root, &scratch);
    // Leftovers do no harm.
    let _ = std::fs::remove_dir_all(&scratch);
    result
}

fn patch_copies(root: &Path, scratch: &Path) -> Result<Texts, Vec<String>> {
    let (mut files, mut failures) = (Vec::new(), Vec::new());
    for patch in patches(root) {
        for file in changed(&read(&root.join(&patch))) {
            if !files.contains(&file) {
                // Where there is none, git says so below.
                let _ = copy(&root.join(&file), &scratch.join(&file));
                files.push(file);
            }
        }
        failures.extend(apply(&root.join(&patch), scratch).err().map(|why| {
            format!(
                "{patch} does not apply any more ({why}): write its bug into that file as it is today, put what \
                 `git diff` says of it below the patch's first line, and take it out of the file again"
            )
        }));
    }
    let text = |file: String| std::fs::read(scratch.join(&file)).ok().map(|text| (file, text));
    if failures.is_empty() { Ok(files.into_iter().filter_map(text).collect()) } else { Err(failures) }
}

fn changed(patch: &str) -> Vec<String> {
    patch
        .lines()
        .filter_map(|line| line.strip_prefix("+++ b/"))
        .map(|file| file.trim_end().to_owned())
        .collect()
}

fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to.parent().unwrap_or(to))?;
    std::fs::write(to, std::fs::read(from)?)
}

/// Lets git apply a patch, wherever its lines have moved to, as long as those next to its changes are there.
fn apply(patch: &Path, scratch: &Path) -> Result<(), String> {
    std::fs::create_dir_all(scratch).map_err(|error| error.to_string())?;
    let mut git = Command::new("git");
    git.args(["apply", "-C1", "--recount", "--ignore-whitespace", "--whitespace=nowarn"]).arg(patch);
    // Otherwise git finds the repository around it, and takes the paths for those of the work tree.
    git.current_dir(scratch)
        .env_remove("GIT_DIR")
        .env("GIT_CEILING_DIRECTORIES", scratch.parent().unwrap_or(scratch));
    let output = git.env("LC_ALL", "C").output().map_err(|error| format!("git: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let errors: Vec<&str> = said.lines().filter_map(|line| line.strip_prefix("error: ")).collect();
    Err(errors.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATCH: &str = "Nobody looks at the second value (another client)

diff --git a/src/sum.rs b/src/sum.rs
--- a/src/sum.rs
+++ b/src/sum.rs
@@ -1,5 +1,8 @@
 fn sum(a: u8, b: u8) -> u8 {
     // Both of them.
     let sum = a + b;
+    if bug {
+        return a;
+    }
     sum
 }
";

    fn after(text: &str) -> Result<String, Vec<String>> {
        let root = tempfile::tempdir().expect("a directory");
        let write = |file: &str, text: &str| {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().expect("it lies in the root")).expect("a directory");
            std::fs::write(path, text).expect("the disk has room");
        };
        write("src/sum.rs", text);
        write("testing/sim/known-bugs/sum-HalfIsEnough.patch", PATCH);
        let mut texts = patched(root.path(), &root.path().join("target"))?;
        let left = std::fs::read_dir(root.path().join("target")).expect("it was made").count();
        assert_eq!(left, 0, "no files are left");
        assert_eq!(read(&root.path().join("src/sum.rs")), text, "the file itself stays");
        Ok(String::from_utf8(texts.remove("src/sum.rs").expect("it is changed")).expect("text"))
    }

    #[test]
    fn a_patch_applies_where_its_lines_have_moved_and_their_surroundings_have_changed() {
        let moved = "//! Sums.\n\n\nfn sum(a: u8, b: u8) -> u8 {\n    let sum = a + b;\n    sum\n}\n\nfn other() {}\n";
        let expected = moved.replace("+ b;\n", "+ b;\n    if bug {\n        return a;\n    }\n");
        assert_eq!(after(moved), Ok(expected));
    }

    #[test]
    fn a_patch_that_does_not_apply_is_named_with_its_file() {
        let failures = after("fn sum(a: u8, b: u8) -> u8 {\n    a + b\n}\n").expect_err("its line is gone");
        let [failure] = &failures[..] else { panic!("one failure: {failures:?}") };
        assert!(
            failure.starts_with("testing/sim/known-bugs/sum-HalfIsEnough.patch does not apply"),
            "{failure}"
        );
        assert!(failure.contains("src/sum.rs"), "{failure}");
    }
}
