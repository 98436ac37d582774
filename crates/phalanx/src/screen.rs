//! Grades and tables for the screens of `status` and `check`.

use std::fmt;
use std::io::IsTerminal;

use clap::builder::styling::{AnsiColor, Style};

use crate::terminal::one_line;

/// The label at the start of a line, the worst first. It is four columns wide.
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

/// The rows as a table, with control characters escaped. The columns at the positions in `right` are aligned to the right.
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
