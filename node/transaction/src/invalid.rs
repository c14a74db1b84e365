//! Decoding errors that name the broken rule and the action. [`DecodeError`] is released and cannot gain variants.

use std::fmt;

use super::codec::DecodeError;

/// Why a transaction cannot be encoded or decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub struct InvalidTransaction {
    /// The kind of error, which has a stable reason.
    pub error: DecodeError,
    /// The index of the invalid action of a format 2 transaction, from 0.
    pub action: Option<u8>,
    rule: Option<&'static str>,
}

impl InvalidTransaction {
    pub(crate) fn breaks(rule: &'static str) -> Self {
        Self { error: DecodeError::MalformedBody, action: None, rule: Some(rule) }
    }

    pub(crate) fn in_action(self, index: u8) -> Self {
        Self { action: Some(index), ..self }
    }
}

impl From<DecodeError> for InvalidTransaction {
    fn from(error: DecodeError) -> Self {
        Self { error, action: None, rule: None }
    }
}

impl fmt::Display for InvalidTransaction {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(index) = self.action {
            write!(formatter, "action {index}: ")?;
        }
        match self.rule {
            Some(rule) => rule.fmt(formatter),
            None => self.error.fmt(formatter),
        }
    }
}

pub(crate) fn require(holds: bool, rule: &'static str) -> Result<(), InvalidTransaction> {
    if holds { Ok(()) } else { Err(InvalidTransaction::breaks(rule)) }
}
