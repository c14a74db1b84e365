//! Networks on loopback with real sockets: frames over mutual TLS, everything that must be refused at the door, and what a
//! peer can cost.

mod budgets;
mod changes;
mod frames;
mod refusals;
mod world;
