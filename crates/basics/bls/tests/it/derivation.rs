//! Keys that come from a seed (EIP-2333).
//!
//! Nothing here derives one: keys that are split come in keystores, from tools that derived them so. This holds the library
//! that signs with them to the same keys.

use bls::SecretKey;
use blst::min_pk;

/// The EIP's test cases: a seed, its master key, the number of a child, and that one's key.
const CASES: [(&str, &str, u32, &str); 4] = [
    (
        "c55257c360c07c72029aebc1b53c05ed0362ada38ead3e3e9efa3708e53495531f09a6987599d18264c1e1c92f2cf141630c7a3c4ab7c81b2f001698e7463b04",
        "0d7359d57963ab8fbbde1852dcf553fedbc31f464d80ee7d40ae683122b45070",
        0,
        "2d18bd6c14e6d15bf8b5085c9b74f3daae3b03cc2014770a599d8c1539e50f8e",
    ),
    (
        "3141592653589793238462643383279502884197169399375105820974944592",
        "41c9e07822b092a93fd6797396338c3ada4170cc81829fdfce6b5d34bd5e7ec7",
        3_141_592_653,
        "384843fad5f3d777ea39de3e47a8f999ae91f89e42bffa993d91d9782d152a0f",
    ),
    (
        "0099ff991111002299dd7744ee3355bbdd8844115566cc55663355668888cc00",
        "3cfa341ab3910a7d00d933d8f7c4fe87c91798a0397421d6b19fd5b815132e80",
        4_294_967_295,
        "40e86285582f35b28821340f6a53b448588efa575bc4d88c32ef8567b8d9479b",
    ),
    (
        "d4e56740f876aef8c010b86a40d5f56745a118d0906a34e69aec8c0db1cb8fa3",
        "2a0e28ffa5fbbe2f8e7aad4ed94f745d6bf755c51182e119bb1694fe61d3afca",
        42,
        "455c0dc9fccb3395825d92a60d2672d69416be1c2578a87a7a3d3ced11ebb88d",
    ),
];

#[test]
fn keys_from_a_seed_are_those_of_the_eip() {
    for (seed, master, number, child) in CASES {
        let seed = const_hex::decode(seed).expect("hex");
        let derived = min_pk::SecretKey::derive_master_eip2333(&seed).expect("a long seed");
        for (derived, expected) in [(&derived, master), (&derived.derive_child_eip2333(number), child)] {
            let key = SecretKey::from_bytes(&derived.to_bytes()).expect("a key");
            assert_eq!(const_hex::encode(key.to_bytes().as_slice()), expected);
            assert_eq!(key.public_key().to_bytes(), derived.sk_to_pk().to_bytes());
        }
    }
}
