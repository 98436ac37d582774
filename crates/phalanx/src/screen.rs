//! Severity labels and table layout for the output of `phalanx status` and `phalanx check`.

use std::fmt;
use std::io::IsTerminal;

use clap::builder::styling::{AnsiColor, Style};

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
    !cfg!(test)
        && std::io::stdout().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
        && std::env::var_os("TERM").is_some_and(|name| name != "dumb")
}

/// Formats the rows as a table, with control characters escaped. The columns whose indices are in `right` are right-aligned.
pub(crate) fn columns<const N: usize>(rows: &[[String; N]], right: &[usize]) -> String {
    let rows: Vec<[String; N]> = rows.iter().map(|row| row.each_ref().map(|cell| one_line(cell))).collect();
    let widths: [usize; N] =
        std::array::from_fn(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0));

    let mut lines = Vec::new();
    for row in &rows {
        let cells = row.iter().zip(widths).enumerate().map(|(column, (cell, width))| {
            let padding = " ".repeat(width - cell.chars().count());
            if right.contains(&column) { format!("{padding}{cell}") } else { format!("{cell}{padding}") }
        });
        lines.push(cells.collect::<Vec<_>>().join("  ").trim_end().to_owned());
    }
    lines.join("\n")
}
