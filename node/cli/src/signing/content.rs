//! The content of a transaction, as a command passes it on for signing.

use bizra_transaction::AnyAction;

use crate::arguments::Entered;

/// What a transaction does, and the addresses that the user entered for it.
pub(crate) struct Content<'a> {
    pub(crate) action: AnyAction<'a>,
    pub(crate) entered: Vec<Entered>,
}
