//! Exits that are signed ahead of time.

use std::fs;

use super::*;

#[test]
#[ignore = "waits for slots"]
fn only_the_author_gets_exit_files_and_nothing_is_published_until_it_uses_one() {
    let cluster = Cluster::with_slots_of(1_500);
    let _nodes: Vec<Running> = (0..3).map(|node| cluster.start(node)).collect();
    let directory = cluster.place.path().join("messages");
    let words = ["suggest", "exit-files", directory.to_str().expect("text"), "--yes", "--no-wait"];
    let suggest = || cluster.at(1, &words).well().stdout;
    let mut screen = String::new();
    wait_until(|| {
        screen = suggest();
        screen.contains("You have approved this change")
    });
    assert!(
        screen.contains("give its author exit files for 2 validators") && screen.contains("AT ANY TIME"),
        "{screen}"
    );
    assert!(
        suggest().contains("is still open. The change will be applied once") && cluster.changes(1).len() == 1
    );

    let id = cluster.changes(1)[0]["id"].as_str().expect("a hash").to_owned();
    cluster.approve(0, &id);
    let waiting =
        cluster.command(1, &words[..4]).stdout(std::process::Stdio::piped()).spawn().expect("it starts");
    cluster.approve(2, &id);
    let said = String::from_utf8_lossy(&waiting.wait_with_output().expect("it ends").stdout).into_owned();
    assert!(said.contains("now contains 2 new exit files. Nothing was broadcast"), "{said}");
    (0..3).for_each(|node| wait_until(|| cluster.changes(node)[0]["state"] == "done"));
    assert!(suggest().contains("contains 2 exit files for this cluster"));

    let files: Vec<PathBuf> =
        fs::read_dir(&directory).expect("it is there").flatten().map(|entry| entry.path()).collect();
    let exit = program::json(&files[0]);
    // Lido's ejector reads exactly this.
    assert!(
        files.len() == 2
            && exit["message"]["epoch"].is_string()
            && exit["message"]["validator_index"].is_string()
    );
    assert!((0..3).all(|node| !cluster.directory(node).join("complete-exits").exists()));
    assert_eq!(cluster.verdict()["exits"].as_array().map(Vec::len), Some(0));
    let publish = ["exit", "broadcast", "--from", files[0].to_str().expect("text")];
    wait_until(|| cluster.at(1, &publish).code == Some(0));
    wait_until(|| cluster.verdict()["exits"].as_array().map(Vec::len) == Some(1));

    let listed = cluster.at(0, &["exit", "list"]).well().stdout;
    assert!(listed.contains("operator 1 holds exit files for "), "{listed}");
    let dropped = cluster.at(2, &["exit", "drop", "--all"]).well().stdout;
    assert!(dropped.contains("cannot be revoked: operator 1 holds exit files for 2 validators"), "{dropped}");

    let encrypted = r#"{"crypto": {}}"#;
    fs::write(&files[1], encrypted).expect("it is written");
    assert!(suggest().contains("contains 2 exit files for this cluster"));
    assert_eq!(fs::read_to_string(&files[1]).expect("it is there"), encrypted);
    fs::write(&files[1], "{}").expect("it is written");
    cluster.at(1, &words).refused(&["is not a valid exit for that validator. Move the file aside"]);
    fs::remove_file(&files[1]).expect("it is deleted");
    assert!(suggest().contains("give its author exit files for 1 validator"));
    let other = ["--validators", exit["message"]["validator_index"].as_str().expect("an index")];
    cluster.at(1, &[&words[..], &other].concat()).refused(&["covers different validators"]);
}
