//! Reads why a node's container exited.

use bizra_proto::exit::{DatabaseTooNew, ExitReason, Termination};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus};

use super::conditions::Reason;
use crate::api::Code;

/// The container's most recent termination, whether current or previous.
pub fn last(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    let now = container.state.as_ref().and_then(|state| state.terminated.as_ref());
    now.or_else(|| container.last_state.as_ref()?.terminated.as_ref())
}

/// The reason and message of the container's most recent termination.
pub fn last_reason(container: &ContainerStatus) -> Option<Reason> {
    last(container).map(|terminated| reason(&container.name, terminated))
}

/// True if a termination has this exit reason.
pub fn is(termination: &Reason, reason: ExitReason) -> bool {
    reason.to_string() == termination.code
}

/// The reason and message from a stopped node's termination message, or else from its exit code.
pub fn reason(container: &str, terminated: &ContainerStateTerminated) -> Reason {
    let code = terminated.exit_code;
    let text = terminated.message.as_deref().unwrap_or_default();
    if code == i32::from(DatabaseTooNew::CODE) {
        let document = serde_json::from_str::<serde_json::Value>(text).unwrap_or_default();
        return Reason::new(Code::DatabaseTooNew, document["message"].as_str().unwrap_or(text));
    }
    if let Ok(Termination { reason, message }) = serde_json::from_str(text) {
        return Reason::new(Code::of(&reason.to_string()), message);
    }
    if let Some(reason) = ExitReason::from_code(code) {
        return Reason::new(Code::of(&reason.to_string()), text);
    }

    let separator = if text.is_empty() { "" } else { ": " };
    Reason::new(Code::ContainerFailed, format!("container {container} exited with code {code}{separator}{text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_exit_code_is_followed_by_the_termination_message_only_if_there_is_one() {
        let mut killed = ContainerStateTerminated { exit_code: 137, ..ContainerStateTerminated::default() };
        assert_eq!(reason("node", &killed).message, "container node exited with code 137");

        killed.message = Some("out of memory".to_owned());
        assert_eq!(reason("node", &killed).message, "container node exited with code 137: out of memory");
    }
}
