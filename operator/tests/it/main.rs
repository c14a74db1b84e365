//! The operator against a real etcd and kube-apiserver (and the controller manager's garbage collector). The nodes are
//! played by a small kubelet of the test: real keys, real reports, a real admin port over mutual TLS.

#![allow(missing_docs, clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod crash;

mod argocd;
mod argocd_health;
mod ceremony;
mod crashes;
mod dropout;
mod flux;
mod gateway;
mod gitops;
mod healing;
mod lease;
mod logs;
mod modes;
mod placement;
mod platforms;
mod policy;
mod pool;
mod projections;
mod retention;
mod roll;
mod rotation;
mod scoped;
mod upgrade;
mod validation;
