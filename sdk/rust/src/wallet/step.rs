//! Decides what to do with a payment, from a node's responses to all its versions. It does no I/O.

use crate::client::Receipt;

/// Rejections after which the same bytes may be admitted.
const TRANSIENT: [&str; 7] =
    ["Busy", "NonceTaken", "NonceTooHigh", "NotAValidator", "TimedOut", "Unavailable", "VolumeLow"];

/// A node's response to one version.
#[derive(Clone, Debug)]
pub(super) enum Response {
    Finalized(Receipt),
    Pending,
    Rejected(String),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Resend,
    /// The version at this position has a receipt.
    Finalized(usize, Receipt),
    /// Sign the last version again with the same nonce, the current height and the current minimum fee.
    Renew,
    /// The node will not admit the last version, for this reason.
    Blocked(String),
    /// The signers of the last version may not act for the account. That can change, so it may still be applied.
    Unauthorized,
    /// Another transaction used the nonce.
    Superseded,
    /// The nonce was used in a block that the node does not have.
    Pruned,
}

pub(super) fn next(responses: &[Response], has_fixed_fee: bool) -> Step {
    let mut rejections = Vec::new();
    for (version, response) in responses.iter().enumerate() {
        match response {
            Response::Finalized(receipt) => return Step::Finalized(version, receipt.clone()),
            Response::Rejected(reason) => rejections.push(reason.as_str()),
            Response::Pending => {}
        }
    }
    match rejections.last().copied().filter(|_| rejections.len() == responses.len()) {
        None => Step::Resend,
        Some(_) if rejections.contains(&"Pruned") => Step::Pruned,
        Some(_) if rejections.iter().all(|reason| *reason == "NonceTooLow") => Step::Superseded,
        Some(last) if TRANSIENT.contains(&last) || rejections.contains(&"NonceTooLow") => Step::Resend,
        Some("Expired" | "ExpiryTooFar") => Step::Renew,
        Some("FeeTooLow") if !has_fixed_fee => Step::Renew,
        Some("Unauthorized") => Step::Unauthorized,
        Some(last) => Step::Blocked(last.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payment_is_superseded_only_if_every_version_is() {
        let response =
            |text: &&str| if text.is_empty() { Response::Pending } else { Response::Rejected((*text).into()) };
        let cases: [(&[&str], bool, Step); 11] = [
            (&["Unauthorized", "NonceTooLow"], false, Step::Resend),
            (&["Expired", "Unauthorized"], false, Step::Unauthorized),
            (&["NonceTooLow", "NonceTooLow"], false, Step::Superseded),
            (&["", "NonceTooLow"], false, Step::Resend),
            (&["Busy", "NonceTooLow"], false, Step::Resend),
            (&["Pruned", "NonceTooLow"], false, Step::Pruned),
            (&["NonceTaken"], false, Step::Resend),
            (&["Expired", "Expired"], false, Step::Renew),
            (&["FeeTooLow"], false, Step::Renew),
            (&["FeeTooLow"], true, Step::Blocked("FeeTooLow".into())),
            (&["Expired", "InsufficientBalance"], false, Step::Blocked("InsufficientBalance".into())),
        ];
        for (responses, has_fixed_fee, expected) in cases {
            assert_eq!(next(&responses.iter().map(response).collect::<Vec<_>>(), has_fixed_fee), expected);
        }
    }
}
