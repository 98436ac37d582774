//! Encodes and decodes the messages that only Phalanx nodes exchange.

mod beacon_report;
mod bundle;
mod evidence;
mod messages;
mod proto;
mod reader;
pub mod registrations;
mod signed;
mod watermarks;

pub use messages::{KEEPER_MESSAGE_OVERHEAD, MAX_KEEPER_BYTES, encode_message, encode_vote, is_vote};
pub use watermarks::{
    decode_watermark_query, decode_watermark_reply, encode_watermark_query, encode_watermark_reply,
};
