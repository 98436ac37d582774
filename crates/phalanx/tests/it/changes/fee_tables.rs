//! `phalanx suggest fee-recipient --from-csv`.

use reconfiguration::FeeGroup;

use super::*;

const THIRD: &str = "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359";

impl Scene {
    /// Writes `fees.csv` beside the nodes. `FIRST` and `SECOND` stand for the validators' public keys.
    fn write_fees(&self, rows: &[(&str, &str)]) {
        let rows: String =
            rows.iter().map(|(validator, address)| format!("{validator},{address}\r\n")).collect();
        let rows =
            rows.replace("FIRST", &keys(&self.node(0), 0).0).replace("SECOND", &keys(&self.node(0), 1).0);
        fs::write(self.cluster.join("fees.csv"), format!("Validator,Fee recipient\r\n{rows}"))
            .expect("written");
    }

    /// The fee recipients of a node's only suggestion, each with the positions of its validators.
    fn suggested_fees(&self, node: usize) -> Vec<(String, Vec<u32>)> {
        let stored = self.pool(node);
        let [entry] = stored.pool.entries()[..] else { panic!("one suggestion") };
        let Content::Fees { groups, .. } = entry.content() else { panic!("a change of fees") };

        let pair = |group: &FeeGroup| (cluster::shown_address(group.fee_recipient), group.validators.clone());
        groups.iter().map(pair).collect()
    }
}

#[test]
fn one_suggestion_gives_each_validator_its_own_fee_recipient() {
    let scene = Scene::new();
    scene.write_fees(&[("1001", NEW), ("FIRST", THIRD), ("SECOND", NEW)]);
    let words = format!("fee-recipient --from-csv ../fees.csv {}", scene.beacon());
    let (id, _) = scene.suggest(0, &words);
    assert_eq!(scene.suggested_fees(1), [(NEW.to_owned(), vec![1]), (THIRD.to_owned(), vec![0])]);

    let screen = scene.at(1, &format!("approve {id} --yes")).well().stdout;
    for (address, position) in [(NEW, 1), (THIRD, 0)] {
        let key = keys(&scene.node(0), position).0;
        assert_has(&screen, &[&format!("{OLD} → {address}, gas limit 60000000 (unchanged)\n  {key}")]);
    }
    assert_has(&scene.suggest(0, &words).1, &["has already been suggested"]);
}

#[test]
fn a_row_that_changes_nothing_is_left_out_and_a_wrong_row_stops_all() {
    let scene = Scene::new();
    let foreign = format!("0x{}", "ab".repeat(48));
    let zero = format!("0x{}", "00".repeat(20));
    for (rows, cause) in [
        ([("FIRST", NEW), ("FIRST", THIRD)], "lines 2 and 3 give validator"),
        ([("FIRST", NEW), (&foreign, NEW)], "line 3"),
        ([("FIRST", NEW), ("SECOND", &zero)], "zero address"),
    ] {
        scene.write_fees(&rows);
        scene.at(0, "suggest fee-recipient --from-csv ../fees.csv --yes").refused(&[cause]);
    }
    scene.write_fees(&[("FIRST", OLD), ("SECOND", OLD)]);
    assert_has(
        &scene.at(0, "suggest fee-recipient --from-csv ../fees.csv --yes").well().stdout,
        &["Nothing to change"],
    );
    scene.at(0, &format!("suggest fee-recipient {NEW} --from-csv ../fees.csv")).wrong(&["--from-csv"]);

    scene.write_fees(&[("FIRST", OLD), ("SECOND", NEW)]);
    scene.suggest(0, "fee-recipient --from-csv ../fees.csv");
    assert_eq!(scene.suggested_fees(0), [(NEW.to_owned(), vec![1])]);
}

#[test]
fn a_fleet_gives_each_cluster_its_rows() {
    let (scene, other, place) = (Scene::new(), Scene::new(), tempfile::tempdir().expect("a directory"));
    fs::write(place.path().join("fleet.toml"), "").expect("written");
    let members = [("ours", &scene), ("other", &other)];
    let suggest = |rows: &[(&str, &str)]| {
        scene.write_fees(rows);
        members
            .iter()
            .for_each(|(name, one)| fs::rename(one.node(1), place.path().join(name)).expect("moved"));
        let words = ["fleet", "suggest", "fee-recipient", "--yes", "--from-csv"];
        let said =
            finish(phalanx().current_dir(place.path()).args(words).arg(scene.cluster.join("fees.csv")));
        members
            .iter()
            .for_each(|(name, one)| fs::rename(place.path().join(name), one.node(1)).expect("moved"));
        said
    };

    suggest(&[("FIRST", NEW), ("1001", NEW)]).refused(&["line 3 has a validator index"]);
    suggest(&[("FIRST", NEW), (&format!("0x{}", "ab".repeat(48)), NEW)])
        .refused(&["in any of these clusters"]);

    let screen =
        suggest(&[("FIRST", NEW), ("SECOND", THIRD), (&keys(&other.node(0), 1).0, THIRD)]).well().stdout;
    assert_has(&screen, &[&keys(&scene.node(0), 0).0]);
    assert_eq!(scene.suggested_fees(1), [(NEW.to_owned(), vec![0]), (THIRD.to_owned(), vec![1])]);
    assert_eq!(other.suggested_fees(1), [(THIRD.to_owned(), vec![1])]);
}
