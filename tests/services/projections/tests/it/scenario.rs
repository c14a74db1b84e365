//! Sends atomic transactions with every action to a chain, including the cases that could stop or mislead a projection.

use std::process::Command;

use bizra_proto::ceremony::decode_hex;
use bizra_proto::v1;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_simplex::types::Digest;
use bizra_test_support::named;
use bizra_transaction::{
    Address, AnyAction, AssetCode, AssetDefinition, AssetId, ChainId, Envelope, Instruction, KeyList, PartyAction,
    Powers, Roles, SUPPLY_MAX, Terms, TransactionId, UnsignedTransaction,
};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

/// The key seeds of the accounts. The sponsor sends every transaction.
pub(crate) const ACCOUNTS: [u8; 5] = [SPONSOR, ISSUER, BUYER, SELLER, OUTSIDER];
pub(crate) const SPONSOR: u8 = 101;
pub(crate) const ISSUER: u8 = 102;
pub(crate) const BUYER: u8 = 103;
pub(crate) const SELLER: u8 = 104;
pub(crate) const OUTSIDER: u8 = 105;

/// The memo of every transaction, which is not valid as text.
pub(crate) const MEMO: &[u8] = b"\0'\\.\n\xff";

/// The minimum fee of a devnet.
const FEE: u64 = 1;

fn key(seed: u8) -> SigningKey {
    SigningKey::from([seed; 32])
}

pub(crate) fn address(seed: u8) -> Address {
    Address(VerificationKeyBytes::from(&key(seed)).into())
}

/// The actions of each transaction, in the order of their nonces, and its failure.
fn transactions() -> Vec<(Vec<PartyAction>, &'static str)> {
    let [sponsor, issuer, buyer, seller, outsider] = ACCOUNTS.map(address);
    let [coin, euro, large] = [0, 1, 2].map(AssetId);
    let create = |code, decimals, cap, powers, roles| {
        let code = AssetCode::new(code).unwrap();
        Instruction::CreateAsset(AssetDefinition { code, decimals, cap, powers, roles }).by(issuer)
    };
    let pay = |asset, party, recipient, amount| Instruction::Pay { asset, recipient, amount }.by(party);
    let mint = |asset, recipient, amount| Instruction::Mint { asset, recipient, amount }.by(issuer);
    let burn = |asset, amount| Instruction::Burn { asset, amount }.by(issuer);
    let claw_back =
        |asset, holder, recipient, amount| Instruction::Clawback { asset, holder, recipient, amount }.by(issuer);
    let set_holder =
        |holder, allowed, frozen| Instruction::SetHolder { asset: euro, holder, allowed, frozen }.by(issuer);
    let (allow, freeze) =
        (|holder| set_holder(holder, Some(true), None), |holder, is| set_holder(holder, None, Some(is)));
    let set_asset = |roles, paused| Instruction::SetAsset { asset: euro, roles, paused }.by(issuer);
    let set_keys = |party, threshold, keys| Instruction::SetKeys(KeyList::new(threshold, keys).unwrap()).by(party);
    let (all, unchanged) = (Powers { allowlist: true, freeze: true, clawback: true, pause: true }, Roles::all(None));
    let separate = Roles { administrator: buyer, minter: seller, controller: outsider };
    vec![
        // 0: Assets are created and used in one transaction. Two have the same code.
        (
            vec![
                create("EUR", 2, 1_000_000, all, Roles::all(issuer)),
                create(
                    "LARGE0123456",
                    18,
                    SUPPLY_MAX,
                    Powers { allowlist: false, freeze: false, ..all },
                    Roles::all(issuer),
                ),
                create("EUR", 0, 1, Powers { allowlist: false, clawback: false, ..all }, separate),
                allow(issuer),
                allow(buyer),
                allow(seller),
                mint(euro, buyer, 1_000),
            ],
            "",
        ),
        // 1: One recipient is paid 16 times.
        (vec![pay(coin, sponsor, seller, 5); 16], ""),
        // 2: A sponsored swap, in which the sender is paid too.
        (vec![pay(euro, buyer, seller, 300), pay(coin, seller, buyer, 30), pay(coin, seller, sponsor, 1)], ""),
        // 3: Payments that change nothing.
        (vec![pay(coin, sponsor, sponsor, 7), pay(euro, buyer, buyer, 700), pay(large, buyer, outsider, 0)], ""),
        // 4: The sum of the amounts exceeds 64 bits.
        (
            vec![
                mint(large, buyer, SUPPLY_MAX),
                pay(large, buyer, buyer, SUPPLY_MAX),
                pay(large, buyer, issuer, SUPPLY_MAX),
                burn(large, SUPPLY_MAX),
                mint(large, buyer, SUPPLY_MAX),
                claw_back(large, buyer, buyer, SUPPLY_MAX),
            ],
            "",
        ),
        // 5 and 6: Amounts that no balance can have.
        (vec![mint(large, seller, u64::MAX)], "CapExceeded"),
        (
            vec![pay(coin, sponsor, buyer, 1), pay(large, buyer, seller, 1), pay(coin, buyer, seller, u64::MAX)],
            "InsufficientBalance",
        ),
        // 7 to 9: Freezing leaves the allowlist unchanged, and also applies to an empty holding. Clearing the
        // settings of an unknown holder creates no holding.
        (
            vec![
                freeze(buyer, true),
                freeze(seller, true),
                freeze(outsider, true),
                set_holder(sponsor, Some(false), Some(false)),
            ],
            "",
        ),
        (vec![pay(coin, buyer, seller, 1), pay(euro, seller, buyer, 1)], "HolderFrozen"),
        (vec![claw_back(euro, seller, issuer, 100), burn(euro, 60), freeze(buyer, false), allow(outsider)], ""),
        // 10 and 11: Later changes replace some settings and keep the others.
        (
            vec![
                set_asset(Roles { minter: Some(buyer), ..unchanged }, Some(true)),
                set_keys(issuer, 1, vec![issuer, buyer]),
            ],
            "",
        ),
        (
            vec![
                set_asset(Roles { administrator: Some(seller), controller: Some(outsider), ..unchanged }, None),
                set_keys(issuer, 2, vec![buyer, seller, outsider]),
                set_keys(sponsor, 1, vec![outsider]),
            ],
            "",
        ),
        // 12: A single payment by the sender, with other signers, is stored both as a transfer and as an action.
        (vec![pay(coin, sponsor, buyer, 9)], ""),
    ]
}

/// Sends a plain payment, and waits until it is applied.
pub(crate) fn pay(node: &str, key_file: &str, recipient: &str, amount: u64) {
    let mut command = Command::new(named("BIZRA_NODE_BINARY"));
    command.args(["tx", "send", "--wait", "--node", node, "--key", key_file, "--to", recipient]);
    let output = command.args(["--amount", &amount.to_string()]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Funds the sponsor from the account of `key_file`, sends each transaction in its own block, and returns the last
/// height. The chain must not have any assets yet.
pub(crate) async fn run(node: String, key_file: String) -> i64 {
    tokio::task::block_in_place(|| pay(&node, &key_file, &address(SPONSOR).to_bech32m(), 1_000));
    let mut ledger = LedgerClient::connect(node).await.unwrap();
    let chain = ledger.get_chain(v1::GetChainRequest {}).await.unwrap().into_inner();
    let envelope = Envelope::new(Digest(decode_hex(&chain.genesis_hash).unwrap()), ACCOUNTS.map(address));
    let (chain, mut height) = (ChainId::new(&chain.chain_id).unwrap(), 0);
    for (nonce, (actions, failure)) in (0..).zip(transactions()) {
        let terms = Terms { chain, nonce, fee: FEE, expiry_height: u64::MAX };
        let action = AnyAction::Atomic { actions, memo: MEMO };
        let unsigned = UnsignedTransaction::format_2(address(SPONSOR), &terms, &envelope, &action).unwrap();
        let signed = unsigned.sign_all(&ACCOUNTS.map(key).each_ref()).unwrap();
        let transaction_id = TransactionId::of(&signed).0.to_vec();
        let admission = ledger.submit(v1::SubmitRequest { transactions: vec![signed] }).await.unwrap();
        let found =
            ledger.get_transaction(v1::GetTransactionRequest { transaction_id, wait_milliseconds: 30_000 }).await;
        let found = found.unwrap_or_else(|error| panic!("transaction {nonce}: {error}; {admission:?}"));
        let receipt = found.into_inner().receipt.unwrap();
        assert_eq!(receipt.failure, failure, "transaction {nonce}");
        height = receipt.height;
    }
    height.cast_signed()
}
