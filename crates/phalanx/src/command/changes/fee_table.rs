//! Reads a spreadsheet with a fee recipient for each validator.

use std::path::Path;

use anyhow::{Context, anyhow, bail, ensure};
use cluster::text::{decode, shown};
use csv::StringRecord;
use error_help::Explanation;
use eth::Address;
use staking::validator_status::Named;
use store::cluster_files;

use crate::arguments::{Delimiter, FeeTable, values};

/// Enough for 10,000 validators with several other columns.
const MAX_BYTES: usize = 8 << 20;

/// The accepted headers, in lower case and without anything but letters.
const VALIDATOR: &[&str] = &["validator", "validatorindex", "validatorpubkey", "pubkey", "publickey"];
const FEE_RECIPIENT: &[&str] = &["feerecipient", "feerecipientaddress"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) struct Row {
    /// The row's line in the file, from 1.
    pub(in crate::command) line: usize,
    pub(in crate::command) validator: Named,
    pub(in crate::command) fee_recipient: Address,
}

/// Reads the rows of `--from-csv`. Returns `None` without that flag.
pub(in crate::command) fn read(table: &FeeTable) -> anyhow::Result<Option<Vec<Row>>> {
    let read = |file: &Path| {
        let bytes = cluster_files::read("the CSV file", file, "Check the path in --from-csv", MAX_BYTES)?;
        parse(&bytes, table.csv_delimiter).with_context(|| format!("cannot use {}", file.display()))
    };
    table.from_csv.as_deref().map(read).transpose()
}

/// Ignores empty rows, other columns, and the rows above the header.
fn parse(bytes: &[u8], delimiter: Delimiter) -> anyhow::Result<Vec<Row>> {
    let delimiter = match delimiter {
        Delimiter::Comma => b',',
        Delimiter::Semicolon => b';',
        Delimiter::Tab => b'\t',
    };
    let text = decode(bytes)?;
    let mut format = csv::ReaderBuilder::new();
    format.delimiter(delimiter).has_headers(false).flexible(true).trim(csv::Trim::All);

    let mut columns = None;
    let mut rows = Vec::new();
    let mut lines = LineCounter { text: text.as_bytes(), offset: 0, line: 1 };
    for record in format.from_reader(text.as_bytes()).records() {
        let record = record?;
        let line = lines.line_of(&record);
        ensure!(
            !record.iter().any(has_swallowed_a_row),
            Explanation::new(format!("line {line}: a quoted cell runs on into a line with an address"))
                .help("Close the quotation mark on that line, or remove it")
        );

        match columns {
            None => columns = header(&record).with_context(|| format!("line {line}"))?,
            Some(_) if record.iter().all(str::is_empty) => {}
            Some(columns) => rows.push(row(&record, columns, line).with_context(|| format!("line {line}"))?),
        }
    }

    ensure!(
        columns.is_some(),
        Explanation::new("it has no header row with the columns `validator` and `fee recipient`")
            .help("Add that row. If the columns are not separated by commas, set --csv-delimiter to semicolon or tab")
    );
    ensure!(!rows.is_empty(), "it lists no validators");
    Ok(rows)
}

/// A stray quotation mark makes the following rows part of its cell.
fn has_swallowed_a_row(cell: &str) -> bool {
    let is_address = |word: &str| word.len() == 42 && word.starts_with("0x");
    let (_, later_lines) = cell.split_once(['\r', '\n']).unwrap_or_default();
    later_lines.split(|c: char| !c.is_ascii_alphanumeric()).any(is_address)
}

/// Finds the line on which each record starts. A record's own position lies before any line breaks that the reader has skipped.
struct LineCounter<'a> {
    text: &'a [u8],
    offset: usize,
    line: usize,
}

impl LineCounter<'_> {
    fn line_of(&mut self, record: &StringRecord) -> usize {
        let position = record.position().map_or(self.offset, |position| position.byte() as usize);
        let start = position + self.text[position..].iter().take_while(|byte| b"\r\n".contains(byte)).count();

        self.line += self.text[self.offset..start].iter().filter(|byte| **byte == b'\n').count();
        self.offset = start;
        self.line
    }
}

/// Returns the positions of the validator's and the fee recipient's column, if this is the header row.
fn header(record: &StringRecord) -> anyhow::Result<Option<(usize, usize)>> {
    let find = |names: &[&str]| -> Vec<usize> {
        let is_named = |cell: &str| {
            names.contains(&cell.to_lowercase().replace(|c: char| !c.is_alphabetic(), "").as_str())
        };
        (0..record.len()).filter(|column| is_named(&record[*column])).collect()
    };

    match (&find(VALIDATOR)[..], &find(FEE_RECIPIENT)[..]) {
        ([], _) | (_, []) => Ok(None),
        ([validator], [fee_recipient]) => Ok(Some((*validator, *fee_recipient))),
        ([one, other, ..], _) | (_, [one, other, ..]) => bail!(
            Explanation::new(format!(
                "the columns `{}` and `{}` mean the same",
                shown(&record[*one]),
                shown(&record[*other])
            ))
            .help("Rename or delete one of them")
        ),
    }
}

fn row(
    record: &StringRecord,
    (validator, fee_recipient): (usize, usize),
    line: usize,
) -> anyhow::Result<Row> {
    let cell = |column| record.get(column).unwrap_or_default();
    let (validator, fee_recipient) = (cell(validator), cell(fee_recipient));

    Ok(Row {
        line,
        validator: values::validator(validator)
            .map_err(|why| anyhow!("invalid validator `{}`: {why}", shown(validator)))?,
        fee_recipient: values::address(fee_recipient)
            .map_err(|why| anyhow!("invalid fee recipient `{}`: {why}", shown(fee_recipient)))?,
    })
}

#[cfg(test)]
mod tests {
    use eth::ValidatorIndex;

    use super::*;

    const ADDRESS: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";

    fn parsed(text: &str, delimiter: Delimiter) -> Result<Vec<Row>, String> {
        parse(text.replace("ADDRESS", ADDRESS).as_bytes(), delimiter).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn a_table_is_read_as_a_spreadsheet_saves_it() {
        let fee_recipient = ADDRESS.parse().expect("an address");
        let row = |line| Row { line, validator: Named::Index(ValidatorIndex(7)), fee_recipient };

        for (text, delimiter, line) in [
            ("validator,fee_recipient\n7,ADDRESS", Delimiter::Comma, 2),
            (
                "\u{feff}Fees;;\r\n\r\nFee Recipient;Name;Validator\r\n;;\r\nADDRESS;\"Müller; Co\"; 7\r\n",
                Delimiter::Semicolon,
                5,
            ),
            ("pubkey\tnote\tfee recipient\n\n\n7\t\"two\nlines\"\tADDRESS\t\n", Delimiter::Tab, 4),
        ] {
            assert_eq!(parsed(text, delimiter), Ok(vec![row(line)]), "{text}");
        }
    }

    #[test]
    fn a_mistake_is_refused_with_its_line() {
        for (text, cause) in [
            ("", "no header row"),
            ("7,ADDRESS", "no header row"),
            ("validator;fee recipient\n7;ADDRESS", "--csv-delimiter"),
            ("validator,fee recipient,note\n7,ADDRESS,\"big\n8,ADDRESS,", "line 2: a quoted cell runs on"),
            (
                "validator,fee recipient,note\n7,ADDRESS,\"a\n8,ADDRESS,\"b\n9,ADDRESS,",
                "line 2: a quoted cell runs on",
            ),
            ("validator,fee recipient\n", "lists no validators"),
            ("validator,pubkey,fee recipient\n7,7,ADDRESS", "line 1: the columns `validator` and `pubkey`"),
            ("validator,fee recipient\r\n7,ADDRESS\r\n8", "line 3: invalid fee recipient ``"),
            ("validator,fee recipient\n1.23457E+06,ADDRESS", "line 2: invalid validator `1.23457E+06`"),
            ("validator,fee recipient\n1,234,ADDRESS", "line 2: invalid fee recipient `234`"),
            (
                "validator,fee recipient\n7,0x5AAeb6053F3E94C9b9A09f33669435E7Ef1BeAed",
                "line 2: invalid fee recipient",
            ),
        ] {
            let error = parsed(text, Delimiter::Comma).expect_err(text);
            assert!(error.contains(cause), "{error}");
        }
    }
}
