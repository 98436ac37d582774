//! Combines the exports of four operators, of whom three are needed.

use eth::Slot;

use super::*;

/// The values of 5 + 2x + x² at 0 to 4: the key, and its four shares.
const POLYNOMIAL: [u8; 5] = [5, 8, 13, 20, 29];

fn secret(at: usize) -> SecretKey {
    SecretKey::from_wide_be(&[POLYNOMIAL[at]]).expect("not zero")
}

fn public(at: usize) -> PublicKeyBytes {
    PublicKeyBytes(secret(at).public_key().to_bytes())
}

/// The plain text of an export, as the first release with exports writes it.
fn sample(number: usize) -> String {
    let shares: Vec<String> = (1..=4).map(|at| format!("\"{}\"", public(at))).collect();
    format!(
        concat!(
            r#"{{"format":1,"chain":{{"genesis_validators_root":"{}","genesis_time":1000,"slot_duration_ms":12000,"#,
            r#""slots_per_epoch":32}},"shares":[{{"validator":"{}","threshold":3,"public_shares":[{}],"last_epoch":"9","#,
            r#""secret":"0x{:064x}"}}]}}"#
        ),
        Root([7; 32]),
        public(0),
        shares.join(","),
        POLYNOMIAL[number]
    )
}

fn new_key() -> EnvelopeKey {
    EnvelopeKey::parse(&EnvelopeKey::generate()).expect("a key")
}

fn combine(samples: &[String]) -> Result<CombinedKeys, String> {
    let key = new_key();
    let open = |(text, name): (&String, &'static str)| {
        let sealed = envelope::encrypt(&key.recipient(), |writer| writer.write_all(text.as_bytes()));
        Ok((Path::new(name), ShareExport::open(Path::new(name), &sealed.expect("a public key"), &key)?))
    };
    let exports: Result<Vec<_>, ExportError> =
        samples.iter().zip(["anna", "ben", "cleo", "dana"]).map(open).collect();
    exports.and_then(|exports| combine_exports(&exports)).map_err(|error| error.to_string())
}

#[test]
fn an_export_keeps_its_form_and_opens_only_for_its_recipient() {
    let (key, file) = (new_key(), Path::new("anna"));
    let export = ShareExport(serde_json::from_str(&sample(1)).expect("it is read"));
    let sealed = export.seal(&key.recipient()).expect("a public key");
    assert_eq!(key.decrypt(&sealed).as_deref(), Some(&sample(1).into_bytes()));

    let is_refused =
        |sealed, key| matches!(ShareExport::open(file, sealed, key), Err(ExportError::Undecryptable(_)));
    let other = new_key();
    assert!(is_refused(&sealed, &other) && is_refused(&sealed[..sealed.len() - 1], &key));
}

#[test]
fn any_threshold_gives_the_key_and_no_operator_can_lower_the_history() {
    for left_out in 0..=4 {
        let mut samples: Vec<String> = (1..=4).filter(|number| *number != left_out).map(sample).collect();
        samples[0] = samples[0].replace(r#""last_epoch":"9""#, r#""last_epoch":"2""#);

        let CombinedKeys { keys, history } = combine(&samples).expect("they are enough");
        assert_eq!(keys, [secret(0)]);
        assert_eq!(history.metadata.genesis_validators_root, Root([7; 32]));

        let [validator] = &history.data[..] else { panic!("one validator") };
        let vote = &validator.signed_attestations[0];
        assert_eq!((validator.pubkey, vote.source_epoch, vote.target_epoch), (public(0), Epoch(8), Epoch(9)));
        assert_eq!(validator.signed_blocks[0].slot, Slot(319));
    }
}

#[test]
fn a_bad_export_is_refused_with_its_cause() {
    let altered = |from: &str, to: &str| [sample(1), sample(2), sample(3).replace(from, to)];
    let share = format!("{:064x}", POLYNOMIAL[3]);

    for (samples, cause) in [
        (&[sample(1), sample(2)][..], "3 key shares are needed, but found only 2"),
        (&[sample(1), sample(2), sample(2)], "found only 2"),
        (&altered(&share, &format!("{:064x}", 21)), "cleo has an invalid key share"),
        (&altered(r#""format":1"#, r#""format":2"#), "later release"),
        (&altered(":32}", ":0}"), "cleo has an invalid"),
        (&altered("0x0707", "0x0807"), "anna and cleo are for different networks"),
        (&altered(&public(4).to_string(), &public(0).to_string()), "different resharings"),
        (&altered(r#""9""#, r#""18446744073709551615""#), "according to cleo"),
        (&[sample(1).replace(r#""threshold":3"#, r#""threshold":1"#)], "combine to a different key"),
    ] {
        let error = combine(samples).err().expect(cause);
        assert!(error.contains(cause) && !error.contains(&share), "{error}");
    }
}
