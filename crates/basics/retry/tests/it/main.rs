//! The rule against seeded signers and beacon nodes, compared with asking once and waiting.

mod client;
mod properties;
mod server;
mod timing;
