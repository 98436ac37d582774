//! Tests the retry policy against seeded signers and beacon nodes, and compares it with sending each request once and waiting.

mod client;
mod properties;
mod server;
mod timing;
