//! Keeps a node from returning to an image that can no longer run on its volume or its chain. Performs no I/O.
//!
//! The status lists the latest images that have started on the volume. An image is too old once the node reports a
//! protocol version or database format that the image lacks, or once the image itself exits for that reason. If the
//! spec asks for such an image, whether by a user's revert or an automatic rollback, the pod keeps a newer one.

use bizra_proto::{exit::ExitReason, v1::NodeStatus};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::observe::Observed;
use crate::{
    api::{BizraNode, Code, ImageSpec, USED_IMAGES_MAX, UsedImage},
    domain::{conditions::Reason, quorum::container_runs, termination},
    resources::{
        node::{image_reference, parse_image},
        pod,
    },
};

/// How release ea1cc75 fails on a newer database, with `StorageFailed`.
const UNKNOWN_FAMILIES: &str = "Column families not opened";

/// The images that have started on the node's volume, including the current pod's. The most recent comes first.
pub fn used(node: &BizraNode, observed: &Observed) -> Vec<UsedImage> {
    let volume = observed.claim.as_ref().and_then(kube::ResourceExt::uid);
    let status = node.status.as_ref().filter(|status| volume.is_none() || status.volume_id == volume);
    let mut images = status.map_or_default(|status| status.images.clone());
    if let Some(pod) = &observed.pod {
        record_pod_image(&mut images, pod, observed.reported.status());
    }
    images
}

/// Moves the pod's image to the front once it has started, and marks the images that have turned out to be too old.
fn record_pod_image(images: &mut Vec<UsedImage>, pod: &Pod, polled: Option<&NodeStatus>) {
    let Some((reference, container)) = pod::image(pod).zip(pod::node_status(pod)) else { return };
    let exit = termination::last_reason(container);
    if exit.is_none() && !container_runs(pod) {
        return;
    }

    let known = images.iter().position(|used| used.image == reference).map(|index| images.remove(index));
    let mut current = known.unwrap_or_else(|| UsedImage { image: reference.to_owned(), ..UsedImage::default() });
    // A node reports its versions only once consensus has started.
    if let Some(polled) = polled.filter(|polled| polled.supported_protocol_version > 0) {
        let (format, supported_format) = database_formats(polled);
        current.protocol_version = Some(polled.supported_protocol_version.into());
        current.database_format = Some(supported_format.into());
        current.too_old = false;
        // This image works, so an image that never reported its versions is no longer needed as a fallback.
        images.retain(|used| used.too_old || used.protocol_version.is_some());
        let lacks = |supported: Option<i64>, needed: u32| supported.is_some_and(|supported| supported < needed.into());
        for used in images.iter_mut() {
            used.too_old |=
                lacks(used.protocol_version, polled.protocol_version) || lacks(used.database_format, format);
        }
    }

    if !container_runs(pod) && exit.is_some_and(|exit| is_too_old(&exit)) {
        current.too_old = true;
        let is_no_newer = |used: &UsedImage| {
            used.protocol_version.is_some()
                && used.protocol_version <= current.protocol_version
                && used.database_format <= current.database_format
        };
        for used in images.iter_mut() {
            used.too_old |= is_no_newer(used);
        }
    }

    images.insert(0, current);
    images.truncate(USED_IMAGES_MAX);
}

/// The format of a node's database, and the newest one that its binary reads. Two releases report neither: ea1cc75 has
/// format 1, and 072e8a8, which added protocol version 3, has format 2.
pub fn database_formats(polled: &NodeStatus) -> (u32, u32) {
    match (polled.supported_database_format, polled.supported_protocol_version) {
        (0, ..=2) => (1, 1),
        (0, _) => (2, 2),
        (supported, _) => (polled.database_format, supported),
    }
}

fn is_too_old(exit: &Reason) -> bool {
    exit.code == Code::DatabaseTooNew
        || termination::is(exit, ExitReason::UpgradeRequired)
        || exit.message.contains(UNKNOWN_FAMILIES)
}

/// If `wanted` is too old and a newer image is known, returns that image and the reason to report.
pub fn substitute(node: &BizraNode, images: &[UsedImage], wanted: &ImageSpec) -> Option<(ImageSpec, Reason)> {
    let reference = image_reference(wanted);
    images.iter().find(|used| used.image == reference && used.too_old)?;
    let kept = &images.iter().find(|used| !used.too_old)?.image;
    let message = format!(
        "{} cannot return to image {reference}, which lacks its database format or the chain's protocol version, so it keeps image {kept}; set spec.image to that image or a later one",
        node.name_any()
    );
    Some((ImageSpec { pull_policy: wanted.pull_policy, ..parse_image(kept) }, Reason::new(Code::ImageTooOld, message)))
}

/// Why this node will not run an image, according to its status.
pub fn refusal(node: &BizraNode, image: &ImageSpec) -> Option<Reason> {
    substitute(node, &node.status.as_ref()?.images, image).map(|(_, reason)| reason)
}

#[cfg(test)]
#[path = "images_tests.rs"]
mod tests;
