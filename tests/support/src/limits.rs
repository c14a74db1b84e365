//! Limits of a few seconds hold only if no other work competes for the CPU. The caller states that with the variable
//! `BIZRA_IDLE_CORES`. Without it, a test prints its measurement and fails only on a halt.

use std::time::Duration;

/// A chain that makes no progress for this long is halted, however busy the machine is.
pub const HALTED_AFTER: Duration = Duration::from_mins(1);

/// Whether the tests have the machine to themselves.
pub fn has_idle_cores() -> bool {
    std::env::var_os("BIZRA_IDLE_CORES").is_some_and(|value| !value.is_empty())
}

/// The limit that applies to this run: `on_idle_cores`, or else one that only detects a halt.
pub fn time_limit(on_idle_cores: Duration) -> Duration {
    if has_idle_cores() { on_idle_cores } else { on_idle_cores.max(HALTED_AFTER) }
}
