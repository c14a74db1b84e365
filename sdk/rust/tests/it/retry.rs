//! The table of the retry decision.

use bizra_ledger::retry::Response::{
    self, Applied, Expired, ExpiryTooFar, Failed, FeeTooLow, Gap, NonceUsed, Pending, Pruned, Refused, Unauthorized,
    Unsent, WrongChain,
};
use bizra_ledger::retry::{Situation, decide};
use serde_json::{Map, Value, json};

const RESPONSES: [Response; 13] = [
    Unsent,
    Applied,
    Failed,
    Pending,
    NonceUsed,
    Pruned,
    Gap,
    Expired,
    ExpiryTooFar,
    FeeTooLow,
    Unauthorized,
    WrongChain,
    Refused,
];

fn words<T: std::fmt::Debug>(items: &[T]) -> String {
    items.iter().map(|item| format!("{item:?}")).collect::<Vec<_>>().join(" ")
}

/// The step in each situation, or one step if they are all the same.
fn steps(responses: &[Response]) -> Value {
    let steps: [_; 16] = std::array::from_fn(|bits| {
        let [is_first, is_cancellation, has_fixed_fee, can_sign] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
        decide(responses, Situation { is_first, is_cancellation, has_fixed_fee, can_sign })
    });
    words(if steps == [steps[0]; 16] { &steps[..1] } else { &steps }).into()
}

/// Every list of one or two responses, and every list of three in which the earlier ones matter.
pub(crate) fn retry() -> Value {
    let mut lists = Vec::new();
    for newest in RESPONSES {
        lists.push(vec![newest]);
        for earlier in RESPONSES {
            lists.push(vec![earlier, newest]);
            if matches!(newest, Failed | NonceUsed | Pruned) {
                lists.extend(RESPONSES.map(|first| vec![first, earlier, newest]));
            }
        }
    }
    let reasons =
        Response::REJECTIONS.map(|(reason, _)| reason).into_iter().chain(["Busy", "NonceTaken", "FromALaterNode"]);
    json!({
        "rejections": reasons.map(|reason| (reason.to_owned(), words(&[Response::of_rejection(reason)]).into())).collect::<Map<_, _>>(),
        "decisions": lists.iter().map(|responses| (words(responses), steps(responses))).collect::<Map<_, _>>(),
    })
}
