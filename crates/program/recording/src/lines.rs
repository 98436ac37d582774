//! Reads a recording line by line, whether compressed or not, even while it is still being written.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use zstd::stream::raw::{Decoder, InBuffer, Operation, OutBuffer};

/// The number of bytes that are read and decompressed at a time.
const PIECE: usize = 64 << 10;

/// The maximum length of a line in bytes, more than the largest consensus message in hex. The writer drops longer lines.
pub(super) const MAX_LINE: usize = 80 << 20;

/// An iterator over the lines of a recording. It returns `None` after the last complete line, and resumes when more is written.
pub struct Lines {
    file: File,
    /// The chunk last read from the file. `used` is how much of it has been decompressed.
    read: Vec<u8>,
    used: usize,
    unpacker: Unpacker,
    /// Whether the zstd decompressor, `unpacker`, may still produce output without reading more of the file.
    has_more: bool,
    text: Text,
}

enum Unpacker {
    /// Nothing has been read yet. The first byte identifies the format.
    Unknown,
    /// The recording is uncompressed text, as in version 2 of the recording format.
    Plain,
    Zstd(Decoder<'static>),
}

impl Lines {
    /// Opens a recording for reading.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn open(path: &Path) -> io::Result<Lines> {
        let file = File::open(path)?;
        let read = Vec::new();
        let text = Text::default();
        Ok(Lines { file, read, used: 0, unpacker: Unpacker::Unknown, has_more: false, text })
    }

    /// Reads and decompresses one chunk. Returns false if no more data is available yet.
    fn advance(&mut self) -> io::Result<bool> {
        if self.used == self.read.len() && !self.has_more {
            self.read.resize(PIECE, 0);
            let length = self.file.read(&mut self.read);
            self.read.truncate(*length.as_ref().unwrap_or(&0));
            self.used = 0;
            if length? == 0 {
                return Ok(false);
            }
        }
        if let Unpacker::Unknown = self.unpacker {
            self.unpacker = match self.read[0] {
                b'{' => Unpacker::Plain,
                _ => Unpacker::Zstd(Decoder::new()?),
            };
        }
        let Unpacker::Zstd(decoder) = &mut self.unpacker else {
            self.text.push(&self.read[self.used..])?;
            self.used = self.read.len();
            return Ok(true);
        };
        let mut piece = vec![0; PIECE];
        let mut input = InBuffer::around(&self.read[self.used..]);
        let mut output = OutBuffer::around(&mut piece[..]);
        let damaged = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        decoder.run(&mut input, &mut output).map_err(damaged)?;
        let unpacked = output.pos();
        self.used += input.pos();
        self.has_more = unpacked == PIECE;
        self.text.push(&piece[..unpacked])?;
        Ok(true)
    }
}

impl Iterator for Lines {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<io::Result<Vec<u8>>> {
        loop {
            if let Some(line) = self.text.line() {
                return Some(Ok(line));
            }
            match self.advance() {
                Ok(true) => {}
                Ok(false) => return None,
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

/// A buffer of decompressed bytes that have not been returned as lines yet.
#[derive(Default)]
struct Text {
    bytes: Vec<u8>,
    /// The offset at which the next line starts.
    begin: usize,
    /// The offset up to which the buffer has been searched for the end of the next line.
    searched: usize,
}

impl Text {
    fn push(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes.drain(..self.begin);
        self.searched -= self.begin;
        self.begin = 0;
        if self.bytes.len() + bytes.len() > MAX_LINE + PIECE {
            let why = format!("line longer than {} MiB", MAX_LINE >> 20);
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn line(&mut self) -> Option<Vec<u8>> {
        let Some(length) = self.bytes[self.searched..].iter().position(|byte| *byte == b'\n') else {
            self.searched = self.bytes.len();
            return None;
        };
        let end = self.searched + length;
        let line = self.bytes[self.begin..end].to_vec();
        self.begin = end + 1;
        self.searched = end + 1;
        Some(line)
    }
}
