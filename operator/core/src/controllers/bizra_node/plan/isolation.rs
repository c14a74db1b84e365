//! Keeps a pod from starting without the network policy that its Network asks for.

use super::Planner;
use crate::{
    api::{Code, NetworkPolicyMode},
    resources::{labels::Component, names},
};

impl Planner<'_> {
    /// Withholds the creation of the pod, and the eviction that precedes one. The validators of an existing chain are
    /// exempt, because the quorum needs them.
    pub(super) fn await_policy(&mut self) {
        let observed = self.observed;
        let mode = observed.network.as_ref().map(|network| network.spec.network_policy.mode);
        if observed.has_policy || mode != Some(NetworkPolicyMode::DefaultDeny) {
            return;
        }
        let is_designated = self.component() == Component::Validator || observed.voters.contains(&self.name);
        if self.has_power() || (is_designated && observed.genesis.is_some()) {
            return;
        }

        let planned = self.plan.steps.len();
        self.plan.steps.retain(|step| !step.write.creates("Pod"));
        let is_withheld = self.plan.eviction.take().is_some() || self.plan.steps.len() < planned;
        if is_withheld && self.plan.blocker.is_none() {
            let network = &self.node.spec.network_ref.name;
            let message = format!(
                "no pod is created until the operator can create NetworkPolicy {}; see the conditions of Network {network}",
                names::network_policy(network)
            );
            self.wait(Code::NetworkPolicyMissing, message);
        }
    }
}
