//! Signatures of operators' and creators' wallets.

use cluster::{
    AddressText, Definition, Error, FormatVersion, Network, NodeKey, TypedMessage, WalletSignature,
};
use eth::{Address, Root};

use crate::sample;

fn wallet(number: u8) -> NodeKey {
    NodeKey::from_bytes(&[number; 32]).expect("a key")
}

fn network() -> Network {
    Network::from_name("hoodi").expect("hoodi is known")
}

fn signed(version: FormatVersion) -> Definition {
    let mut definition = Definition { version, ..sample::cluster(4, 1).lock.definition };
    if version < FormatVersion::V1_5 {
        let addresses = definition.addresses_of(0).cloned().expect("one validator");
        definition.addresses = cluster::Addresses::Shared(addresses);
    }
    definition.creator.address = wallet(9).public_key().address().into();
    for (position, operator) in (1..).zip(&mut definition.operators) {
        operator.address = wallet(position).public_key().address().into();
    }
    let mut definition = definition.with_hashes().expect("it hashes");
    for number in [1, 2, 3, 4, 9] {
        let is_requested = number != 9 || version >= FormatVersion::V1_4;
        assert_eq!(!definition.sign(&network(), &wallet(number)).is_empty(), is_requested);
    }
    definition.with_hashes().expect("it hashes")
}

#[test]
fn signed_definitions_verify() {
    for version in FormatVersion::ALL.into_iter().filter(|version| *version >= FormatVersion::V1_3) {
        let definition = signed(version);
        assert_eq!(definition.check_signatures(), Ok(()), "{version}");
        assert_eq!(Definition::parse(&definition.to_json()).expect("it is read").check_signatures(), Ok(()));
    }
}

#[test]
fn signing_leaves_the_config_hash_alone() {
    let signed = signed(FormatVersion::V1_10);
    let mut unsigned = signed.clone();
    for operator in &mut unsigned.operators {
        operator.config_signature.clear();
        operator.enr_signature.clear();
    }
    unsigned.creator.config_signature.clear();
    let unsigned = unsigned.with_hashes().expect("it hashes");
    assert_eq!(unsigned.config_hash, signed.config_hash);
    assert_ne!(unsigned.definition_hash, signed.definition_hash);
}

#[test]
fn a_missing_or_foreign_signature_is_named() {
    type Change = fn(&mut Definition);
    let stranger = |definition: &mut Definition| definition.operators[1].address = Address([1; 20]).into();
    let cases: [(Change, WalletSignature); 8] = [
        (|it| it.operators[2].config_signature.clear(), WalletSignature::OperatorConfig(2)),
        (|it| it.operators[3].enr_signature.clear(), WalletSignature::OperatorEnr(3)),
        (|it| it.operators[0].config_signature[5] ^= 1, WalletSignature::OperatorConfig(0)),
        (|it| it.operators[0].enr_signature[64] = 9, WalletSignature::OperatorEnr(0)),
        (|it| it.operators[0].address = AddressText::default(), WalletSignature::OperatorConfig(0)),
        (stranger, WalletSignature::OperatorConfig(1)),
        (|it| it.creator.config_signature.clear(), WalletSignature::Creator),
        (|it| it.creator = cluster::Creator::default(), WalletSignature::Creator),
    ];
    for (change, what) in cases {
        let mut definition = signed(FormatVersion::V1_10);
        change(&mut definition);
        assert_eq!(definition.check_signatures(), Err(Error::WalletSignature { what }));
    }
}

#[test]
fn one_unsigned_operator_among_signed_ones_is_refused() {
    let mut definition = signed(FormatVersion::V1_10);
    definition.operators[2] =
        cluster::OperatorEntry { enr: definition.operators[2].enr.clone(), ..Default::default() };
    let what = WalletSignature::OperatorConfig(2);
    assert_eq!(definition.check_signatures(), Err(Error::WalletSignature { what }));
}

#[test]
fn a_creator_may_sign_for_operators_without_wallets() {
    let mut definition = sample::cluster(4, 1).lock.definition;
    definition.creator.address = wallet(9).public_key().address().into();
    let mut definition = definition.with_hashes().expect("it hashes");
    let what = WalletSignature::Creator;
    assert_eq!(definition.check_signatures(), Err(Error::WalletSignature { what }));
    assert_eq!(definition.sign(&network(), &wallet(9)), [what]);
    assert_eq!(definition.check_signatures(), Ok(()));
}

#[test]
fn signatures_hold_on_one_chain_only() {
    let message = TypedMessage::OperatorConfig(Root([7; 32]));
    let address = wallet(1).public_key().address();
    let signature = message.sign(1, &wallet(1));
    assert!(message.is_signed_by(address, 1, &signature));
    assert!(!message.is_signed_by(address, 5, &signature));
    assert!(!TypedMessage::CreatorConfig(Root([7; 32])).is_signed_by(address, 1, &signature));
}

#[test]
fn signatures_for_an_unknown_network_are_refused() {
    let mut definition = signed(FormatVersion::V1_10);
    definition.fork_version = eth::Version([1, 2, 3, 4]);
    assert_eq!(definition.check_signatures(), Err(Error::UnknownNetwork(definition.fork_version)));
}

/// These digests must never change, because existing wallet signatures depend on them.
#[test]
fn digests_are_frozen() {
    let root = Root([0xab; 32]);
    let messages = [
        TypedMessage::CreatorConfig(root),
        TypedMessage::OperatorConfig(root),
        TypedMessage::LegacyConfig(root),
        TypedMessage::Enr("enr:-x"),
    ];
    let digests = messages.map(|message| const_hex::encode(message.digest(560_048)));
    assert_eq!(
        digests,
        [
            "de7e39260ca05d407e533c71ce39f607cd778cc41ceb8d254e835b496974af8f",
            "5eb0eff3129d4d56877b9bbc810e9c7bf831101347c340055236eef6907e9f3a",
            "4faccdf4bde8c53991ec324f8e947ff979fcb3382266163dabf779070cdf7839",
            "c02e9bf9a5afac51e1b9cd9074acdf0be0bc5e35d3654eaad0b4b40411cd4b9d"
        ]
    );
}

/// What wallets are shown: the digest above is that of this document.
#[test]
fn documents_for_wallets_are_frozen() {
    let config = TypedMessage::OperatorConfig(Root([0xab; 32])).typed_data(560_048);
    let expected = format!(
        r#"{{"domain":{{"chainId":560048,"name":"Obol","version":"1"}},"message":{{"operator_config_hash":"0x{}"}},"#,
        "ab".repeat(32)
    ) + r#""primaryType":"OperatorConfigHash","types":{"EIP712Domain":[{"name":"name","type":"string"},"#
        + r#"{"name":"version","type":"string"},{"name":"chainId","type":"uint256"}],"#
        + r#""OperatorConfigHash":[{"name":"operator_config_hash","type":"string"}]}}"#;
    assert_eq!(config, expected);
}

#[test]
fn copies_bring_their_signatures_together() {
    let whole = signed(FormatVersion::V1_10);
    let mut copies = [whole.clone(), whole.clone()];
    copies[0].put_signature(WalletSignature::OperatorConfig(1), Vec::new());
    copies[0].put_signature(WalletSignature::Creator, vec![0xee; 65]);
    copies[1].put_signature(WalletSignature::OperatorEnr(2), Vec::new());
    let [mut one, other] = copies;
    let taken = one.merge(&other, &network()).expect("copies of one definition");
    assert_eq!(taken, [WalletSignature::OperatorConfig(1), WalletSignature::Creator]);
    assert_eq!(one.with_hashes(), Ok(whole.clone()));

    let renamed = Definition { name: "other".to_owned(), ..whole.clone() };
    assert_eq!(whole.clone().merge(&renamed, &network()), Err(Error::OtherDefinition));
}

/// An independent implementation of EIP-712, for documents with members of type text, number, address and structure. It hashes
/// the document that the wallet receives.
mod wallet_software {
    use serde_json::Value;
    use sha3::{Digest, Keccak256};

    pub(super) fn digest(document: &Value) -> String {
        let primary = document["primaryType"].as_str().expect("a type");
        let domain = structure(document, "EIP712Domain", &document["domain"]);
        let message = structure(document, primary, &document["message"]);
        const_hex::encode(keccak(&[&[0x19, 0x01], &domain[..], &message[..]].concat()))
    }

    fn structure(document: &Value, name: &str, value: &Value) -> [u8; 32] {
        let mut encoded = keccak(described(document, name).as_bytes()).to_vec();
        for (member, kind) in members(document, name) {
            let value = &value[&member];
            encoded.extend(match kind.as_str() {
                "string" => keccak(value.as_str().expect("a text").as_bytes()),
                "uint256" => word(&value.as_u64().expect("a number").to_be_bytes()),
                "address" => word(&const_hex::decode(value.as_str().expect("a text")).expect("hex")),
                other => structure(document, other, value),
            });
        }
        keccak(&encoded)
    }

    fn described(document: &Value, name: &str) -> String {
        let own = |name: &str| {
            let members =
                members(document, name).into_iter().map(|(member, kind)| format!("{kind} {member}"));
            format!("{name}({})", members.collect::<Vec<_>>().join(","))
        };
        let mut parts: Vec<String> = members(document, name).into_iter().map(|(_, kind)| kind).collect();
        parts.retain(|kind| document["types"].get(kind).is_some());
        parts.sort();
        parts.dedup();
        parts.iter().fold(own(name), |text, part| text + &own(part))
    }

    fn members(document: &Value, name: &str) -> Vec<(String, String)> {
        let text = |member: &Value, what: &str| member[what].as_str().expect("a text").to_owned();
        let members = document["types"][name].as_array().expect("a type").iter();
        members.map(|member| (text(member, "name"), text(member, "type"))).collect()
    }

    fn word(bytes: &[u8]) -> [u8; 32] {
        let mut word = [0; 32];
        word[32 - bytes.len()..].copy_from_slice(bytes);
        word
    }

    fn keccak(bytes: &[u8]) -> [u8; 32] {
        Keccak256::digest(bytes).into()
    }
}

/// The standard's own example, and then what operators' wallets are shown.
#[test]
fn wallets_sign_what_they_are_shown() {
    let person = |name: &str, wallet: &str| serde_json::json!({ "name": name, "wallet": wallet });
    let member = |name: &str, kind: &str| serde_json::json!({ "name": name, "type": kind });
    let mail = serde_json::json!({
        "types": {
            "EIP712Domain": [
                member("name", "string"), member("version", "string"), member("chainId", "uint256"),
                member("verifyingContract", "address"),
            ],
            "Person": [member("name", "string"), member("wallet", "address")],
            "Mail": [member("from", "Person"), member("to", "Person"), member("contents", "string")],
        },
        "primaryType": "Mail",
        "domain": {
            "name": "Ether Mail", "version": "1", "chainId": 1,
            "verifyingContract": "0xCcCCccccCCCCcCCCCCCcCcCccCcCCCcCcccccccC",
        },
        "message": {
            "from": person("Cow", "0xCD2a3d9F938E13CD947Ec05AbC7FE734Df8DD826"),
            "to": person("Bob", "0xbBbBBBBbbBBBbbbBbbBbbbbBBbBbbbbBbBbbBBbB"),
            "contents": "Hello, Bob!",
        },
    });
    let expected = "be609aee343fb3c4b28e1df9e632fca64fcfaede20f02e86244efddf30957bd2";
    assert_eq!(wallet_software::digest(&mail), expected, "EIP-712, example");
    let root = Root([0xab; 32]);
    for message in [
        TypedMessage::CreatorConfig(root),
        TypedMessage::OperatorConfig(root),
        TypedMessage::LegacyConfig(root),
        TypedMessage::Enr("enr:-x"),
    ] {
        let shown = serde_json::from_str(&message.typed_data(560_048)).expect("JSON");
        assert_eq!(wallet_software::digest(&shown), const_hex::encode(message.digest(560_048)));
    }
}
