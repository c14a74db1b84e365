//! A token issuer for tests. It publishes its keys and, unlike a real identity provider, signs any claims.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use bizra_test_support::certificates::Issued;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use rustls::{ServerConnection, StreamOwned};
use serde_json::{Value, json};

/// Encodes bytes as URL-safe Base64 without padding, as in a JWT.
pub fn base64(bytes: &[u8]) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// A key that signs tokens.
pub struct Key {
    /// The key ID (`kid`) in tokens.
    pub id: String,
    pair: EcdsaKeyPair,
}

impl Key {
    /// Generates a key with this ID.
    pub fn new(id: &str) -> Self {
        let random = SystemRandom::new();
        let document = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, document.as_ref(), &random).unwrap();
        Self { id: id.to_owned(), pair }
    }

    /// Returns the public key as a JWK.
    pub fn public(&self) -> Value {
        let point = &self.pair.public_key().as_ref()[1..];
        json!({
            "kty": "EC", "crv": "P-256", "alg": "ES256", "use": "sig", "kid": self.id,
            "x": base64(&point[..32]), "y": base64(&point[32..]),
        })
    }

    /// Signs these claims with the standard header.
    pub fn sign(&self, claims: &Value) -> String {
        self.sign_with(&json!({"alg": "ES256", "typ": "JWT", "kid": self.id}), &claims.to_string())
    }

    /// Signs an arbitrary header and arbitrary claims text.
    pub fn sign_with(&self, header: &Value, claims: &str) -> String {
        let signed = format!("{}.{}", base64(header.to_string().as_bytes()), base64(claims.as_bytes()));
        let signature = self.pair.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", base64(signature.as_ref()))
    }
}

/// Returns claims that grant a user every scope for five minutes.
pub fn claims(issuer: &str, user: &str) -> Value {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    json!({
        "iss": issuer, "aud": "bizra", "sub": user, "scope": "read events tx:submit tx:stream",
        "iat": now, "nbf": now - 1, "exp": now + 300,
    })
}

/// Publishes keys on loopback.
#[derive(Clone, Debug)]
pub struct Issuer {
    /// The URL of the key set.
    pub jwks_uri: String,
    keys: Arc<Mutex<Vec<Value>>>,
}

impl Issuer {
    /// Publishes these keys until the process exits.
    pub fn start(keys: &[&Key]) -> Self {
        Self::serve(keys, "http://127.0.0.1", |stream| stream)
    }

    /// Like [`Self::start`], but with TLS and under the name `localhost`.
    pub fn start_with_tls(keys: &[&Key], identity: &Issued) -> Self {
        let tls = Arc::new(identity.server_config());
        let encrypt = move |stream| StreamOwned::new(ServerConnection::new(Arc::clone(&tls)).unwrap(), stream);
        Self::serve(keys, "https://localhost", encrypt)
    }

    fn serve<S: Read + Write>(keys: &[&Key], host: &str, wrap: impl Fn(TcpStream) -> S + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let jwks_uri = format!("{host}:{}/keys", listener.local_addr().unwrap().port());
        let issuer = Self { jwks_uri, keys: Arc::default() };
        issuer.publish(keys);
        let published = Arc::clone(&issuer.keys);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten().map(wrap) {
                // One read is enough for a request without a body.
                let _ = stream.read(&mut [0; 4096]);
                let keys = json!({"keys": *published.lock().unwrap_or_else(PoisonError::into_inner)}).to_string();
                let head = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nconnection: close";
                let _ = stream.write_all(format!("{head}\r\ncontent-length: {}\r\n\r\n{keys}", keys.len()).as_bytes());
            }
        });
        issuer
    }

    /// Replaces the published keys.
    pub fn publish(&self, keys: &[&Key]) {
        *self.keys.lock().unwrap_or_else(PoisonError::into_inner) = keys.iter().map(|key| key.public()).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_is_url_safe_and_unpadded() {
        let known = [("", ""), ("f", "Zg"), ("fo", "Zm8"), ("foo", "Zm9v"), ("foob", "Zm9vYg"), ("\u{3ff}~", "z79-")];
        for (text, encoded) in known {
            assert_eq!(base64(text.as_bytes()), encoded);
        }
    }
}
