//! Signers: an account's address, and a function that signs for it.

use std::error::Error;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use bizra_proto::ceremony::decode_hex;
use bizra_proto::text;
use bizra_transaction::{Address, AnyAction, DecodeError, Terms, UnsignedTransaction, WrongSignature};
use bytes::Bytes;
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use futures::future::{BoxFuture, FutureExt as _, ready};
use zeroize::Zeroizing;

type Signed = Result<[u8; 64], Box<dyn Error + Send + Sync>>;

/// Why a transaction was not signed.
#[derive(Debug, thiserror::Error)]
pub enum SignerError {
    /// The key file is missing or malformed.
    #[error("cannot use key {0}")]
    Key(String),
    /// The transaction is invalid.
    #[error(transparent)]
    Transaction(#[from] DecodeError),
    /// The signing function failed.
    #[error("the signer failed: {0}")]
    Failed(Box<dyn Error + Send + Sync>),
    /// The signing function used another key or algorithm.
    #[error(transparent)]
    WrongSignature(#[from] WrongSignature),
}

/// Signs an account's transactions.
#[derive(Clone)]
pub struct Signer {
    address: Address,
    sign: Arc<dyn Fn(Vec<u8>) -> BoxFuture<'static, Signed> + Send + Sync>,
}

impl Signer {
    /// Uses a function that returns the Ed25519 signature of a message, for example from an HSM or a KMS.
    pub fn new<F>(address: Address, sign: impl Fn(Vec<u8>) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Signed> + Send + 'static,
    {
        Self { address, sign: Arc::new(move |message| sign(message).boxed()) }
    }

    /// Reads a key file of `bizra-node keygen`.
    pub fn from_key_file(path: impl AsRef<Path>) -> Result<Self, SignerError> {
        let path = path.as_ref();
        let file = std::fs::read(path).map(Zeroizing::new).map_err(|error| error.to_string());
        let key = file.and_then(|file| parse_secret_key(&file));
        key.map(Self::from).map_err(|error| SignerError::Key(format!("{}: {error}", path.display())))
    }

    /// The account.
    pub fn address(&self) -> Address {
        self.address
    }

    /// Signs a transaction, and checks the signature.
    pub async fn sign(&self, terms: &Terms, action: &AnyAction<'_>) -> Result<Bytes, SignerError> {
        let unsigned = UnsignedTransaction::new(self.address, terms, action)?;
        let signature = (self.sign)(unsigned.message().to_vec()).await.map_err(SignerError::Failed)?;
        Ok(unsigned.attach(signature)?)
    }
}

impl From<SigningKey> for Signer {
    fn from(key: SigningKey) -> Self {
        let address = Address(VerificationKeyBytes::from(&key).into());
        Self::new(address, move |message| ready(Ok(key.sign(&message).to_bytes())))
    }
}

impl fmt::Debug for Signer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Signer").field(&self.address).finish()
    }
}

/// Parses the content of a key file, in any text encoding. The error does not reveal the content.
pub fn parse_secret_key(file: &[u8]) -> Result<SigningKey, String> {
    let text = Zeroizing::new(text::decode(file).map_err(|error| error.to_string())?);
    let secret = decode_hex::<32>(text.trim()).map(Zeroizing::new).ok_or_else(|| format_hint(text.trim()))?;
    Ok(SigningKey::from(*secret))
}

/// Explains why `text` is not a valid key, without revealing its content.
fn format_hint(text: &str) -> &'static str {
    let is_hex = |text: &str| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if text.strip_prefix("0x").is_some_and(is_hex) {
        "it begins with 0x; remove the prefix"
    } else if is_hex(text) {
        "it has digits in upper case; write them in lower case"
    } else if text.len() == 88 && text.ends_with('=') {
        "it is base64-encoded, as in a Secret; decode it with `base64 -d`"
    } else {
        "it does not contain 64 lower-case hex digits, as written by `keygen`"
    }
}
