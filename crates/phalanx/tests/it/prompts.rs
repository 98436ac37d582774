//! Confirmations at a terminal.

use std::fs;
use std::io::Write;

use crate::program::{create, phalanx};
use crate::terminal::{self, read_until};

#[test]
fn only_the_right_word_after_the_prompt_confirms() {
    let (_place, cluster) = create(&[]);
    let (node, file) = (cluster.join("node0"), cluster.join("node0/fee-recipients-share1.json"));
    // The command blocks on this pipe, so the early "yes" is sure to arrive before the prompt.
    let (lock, pipe) = (node.join("cluster-lock.json"), node.join("lock-pipe"));
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().expect("mkfifo is there").success());
    for (last, confirms) in [("no\n", false), ("Yes\n", true)] {
        let mut command = phalanx();
        command.current_dir(&node).args([
            "fee-recipient",
            "sign",
            "--all",
            "--gas-limit=45M",
            "--lock-file=lock-pipe",
        ]);
        let (mut child, mut terminal) = terminal::start(command);
        terminal.write_all(b"yes\n").expect("typed");
        read_until(&mut terminal, "yes");
        fs::write(&pipe, fs::read(&lock).expect("a lock")).expect("written");
        read_until(&mut terminal, "Type \"yes\" to continue: ");
        terminal.write_all(b"sure\n").expect("typed");
        read_until(&mut terminal, "to continue, or \"no\": ");
        terminal.write_all(last.as_bytes()).expect("typed");
        assert_eq!((child.wait().expect("it ends").success(), file.exists()), (confirms, confirms));
    }
}
