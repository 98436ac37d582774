//! Cargo takes the features of dependencies from the selected packages. With `--package features` they are those of `--workspace`, so
//! the tests of one crate reuse what the workspace has built.
