//! Decides when to expand a volume, and to what size. The module is pure.

use k8s_openapi::{
    api::core::v1::PersistentVolumeClaim,
    jiff::{SignedDuration, Timestamp},
};

use super::{labels, pod, quantity::bytes};
use crate::{
    api::{AutoGrowSpec, StorageSpec},
    planted::{self, Bug},
};

const MEBIBYTE: u128 = 1 << 20;
/// Usage, in percent, at which a volume is reported even if it cannot be expanded automatically.
const WARNING_PERCENT: u128 = 90;

/// How full a volume is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeUsage {
    /// Not known.
    Unknown,
    /// The percentage in use.
    Percent(u128),
    /// The node has stopped because the volume is full.
    Full,
}

impl VolumeUsage {
    /// Computes the usage from file system bytes. A total of 0 means unknown.
    pub fn of(total: u64, free: u64) -> Self {
        if total == 0 {
            return Self::Unknown;
        }
        let used = u128::from(total.saturating_sub(free));
        Self::Percent(used * 100 / u128::from(total))
    }

    fn percent(self) -> u128 {
        match self {
            Self::Unknown => 0,
            Self::Percent(percent) => percent,
            Self::Full => 100,
        }
    }
}

/// The decision for a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Growth {
    /// The volume is large enough, or larger than requested, and is left unchanged.
    Enough,
    /// Request this size.
    To(String),
    /// A pending expansion is larger than now desired. Request this size instead.
    BackTo(String),
    /// An expansion is in progress.
    InProgress,
    /// The volume should grow, but not before this time.
    NotBefore(Timestamp),
    /// The volume should grow, but automatic expansion is disabled or has reached its limit.
    NotAllowed,
}

/// Evaluates a bound PVC.
pub fn decide(existing: &PersistentVolumeClaim, storage: &StorageSpec, usage: VolumeUsage, now: Timestamp) -> Growth {
    let status = existing.status.as_ref();
    let bound = status.and_then(|status| status.phase.as_deref()) == Some("Bound");
    let requested = existing
        .spec
        .as_ref()
        .and_then(|spec| spec.resources.as_ref())
        .and_then(|resources| resources.requests.as_ref())
        .and_then(|requests| bytes(&requests.get("storage")?.0));
    // Only a bound PVC can be expanded.
    let (Some(requested), true) = (requested, bound) else { return Growth::Enough };
    let shrinks = |wanted| planted::is(Bug::VolumeShrinks) && wanted < requested;
    if bytes(&storage.size).is_some_and(|wanted| wanted > requested || shrinks(wanted)) {
        return Growth::To(storage.size.clone());
    }
    let capacity = status.and_then(|status| bytes(&status.capacity.as_ref()?.get("storage")?.0));
    if let Some(size) = corrected_size(existing, storage, requested, capacity) {
        return Growth::BackTo(size);
    }
    let Some(auto) = storage.auto_grow.as_ref().filter(|auto| usage.percent() >= threshold(auto)) else {
        return if usage.percent() >= WARNING_PERCENT { Growth::NotAllowed } else { Growth::Enough };
    };
    if capacity.is_some_and(|capacity| capacity < requested) {
        return Growth::InProgress;
    }
    let limit = bytes(&auto.limit).unwrap_or(0);
    let step = requested.saturating_mul(u128::try_from(auto.step_percent).unwrap_or(0)) / 100;
    let target = requested.saturating_add(step.max(MEBIBYTE)).div_ceil(MEBIBYTE).saturating_mul(MEBIBYTE).min(limit);
    if target <= requested {
        return Growth::NotAllowed;
    }
    let grown_at = pod::annotation(&existing.metadata, labels::GROWN_AT).and_then(|at| at.parse::<Timestamp>().ok());
    let pause = SignedDuration::from_secs(i64::from(auto.cool_down_seconds));
    match grown_at.and_then(|at| at.checked_add(pause).ok()).filter(|at| *at > now) {
        Some(at) => Growth::NotBefore(at),
        None if target % MEBIBYTE == 0 => Growth::To(format!("{}Mi", target / MEBIBYTE)),
        // The limit itself, as written in the spec.
        None => Growth::To(auto.limit.clone()),
    }
}

/// The size to request in place of a mistaken one. Until a volume has grown, Kubernetes accepts a smaller request,
/// provided that it exceeds the current capacity. A size that the operator did not request is left unchanged.
fn corrected_size(
    existing: &PersistentVolumeClaim,
    storage: &StorageSpec,
    requested: u128,
    capacity: Option<u128>,
) -> Option<String> {
    let asked = pod::annotation(&existing.metadata, labels::ASKED_SIZE).and_then(bytes);
    let capacity = capacity.filter(|capacity| *capacity < requested && asked == Some(requested))?;
    let wanted = bytes(&storage.size)?;
    let allowed = storage.auto_grow.as_ref().and_then(|auto| bytes(&auto.limit)).unwrap_or(0).max(wanted);
    let least = (capacity / MEBIBYTE + 1) * MEBIBYTE;
    (allowed < requested && least < requested)
        .then(|| if wanted >= least { storage.size.clone() } else { format!("{}Mi", least / MEBIBYTE) })
}

/// True if the usage is high enough to report.
pub fn is_nearly_full(usage: VolumeUsage) -> bool {
    usage.percent() >= WARNING_PERCENT
}

fn threshold(auto: &AutoGrowSpec) -> u128 {
    u128::try_from(auto.threshold_percent).unwrap_or(100)
}

/// The value of the annotation that records an expansion on a PVC.
pub fn grown_at(now: Timestamp) -> String {
    // Whole seconds are enough.
    Timestamp::from_second(now.as_second()).unwrap_or(now).to_string()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::resources::claim;

    fn now() -> Timestamp {
        Timestamp::from_second(1_800_000_000).unwrap()
    }

    fn storage(size: &str, limit: &str) -> StorageSpec {
        let auto = json!({"thresholdPercent": 80, "stepPercent": 25, "limit": limit, "coolDownSeconds": 3600});
        StorageSpec {
            size: size.to_owned(),
            auto_grow: Some(serde_json::from_value(auto).unwrap()),
            ..StorageSpec::default()
        }
    }

    fn bound(requested: &str, capacity: &str) -> PersistentVolumeClaim {
        let storage = StorageSpec { size: requested.to_owned(), ..StorageSpec::default() };
        let mut claim = claim::claim("demo-v0", "default", "demo", "demo-1", &storage);
        let status = json!({"phase": "Bound", "capacity": {"storage": capacity}});
        claim.status = Some(serde_json::from_value(status).unwrap());
        claim
    }

    #[test]
    fn a_volume_grows_by_a_step_at_its_threshold_and_to_its_limit() {
        let storage = storage("1Gi", "1500Mi");
        let decision = |requested: &str, usage| decide(&bound(requested, requested), &storage, usage, now());
        assert_eq!(decision("1Gi", VolumeUsage::Percent(79)), Growth::Enough);
        assert_eq!(decision("1Gi", VolumeUsage::Unknown), Growth::Enough);
        assert_eq!(decision("1Gi", VolumeUsage::Percent(80)), Growth::To("1280Mi".to_owned()));
        assert_eq!(decision("1Gi", VolumeUsage::Full), Growth::To("1280Mi".to_owned()));
        assert_eq!(decision("1280Mi", VolumeUsage::Full), Growth::To("1500Mi".to_owned()));
        assert_eq!(decision("1500Mi", VolumeUsage::Full), Growth::NotAllowed);
        // A volume that was expanded manually beyond the limit is left unchanged.
        assert_eq!(decision("9Gi", VolumeUsage::Percent(10)), Growth::Enough);
        assert_eq!(decision("9Gi", VolumeUsage::Percent(99)), Growth::NotAllowed);
    }

    #[test]
    fn expansions_run_one_at_a_time_with_a_cool_down() {
        let storage = storage("1Gi", "4Gi");
        assert_eq!(decide(&bound("2Gi", "1Gi"), &storage, VolumeUsage::Full, now()), Growth::InProgress);
        let mut grown = bound("2Gi", "2Gi");
        let annotations = grown.metadata.annotations.get_or_insert_default();
        annotations.insert(labels::GROWN_AT.to_owned(), grown_at(now()));
        let later = |seconds: i64| now().checked_add(SignedDuration::from_secs(seconds)).unwrap();
        assert_eq!(decide(&grown, &storage, VolumeUsage::Full, later(3_599)), Growth::NotBefore(later(3_600)));
        assert_eq!(decide(&grown, &storage, VolumeUsage::Full, later(3_600)), Growth::To("2560Mi".to_owned()));
    }

    #[test]
    fn the_size_in_the_spec_is_applied_and_nothing_shrinks() {
        let plain = |size: &str| StorageSpec { size: size.to_owned(), ..StorageSpec::default() };
        assert_eq!(
            decide(&bound("1Gi", "1Gi"), &plain("2Gi"), VolumeUsage::Unknown, now()),
            Growth::To("2Gi".to_owned())
        );
        assert_eq!(decide(&bound("2Gi", "2Gi"), &plain("1Gi"), VolumeUsage::Percent(1), now()), Growth::Enough);
        assert_eq!(decide(&bound("1Gi", "1Gi"), &plain("1Gi"), VolumeUsage::Percent(95), now()), Growth::NotAllowed);
        let mut unbound = bound("1Gi", "1Gi");
        unbound.status = None;
        assert_eq!(decide(&unbound, &plain("2Gi"), VolumeUsage::Unknown, now()), Growth::Enough);
    }

    #[test]
    fn a_mistaken_size_is_corrected_while_the_volume_has_not_grown() {
        let mistaken = |asked: Option<&str>, capacity: &str| {
            let mut claim = bound("100Ti", capacity);
            let annotations = claim.metadata.annotations.get_or_insert_default();
            annotations.extend(asked.map(|asked| (labels::ASKED_SIZE.to_owned(), asked.to_owned())));
            claim
        };
        let plain = |size: &str| StorageSpec { size: size.to_owned(), ..StorageSpec::default() };
        let decision =
            |claim: &PersistentVolumeClaim, storage: &StorageSpec| decide(claim, storage, VolumeUsage::Unknown, now());
        let claim = mistaken(Some("100Ti"), "10Gi");
        assert_eq!(decision(&claim, &plain("20Gi")), Growth::BackTo("20Gi".to_owned()));
        assert_eq!(
            decision(&claim, &plain("10Gi")),
            Growth::BackTo("10241Mi".to_owned()),
            "Kubernetes accepts no smaller size"
        );
        assert_eq!(decision(&claim, &plain("100Ti")), Growth::Enough);
        assert_eq!(decision(&claim, &storage("10Gi", "100Ti")), Growth::Enough, "automatic expansion allows this size");
        assert_eq!(decision(&mistaken(Some("100Ti"), "100Ti"), &plain("10Gi")), Growth::Enough, "it has grown");
        assert_eq!(
            decision(&mistaken(None, "10Gi"), &plain("10Gi")),
            Growth::Enough,
            "the operator did not request this size"
        );
        let mut small = bound("10241Mi", "10Gi");
        small.metadata.annotations.get_or_insert_default().insert(labels::ASKED_SIZE.to_owned(), "10241Mi".to_owned());
        assert_eq!(decision(&small, &plain("10Gi")), Growth::Enough, "it is already the minimum");
    }

    #[test]
    fn usage_is_computed_from_total_and_free_bytes() {
        assert_eq!(VolumeUsage::of(0, 0), VolumeUsage::Unknown);
        assert_eq!(VolumeUsage::of(1_000, 125), VolumeUsage::Percent(87));
        assert_eq!(VolumeUsage::of(1_000, 2_000), VolumeUsage::Percent(0));
    }
}
