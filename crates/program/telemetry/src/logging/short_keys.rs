//! Shortens public keys and roots in INFO lines of the text format. Warnings, errors and debug lines keep them whole, for searching.

use std::io::{self, Write};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// The minimum number of digits at which a hex string in an INFO log line is abbreviated. This is the length of a root, so roots and public
/// keys are abbreviated.
///
/// An Ethereum address has only 40 digits and stays whole, because operators have to compare all of it.
const LONG_DIGITS: usize = 64;

const LEADING_DIGITS: usize = 8;
const TRAILING_DIGITS: usize = 4;
const PEER_ID_CHARACTERS: usize = 6;

/// Wraps the writer for the text log format, and shortens the keys and roots in INFO lines.
pub(super) struct ShortKeys<M>(pub(super) M);

/// A writer for one log line, which shortens the public keys and roots in it if `shortens` is set. It relies on the formatter passing the
/// whole line in a single `write` call.
pub(super) struct Line<W> {
    destination: W,
    shortens: bool,
    /// Whether the line already names a peer, so that the peer ID in that peer's multiaddr is redundant. In other lines, such as those
    /// about a relay, the multiaddr stays whole so that it can be pasted.
    names_peer: bool,
}

impl<'a, M: MakeWriter<'a>> MakeWriter<'a> for ShortKeys<M> {
    type Writer = Line<M::Writer>;

    fn make_writer(&'a self) -> Self::Writer {
        Line { destination: self.0.make_writer(), shortens: false, names_peer: false }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> Self::Writer {
        Line {
            destination: self.0.make_writer_for(metadata),
            shortens: *metadata.level() == Level::INFO,
            names_peer: metadata.fields().field("peer").is_some(),
        }
    }
}

impl<W: Write> Write for Line<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match std::str::from_utf8(line) {
            Ok(text) if self.shortens && self.names_peer => {
                self.destination.write_all(shorten_peer_ids(&shorten(text)).as_bytes())?
            }
            Ok(text) if self.shortens => self.destination.write_all(shorten(text).as_bytes())?,
            _ => self.destination.write_all(line)?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.destination.flush()
    }
}

fn shorten(line: &str) -> String {
    let mut parts = line.split("0x");
    let mut shortened = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        shortened.push_str("0x");

        // A name such as `exit-0x….json` is of no use unless it is whole.
        let digits = part.bytes().take_while(u8::is_ascii_hexdigit).count();
        let is_in_path = shortened.ends_with("/0x") || shortened.ends_with("-0x");
        if digits >= LONG_DIGITS && !is_in_path {
            shortened.extend([&part[..LEADING_DIGITS], "…", &part[digits - TRAILING_DIGITS..]]);
        } else {
            shortened.push_str(part);
        }
    }
    shortened
}

fn shorten_peer_ids(line: &str) -> String {
    let mut parts = line.split("/p2p/");
    let mut shortened = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        // All IDs begin alike, so only the end is kept.
        let length = part.bytes().take_while(u8::is_ascii_alphanumeric).count();
        let cut = length.saturating_sub(PEER_ID_CHARACTERS);
        shortened.extend(["/p2p/", if cut > 0 { "…" } else { "" }, &part[cut..]]);
    }
    shortened
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_roots_are_shortened_but_addresses_and_paths_are_not() {
        let [key, root, address] = [48, 32, 20].map(|bytes| format!("0x{}cdef", "ab".repeat(bytes - 2)));

        assert_eq!(
            shorten(&format!("key={key} block=\"{root}\" to={address} file=a/{key}.json 0x\n")),
            format!("key=0xabababab…cdef block=\"0xabababab…cdef\" to={address} file=a/{key}.json 0x\n")
        );
    }

    #[test]
    fn a_peer_id_is_shortened_only_beside_the_peers_name() {
        let address = "/ip4/192.0.2.1/tcp/3610/p2p/16Uiu2HAkvHWzhW8vAm1uZr6y42gLhDVfh95oxaGWeon7dMvkVXSJ";
        let file = tempfile::NamedTempFile::new().expect("a file");
        let lines = tracing_subscriber::fmt().with_writer(ShortKeys(file.reopen().expect("a file")));
        tracing::subscriber::with_default(lines.finish(), || {
            tracing::info!(peer = "ben", %address, "Peer connected");
            tracing::info!(%address, "Listening");
        });

        let text = std::fs::read_to_string(file.path()).expect("text");
        let lines = Vec::from_iter(text.lines());
        assert!(lines[0].ends_with("/tcp/3610/p2p/…vkVXSJ") && lines[1].ends_with(address), "{text}");
    }

    #[test]
    fn only_info_lines_are_shortened() {
        let key = format!("0x{}", "ab".repeat(48));
        let file = tempfile::NamedTempFile::new().expect("a file");
        let lines = tracing_subscriber::fmt().with_max_level(Level::DEBUG);
        let lines = lines.with_writer(ShortKeys(file.reopen().expect("a file")));
        tracing::subscriber::with_default(lines.finish(), || {
            tracing::debug!(key, "one");
            tracing::info!(key, "two");
            tracing::warn!(key, "three");
        });

        let text = std::fs::read_to_string(file.path()).expect("text");
        assert_eq!(Vec::from_iter(text.lines().map(|line| line.contains(&key))), [true, false, true]);
    }
}
