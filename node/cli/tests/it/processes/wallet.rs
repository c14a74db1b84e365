//! Tests the wallet and the event subscription of `bizra-client` against a real node.

use std::time::Duration;

use bizra_client::{
    Address, Atomic, Client, FileJournal, Journal as _, JournalEntry, Outcome, PayError, Payment, Signer, Wallet,
    WalletOptions, v1,
};
use bizra_transaction::{
    AnyAction, AssetCode, AssetDefinition, AssetId, ChainId, Instruction, KeyList, Powers, Roles, Terms,
};
use ed25519_zebra::SigningKey;
use futures::future::join_all;

use crate::common::devnet::Devnet;

pub(super) struct Setup {
    pub(super) devnet: Devnet,
    pub(super) client: Client,
    pub(super) signer: Signer,
    pub(super) to: Address,
}

impl Setup {
    pub(super) async fn new() -> Self {
        let mut devnet = Devnet::make(1, &[]);
        devnet.run(0);
        devnet.wait_ready(0);
        let (client, signer) =
            (Client::connect(&devnet.url(0)).await, Signer::from_key_file(devnet.path("account.key")));
        Self {
            client: client.unwrap(),
            signer: signer.unwrap(),
            to: Signer::from(SigningKey::from([2; 32])).address(),
            devnet,
        }
    }

    /// Opens a wallet whose journal has these payments: ID, amount, nonce and expiry height.
    pub(super) async fn wallet(&self, journal: &str, trust_node: bool, signed: &[(&str, u64, u64, u64)]) -> Wallet {
        let mut journal = FileJournal::open(self.devnet.path(journal)).unwrap();
        for payment in signed {
            journal.append(&[self.entry(*payment).await]).unwrap();
        }
        let options = WalletOptions { journal: Some(Box::new(journal)), trust_node, ..WalletOptions::default() };
        Wallet::open(self.client.clone(), self.signer.clone(), options).await.unwrap()
    }

    pub(super) async fn entry(&self, (id, amount, nonce, expiry_height): (&str, u64, u64, u64)) -> JournalEntry {
        let terms = Terms { chain: ChainId::new("devnet").unwrap(), nonce, fee: 1, expiry_height };
        let bytes = self.signer.sign(&terms, &AnyAction::Transfer { recipient: self.to, amount, memo: &[] }).await;
        JournalEntry { id: id.to_owned(), transaction: hex::encode(bytes.unwrap()), cancels: None }
    }

    pub(super) fn payment(&self, id: &str, amount: u64) -> Payment {
        Payment { id: Some(id.to_owned()), ..Payment::new(self.to, amount) }
    }

    pub(super) async fn received(&self) -> u64 {
        self.client.account(self.to).await.unwrap().balance
    }
}

pub(super) fn reason<T: std::fmt::Debug>(result: Result<T, PayError>) -> String {
    match result {
        Err(PayError::NotApplied { reason, .. }) => reason,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_is_completed_through_an_expiry_and_a_cancellation_and_no_id_pays_twice() {
    let setup = Setup::new().await;
    setup.devnet.wait_height(0, 1);
    let signed = [("expired", 1, 0, 1), ("too much", u64::MAX / 2, 1, 9_000), ("unasked", 10, 2, 9_000)];
    let wallet = setup.wallet("journal", false, &signed).await;
    let paid = join_all([1, 2].map(|_| wallet.pay(setup.payment("new", 100)))).await;
    assert_eq!(paid[0].as_ref().unwrap(), paid[1].as_ref().unwrap());
    wallet.pay(setup.payment("expired", 1)).await.unwrap();
    assert_eq!(reason(wallet.pay(setup.payment("too much", u64::MAX / 2)).await), "InsufficientBalance");
    assert!(matches!(wallet.pay(setup.payment("new", 101)).await, Err(PayError::IdInUse(_))));
    assert_eq!(reason(wallet.pay(Payment::new(setup.to, u64::MAX)).await), "InsufficientBalance");
    assert_eq!(reason(wallet.pay(Payment::new(Address([2; 32]), 1)).await), "InvalidRecipient");
    assert_eq!(reason(wallet.pay(Payment { memo: vec![0; 513], ..Payment::new(setup.to, 1) }).await), "NotSigned");

    std::fs::copy(setup.devnet.path("journal"), setup.devnet.path("copy")).unwrap();
    let reopened = setup.wallet("copy", false, &[]).await;
    assert_eq!(reopened.pay(setup.payment("new", 100)).await.unwrap(), *paid[0].as_ref().unwrap());
    reopened.pay(setup.payment("later", 1_000)).await.unwrap();
    assert_eq!(setup.received().await, 1_111);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_whose_nonce_was_used_moves_to_a_new_one_only_if_the_node_is_trusted() {
    let setup = Setup::new().await;
    setup.wallet("first", false, &[]).await.pay(setup.payment("rival", 1)).await.unwrap();
    let wallet = setup.wallet("untrusting", false, &[("lost", 10, 0, 9_000)]).await;
    assert_eq!(reason(wallet.pay(setup.payment("lost", 10)).await), "NonceTooLow");
    let wallet = setup.wallet("trusting", true, &[("lost", 100, 0, 9_000)]).await;
    wallet.pay(setup.payment("lost", 100)).await.unwrap();
    assert_eq!(setup.received().await, 101);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_and_a_subscription_continue_after_the_node_restarts() {
    let mut setup = Setup::new().await;
    let request = v1::SubscribeRequest { types: vec!["Transferred".to_owned()], ..Default::default() };
    let (mut events, wallet) = (setup.client.events(request).await.unwrap(), setup.wallet("journal", false, &[]).await);
    wallet.pay(setup.payment("first", 1)).await.unwrap();
    assert_eq!(events.next().await.unwrap().unwrap().amount, Some(1));
    let second = setup.wallet("second", false, &[]).await;
    setup.devnet.stop(0);
    let impatient = Payment { timeout: Some(Duration::from_millis(100)), ..setup.payment("second", 2) };
    assert!(matches!(second.pay(impatient).await, Err(PayError::OutcomeUnknown { id, .. }) if id == "second"));
    setup.devnet.run(0);
    second.pay(setup.payment("second", 2)).await.unwrap();
    wallet.pay(setup.payment("third", 3)).await.unwrap();
    for amount in [2, 3] {
        assert_eq!(events.next().await.unwrap().unwrap().amount, Some(amount));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_of_asset_and_coin_payments_survives_a_key_rotation() {
    let setup = Setup::new().await;
    let (client, account, asset) = (&setup.client, setup.signer.address(), AssetId(1));
    let keys = [3, 4, 5].map(|seed| Signer::from(SigningKey::from([seed; 32])));
    let perform = async |instruction: Instruction, co_signers: &[Signer]| {
        let signers = [std::slice::from_ref(&setup.signer), co_signers].concat();
        let context = client.context(account, 9_000).await.unwrap();
        let signed = Atomic::new(account, [instruction.by(account)]).sign(&context, &signers).await.unwrap();
        let outcome = client.execute(&signed, Duration::from_mins(1)).await.unwrap();
        assert!(matches!(&outcome, Outcome::Finalized(receipt) if receipt.failure.is_none()), "{outcome:?}");
    };
    let (code, powers, roles) = (AssetCode::new("EUR").unwrap(), Powers::default(), Roles::all(account));
    perform(Instruction::CreateAsset(AssetDefinition { code, decimals: 2, cap: 1 << 60, powers, roles }), &[]).await;
    perform(Instruction::Mint { asset, recipient: account, amount: 1 << 60 }, &[]).await;
    let in_asset = |id, amount| Payment { asset, ..setup.payment(id, amount) };

    let old = setup.wallet("journal", false, &[]).await;
    // The amount exceeds the account's balance of the coin.
    let before = old.pay(in_asset("before", 1 << 59)).await.unwrap();
    perform(Instruction::SetKeys(KeyList::new(2, keys.iter().map(Signer::address).collect()).unwrap()), &keys).await;
    for payment in [setup.payment("coin", 1), in_asset("revoked", 10)] {
        assert!(
            matches!(old.pay(payment).await, Err(PayError::OutcomeUnknown { cause, .. }) if cause.contains("keys"))
        );
    }

    for (from, to) in [("journal", "rotated"), ("rotated", "restarted")] {
        std::fs::copy(setup.devnet.path(from), setup.devnet.path(to)).unwrap();
        let options = WalletOptions {
            journal: Some(Box::new(FileJournal::open(setup.devnet.path(to)).unwrap())),
            account: Some(account),
            co_signers: vec![keys[2].clone()],
            trust_node: true,
        };
        let wallet = Wallet::open(client.clone(), keys[0].clone(), options).await.unwrap();
        assert_eq!(wallet.pay(in_asset("before", 1 << 59)).await.unwrap(), before);
        for payment in [in_asset("revoked", 10), setup.payment("coin", 1), in_asset("after", 100)] {
            wallet.pay(payment).await.unwrap();
        }
        assert!(matches!(wallet.pay(setup.payment("after", 100)).await, Err(PayError::IdInUse(_))));
        assert_eq!(reason(wallet.pay(in_asset("too much", 1 << 60)).await), "InsufficientBalance");
        let held = client.holding(asset, setup.to, None).await.unwrap().value.balance;
        assert_eq!((held, setup.received().await), ((1 << 59) + 110, 1));
    }
}
