//! A client of a BIZRA network, over gRPC. [`Wallet`] makes payments exactly once, [`Client`] queries a node and follows
//! its events, [`Atomic`] combines actions, [`Verifier`] proves an outcome through any node, and
//! [`OfflineReceipt`] proves it without one.
//!
//! ```no_run
//! use bizra_client::{Client, Payment, Signer, Store, Wallet};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect("http://127.0.0.1:27101").await?;
//! let signer = Signer::from_key_file("shop.key")?;
//! let store = Store::open("shop.key.db").await?;
//! let wallet = Wallet::builder(client, signer).store(store).exclusive().open().await?;
//!
//! let to = "bizra132yw8ht5p8cetl2jmvknewjawt9xwzdlrk2pyxlnwjyqrdq0dawq5dznpm".parse()?;
//! let payment = Payment { id: Some("order-17".to_owned()), ..Payment::new(to, 250) };
//! println!("applied at height {}", wallet.pay(payment).await?.height);
//! # Ok(())
//! # }
//! ```

mod action_json;
mod assets;
mod atomic;
mod client;
mod connection;
mod delivery;
mod error;
mod events;
mod height;
mod proxy;
mod receipt;
mod reports;
mod route;
mod signer;
mod wallet;

pub use action_json::{action_from_json, action_to_json};
pub use assets::AtHeight;
pub use atomic::{Atomic, SigningContext, payment_action};
pub use bizra_ledger::{Asset, Holding};
pub use bizra_proto::metadata::{EXACT_HEIGHT, MIN_HEIGHT, events as event_metadata};
pub use bizra_proto::transport::{endpoint, root_cause};
pub use bizra_proto::v1;
pub use bizra_transaction::{
    Address, AssetCode, AssetDefinition, AssetId, Instruction, KeyList, PartyAction, Powers, Roles, SigningRules,
    TransactionId, UnsignedTransaction,
};
pub use client::{Client, Receipt, retry};
pub use connection::{Credentials, Remote, node_url};
pub use delivery::{Agreement, Outcome, random_expiry};
pub use error::ClientError;
pub use events::{Events, Update, WatchError, WatchOptions, Watcher};
pub use proxy::connect_lazy;
pub use receipt::{
    InclusionProof, OfflineReceipt, ProofError, ReceiptError, Unproven, Validators, VerifiedReceipt, Verifier,
};
pub use reports::{Boundary, Change, Changes, ListedHolding, Movement, Period, Rows, Statement, Subject, Unit};
pub use signer::{Signer, SignerError, parse_secret_key};
pub use wallet::{
    Blocker, FileJournal, Journal, JournalEntry, PayError, Payment, PaymentState, PaymentStatus, Request, Store,
    StoreError, StoredPayment, UnknownNonces, Wallet, WalletBuilder, WalletOptions, sponsored,
};
