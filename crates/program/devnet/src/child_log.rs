//! Reads a child process's output to find out why the process exited.

/// Returns the last message in the output, joined into one line. An error's `help:` lines follow its cause, so the last line alone is not
/// enough.
pub fn last_message(output: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    match lines.iter().rposition(|line| !line.starts_with("help: ")) {
        Some(cause) => lines[cause..].join("; "),
        None => "nothing".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::last_message;

    #[test]
    fn an_error_is_quoted_with_its_cause_and_its_help_lines() {
        let output = "INFO starting\nerror: the disk is full\nhelp: Delete files\nhelp: Start again\n";
        assert_eq!(last_message(output), "error: the disk is full; help: Delete files; help: Start again");
        assert_eq!(last_message("INFO starting\nINFO running\n"), "INFO running");
        assert_eq!(last_message(""), "nothing");
    }
}
