//! Encodes and decodes the messages that only Phalanx nodes exchange.

mod proto;
pub mod registrations;
mod watermarks;

pub use watermarks::{
    decode_watermark_query, decode_watermark_reply, encode_watermark_query, encode_watermark_reply,
};
