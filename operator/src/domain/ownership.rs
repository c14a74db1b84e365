//! Determines who controls an object.

use kube::{Resource, api::ObjectMeta};

/// Who controls an existing object that has a desired name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// Controlled by the owner.
    Ours,
    /// Controlled by an earlier object of the same kind and name. The garbage collector will delete it.
    Former,
    /// Controlled by another object, or by none.
    Foreign,
}

/// Classifies the object with this metadata relative to `owner`.
pub fn ownership<K: Resource<DynamicType = ()>>(object: &ObjectMeta, owner: &K) -> Ownership {
    let Some(controller) = object.owner_references.iter().flatten().find(|owner| owner.controller == Some(true)) else {
        return Ownership::Foreign;
    };
    if Some(&controller.uid) == owner.meta().uid.as_ref() {
        Ownership::Ours
    } else if controller.kind == K::kind(&()) && Some(&controller.name) == owner.meta().name.as_ref() {
        Ownership::Former
    } else {
        Ownership::Foreign
    }
}
