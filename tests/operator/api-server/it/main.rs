//! Tests the operator against a real etcd, kube-apiserver and the controller manager's garbage collector. A small test
//! kubelet simulates the nodes, with real keys, real key reports and a real admin port over mutual TLS.

#![allow(missing_docs, clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod crash;

mod addresses;
mod advice;
mod argocd;
mod argocd_health;
mod backup;
mod ceremony;
mod changes;
mod chart_names;
mod clients;
mod crashes;
mod drill;
mod dropout;
mod events;
mod flux;
mod gateway;
mod gitops;
mod healing;
mod history;
mod lease;
mod logs;
mod modes;
mod placement;
mod platforms;
mod plugin;
mod policy;
mod pool;
mod projections;
mod recovery;
mod released;
mod retention;
mod rotation;
mod scaling;
mod scoped;
mod settings;
mod soak;
mod tenants;
mod upgrade;
mod validation;
mod validator_objects;
mod warnings;
