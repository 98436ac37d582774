//! Tests the suggestion pools of a small cluster whose operators suggest, approve and lie.

mod approvals;
mod bad_input;
mod bounds;
mod formats;
mod overtaken;
mod replacements;
mod scene;
mod share_bundles;
