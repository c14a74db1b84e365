//! The numbered accounts of the simulated ledger. They have real keys, so clients and owners send real transactions.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bizra_transaction::{Address, Ballot, ChainId, Operation, Terms, Transfer};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

/// The number of accounts that can own validators. It exceeds the number of nodes in any network.
const OWNERS: usize = 112;

/// The client accounts, which follow the owners.
pub(crate) const CLIENTS: std::ops::Range<usize> = OWNERS..OWNERS + 8;

/// Hostile accounts that the genesis funds.
pub(crate) const FUNDED_HOSTILE: std::ops::Range<usize> = CLIENTS.end..CLIENTS.end + 3;

/// A funded hostile account that never pays a fee.
pub(crate) const FEE_EVADER: usize = FUNDED_HOSTILE.end;

/// The accounts that use assets, atomic transactions and key lists.
pub(crate) const TRADERS: std::ops::Range<usize> = FEE_EVADER + 1..FEE_EVADER + 9;

/// The traders that the genesis funds. It funds no later account.
pub(crate) const FUNDED_TRADERS: std::ops::Range<usize> = TRADERS.start..TRADERS.end - 3;

/// Hostile accounts that never have funds. They are the last accounts.
pub(crate) const UNFUNDED_HOSTILE: std::ops::Range<usize> = TRADERS.end..TRADERS.end + 2;

/// All accounts.
pub(crate) const ACCOUNTS: std::ops::Range<usize> = 0..UNFUNDED_HOSTILE.end;

/// The conventional burn address, which is a point of small order.
pub(crate) const ZERO_ADDRESS: Address = Address([0; 32]);

struct Book {
    keys: Vec<(SigningKey, Address)>,
    numbers: BTreeMap<Address, usize>,
}

static BOOK: LazyLock<Book> = LazyLock::new(|| {
    let key = |number: usize| {
        let key = SigningKey::from([number as u8 + 1; 32]);
        let address = Address(VerificationKeyBytes::from(&key).into());
        (key, address)
    };
    let keys: Vec<_> = ACCOUNTS.map(key).collect();
    let numbers = keys.iter().enumerate().map(|(number, (_, address))| (*address, number)).collect();
    Book { keys, numbers }
});

/// The address of an account.
pub(crate) fn address(account: usize) -> Address {
    BOOK.keys[account].1
}

/// The number of an account.
pub(crate) fn account_of(address: Address) -> Option<usize> {
    BOOK.numbers.get(&address).copied()
}

/// Returns the chain ID that transactions use.
pub(crate) fn chain() -> Option<ChainId> {
    ChainId::new("simulated")
}

/// Returns a signed transfer, or no bytes if the arguments are invalid.
pub(crate) fn transfer(from: usize, to: usize, nonce: u64, expiry_height: u64, amount: u64) -> Vec<u8> {
    transfer_to(from, address(to), (nonce, 1, expiry_height), amount)
}

/// Like [`transfer`], to any address and with any fee.
pub(crate) fn transfer_to(
    from: usize,
    recipient: Address,
    (nonce, fee, expiry_height): (u64, u64, u64),
    amount: u64,
) -> Vec<u8> {
    let Some(chain) = chain() else { return Vec::new() };
    let transfer = Transfer { chain, nonce, fee, expiry_height, recipient, amount, memo: &[] };
    transfer.sign(&BOOK.keys[from].0).map_or_default(|bytes| bytes.to_vec())
}

/// Returns a transfer from [`ZERO_ADDRESS`] with a signature of zeros, which ZIP-215 accepts.
pub(crate) fn transfer_from_zero(to: usize, nonce: u64, expiry_height: u64) -> Vec<u8> {
    const SENDER: std::ops::Range<usize> = 34..66;
    let mut bytes = transfer(to, to, nonce, expiry_height, 1);
    let signature = bytes.len().saturating_sub(64)..bytes.len();
    for field in [SENDER, signature] {
        bytes.get_mut(field).unwrap_or_default().fill(0);
    }
    bytes
}

/// A signed ballot of an owner.
pub(crate) fn ballot(owner: usize, nonce: u64, expiry_height: u64, ballot: &Ballot) -> Vec<u8> {
    let Some(chain) = chain() else { return Vec::new() };
    let terms = Terms { chain, nonce, fee: 1, expiry_height };
    terms.sign_ballot(ballot, &BOOK.keys[owner].0).map_or_default(|bytes| bytes.to_vec())
}

/// A signed operation of an owner.
pub(crate) fn operation(owner: usize, nonce: u64, expiry_height: u64, operation: &Operation) -> Vec<u8> {
    let Some(chain) = chain() else { return Vec::new() };
    let terms = Terms { chain, nonce, fee: 1, expiry_height };
    terms.sign(operation, &BOOK.keys[owner].0).map_or_default(|bytes| bytes.to_vec())
}
