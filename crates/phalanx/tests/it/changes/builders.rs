//! `phalanx suggest builders`.

use mockchain::builders::Builder;

use super::*;

#[test]
fn an_approver_sees_each_builder_and_what_its_trust_can_cost() {
    let scene = Scene::new();
    let key = Builder::Promising.key();
    let list =
        format!("https://staked.example http://127.0.0.1:18550#promising.example,key={key},trust=0.25");
    let (id, _) = scene.suggest(0, &format!("builders {list}"));
    let screen = scene.typed(1, &format!("approve {id}"), "yes\nno");
    let trusted = format!(
        "promising.example is new:\n  address  http://127.0.0.1:18550\n  key      {key}\n  trust    up to 0.25 ETH per block"
    );
    assert_has(
        &screen.replace('\r', ""),
        &["request bids from 2 builders", "trust    none", &trusted, "0.25 ETH in EACH BLOCK"],
    );
    assert_eq!(scene.listed(1)[0]["approved"], json!([0]), "a habitual yes trusts nobody");
    scene.typed(1, &format!("approve {id}"), "trust");
    let entry = &scene.listed(1)[0];
    assert_eq!(entry["approved"], json!([0, 1]));
    let expected = json!([
        { "url": "https://staked.example", "data": "0x7374616b65642e6578616d706c65", "keys": [], "trusted_gwei": 0 },
        { "url": "http://127.0.0.1:18550", "data": "0x70726f6d6973696e672e6578616d706c65", "keys": [key], "trusted_gwei": 250_000_000 },
    ]);
    assert_eq!(entry["content"]["builders"]["builders"], expected);
}

#[test]
fn a_wrong_list_is_refused_with_its_help_and_without_its_secret() {
    let scene = Scene::new();
    let nine: Vec<String> = (0..9).map(|number| format!("https://b{number}.example")).collect();
    for (list, words) in [
        ("https://a.example --none", "cannot be used with"),
        ("https://a.example http://127.0.0.1:18550#a.example", "a.example is listed twice"),
        ("https://user:hunter2@a.example", "must not contain a username, password or query"),
        ("https://a.example,trust=1", "you must also give the key"),
        (&nine.join(" "), "at most 8 builders"),
    ] {
        let said = scene.at(0, &format!("suggest builders {list} --yes"));
        assert_has(&said.stderr, &[words]);
        assert!(!said.stderr.contains("hunter2"), "{}", said.stderr);
    }
    assert_has(&scene.at(0, "suggest builders --yes").stderr, &["required"]);
    assert_eq!(scene.listed(0), [] as [Value; 0]);
}

#[test]
fn an_operator_approves_only_one_list_at_a_time() {
    let scene = Scene::new();
    let (first, _) = scene.suggest(0, "builders https://a.example");
    let (second, _) = scene.suggest(1, "builders --none");
    scene.at(2, &format!("approve {first} --yes")).well();
    assert_has(&scene.at(2, &format!("approve {second} --yes")).stderr, &["conflicts with suggestion"]);
}
