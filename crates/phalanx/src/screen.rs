//! Severity labels and table layout for the commands' screens.

use std::fmt;

use anstream::{AutoStream, ColorChoice};
use clap::builder::styling::{AnsiColor, Style};
use comfy_table::{CellAlignment, Table, presets};

use crate::terminal::one_line;

/// The severity label at the start of an output line, ordered worst first. Each label is four columns wide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Grade {
    Fail,
    Wait,
    Warn,
    Todo,
    Note,
    Ok,
}

impl fmt::Display for Grade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (label, colour) = match self {
            Grade::Fail => ("FAIL", AnsiColor::Red),
            Grade::Wait => ("WAIT", AnsiColor::Cyan),
            Grade::Warn => ("WARN", AnsiColor::Yellow),
            Grade::Todo => ("TODO", AnsiColor::Yellow),
            Grade::Note => ("NOTE", AnsiColor::Cyan),
            Grade::Ok => ("OK  ", AnsiColor::Green),
        };
        let style = if has_colour() { colour.on_default().bold() } else { Style::new() };
        write!(f, "{style}{label}{style:#}")
    }
}

fn has_colour() -> bool {
    !cfg!(test) && AutoStream::choice(&std::io::stdout()) != ColorChoice::Never
}

/// Formats the rows as a table, with control characters escaped. The columns whose indices are in `right` are right-aligned.
pub(crate) fn columns(rows: &[impl AsRef<[String]>], right: &[usize]) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.add_rows(rows.iter().map(|row| row.as_ref().iter().map(|cell| one_line(cell))));

    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
        if right.contains(&column.index) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.trim_fmt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_beside_wide_characters() {
        let rows = [["安娜", "7", "a\n"], ["ben", "100", ""]].map(|row| row.map(String::from));
        assert_eq!(columns(&rows, &[1]), "安娜    7  a\\n\nben   100");
    }
}
