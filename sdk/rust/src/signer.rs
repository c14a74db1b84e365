//! Signers: a public key, and a function that signs for it.

use std::error::Error;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use bizra_proto::ceremony::decode_hex;
use bizra_proto::text;
use bizra_transaction::{
    Address, AnyAction, DecodeError, InvalidTransaction, Terms, UnsignedTransaction, WrongSignature,
};
use bytes::Bytes;
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use futures::future::{BoxFuture, FutureExt as _, ready, try_join_all};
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
    /// The transaction breaks a rule of format 2.
    #[error(transparent)]
    Invalid(#[from] InvalidTransaction),
    /// The transaction needs format 2, and the context has no genesis hash.
    #[error("a transaction with assets, several actions or changed keys needs protocol version 5 and the genesis hash")]
    NoGenesisHash,
    /// The signing function failed.
    #[error("the signer failed: {0}")]
    Failed(Box<dyn Error + Send + Sync>),
    /// The signing function used another key or algorithm.
    #[error(transparent)]
    WrongSignature(#[from] WrongSignature),
}

/// Signs with one key.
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
        let file = text::read_bytes(path, text::FILE_MAX_BYTES).map(Zeroizing::new).map_err(|error| error.to_string());
        let key = file.and_then(|file| parse_secret_key(&file));
        key.map(Self::from).map_err(|error| SignerError::Key(format!("{}: {error}", path.display())))
    }

    /// The public key. It is also the address of the account whose first key it is.
    pub fn address(&self) -> Address {
        self.address
    }

    /// Signs a transaction in format 1, and checks the signature. It is valid on every chain with this chain ID, so
    /// prefer [`SigningContext::prepare`](crate::SigningContext::prepare) and [`Self::sign_all`].
    pub async fn sign(&self, terms: &Terms, action: &AnyAction<'_>) -> Result<Bytes, SignerError> {
        Self::sign_all(std::slice::from_ref(self), &UnsignedTransaction::new(self.address, terms, action)?).await
    }

    /// Asks the signers that the transaction lists, all at once, and checks their signatures.
    pub async fn sign_all(signers: &[Self], unsigned: &UnsignedTransaction) -> Result<Bytes, SignerError> {
        let find = |key: &Address| signers.iter().find(|signer| signer.address == *key).ok_or(WrongSignature(*key));
        let listed = unsigned.signers().iter().map(find).collect::<Result<Vec<_>, _>>()?;

        let requests: Vec<_> = listed.iter().map(|signer| (signer.sign)(unsigned.message().to_vec())).collect();
        let signatures = try_join_all(requests).await.map_err(SignerError::Failed)?;
        Ok(unsigned.attach_all(&signatures)?)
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
    const HEX_LENGTH: usize = 64;
    /// The hex digits in base64, with or without a newline.
    const BASE64_LENGTH: usize = 88;

    let is_hex = |text: &str| text.len() == HEX_LENGTH && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if text.strip_prefix("0x").is_some_and(is_hex) {
        "it begins with 0x; remove the prefix"
    } else if is_hex(text) {
        "it has digits in upper case; write them in lower case"
    } else if text.len() == BASE64_LENGTH && text.ends_with('=') {
        "it is base64-encoded, as in a Secret; decode it with `base64 -d`"
    } else {
        "it does not contain 64 lower-case hex digits, as written by `keygen`"
    }
}
