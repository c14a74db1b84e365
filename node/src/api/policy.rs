//! The JSON forms of the chain's policy and of power limits, for REST responses, events and the CLI.

use bizra_proto::v1;
use serde::Serialize;
use utoipa::ToSchema;

/// Who may become a validator, and what a transaction must pay.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyBody {
    /// `Approval` or `Stake`.
    pub admission: String,
    /// The lowest fee with which a transaction is included, in base units.
    pub minimum_fee: String,
}

impl From<v1::Policy> for PolicyBody {
    fn from(policy: v1::Policy) -> Self {
        Self { admission: policy.admission, minimum_fee: policy.minimum_fee.to_string() }
    }
}

/// The most voting power that an owner's validator can have under admission by approval.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PowerLimitBody {
    /// Address of the owner.
    pub owner: String,
    /// The limit.
    pub power_max: String,
}

impl From<v1::PowerLimit> for PowerLimitBody {
    fn from(limit: v1::PowerLimit) -> Self {
        Self { owner: hex::encode(limit.owner), power_max: limit.power_max.to_string() }
    }
}
