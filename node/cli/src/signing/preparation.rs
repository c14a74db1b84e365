//! Writes a transaction for later signing. Mistakes are reported now, before anyone has signed.

use std::path::Path;

use bizra_client::{Client, sponsored};
use bizra_ledger::RECEIPT_BLOCKS;
use bizra_proto::capacity::Capacity;
use bizra_transaction::{Address, AnyAction};

use super::content::Content;
use super::keyring::{choose_signers, sponsor_of};
use super::review;
use super::terms::TermsArgs;
use crate::files;
use crate::output::OutputArgs;
use crate::termination::CliError;

/// The default expiry of a transaction that may wait for several signers: more than a day at 40 blocks per second.
const APPROVAL_BLOCKS: u64 = 5_000_000;

/// What to prepare.
pub(crate) struct Preparation<'a> {
    pub(crate) account: Address,
    pub(crate) content: Content<'a>,
    /// The capacity that a policy vote includes.
    pub(crate) capacity: Option<Capacity>,
    pub(crate) terms: &'a TermsArgs,
    /// The keys that will sign, or none to use the only possible ones.
    pub(crate) signers: &'a [Address],
}

impl Preparation<'_> {
    /// Writes the bytes to sign, and describes them.
    pub(crate) async fn write(self, client: &Client, file: &Path, output: OutputArgs) -> Result<(), CliError> {
        let sponsor = self.terms.sponsor.as_deref().map(sponsor_of).transpose()?.map(|(address, _)| address);
        let sender = sponsor.unwrap_or(self.account);
        let action = sponsored(self.content.action, self.account, sender).map_err(CliError::failed)?;
        review::refuse_mistakes(Some(client), &action, &self.content.entered).await?;
        let signers = choose_signers(client, sender, sponsor, &action, self.signers).await?;

        let is_plain = signers == [sender] && !matches!(action, AnyAction::Atomic { .. });
        let expiry_blocks = if is_plain { RECEIPT_BLOCKS } else { APPROVAL_BLOCKS };
        let context = self.terms.context(client, sender, &action, expiry_blocks).await?;
        let unsigned = context.prepare(sender, &signers, &action).map_err(CliError::failed)?;
        let unsigned = unsigned.with_capacity(self.capacity).map_err(CliError::failed)?;
        let transaction = unsigned.decode().map_err(CliError::failed)?;
        files::create(file, unsigned.message())?;

        let note =
            "the sender's next transaction takes this nonce, even another prepared file; see --sponsor and --nonce";
        let note = self.terms.nonce.is_none().then_some(note);
        review::show_prepared(&transaction, note, Some(client), output).await
    }
}
