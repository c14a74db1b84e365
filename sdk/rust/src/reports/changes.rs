//! The trail of changes to roles, holder settings and keys.

use bizra_proto::v1;
use bizra_proto::v1::statements_client::StatementsClient;
use bizra_transaction::{Address, AssetId, KeyList, TransactionId};

use super::{PAGE_ROWS, Page, Rows, optional, paged};
use crate::assets::{address, read_keys};
use crate::client::Client;
use crate::error::ClientError;

/// What the changes of a trail affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// An account.
    Account(Address),
    /// An issued asset.
    Asset(AssetId),
}

/// A trail of changes.
#[non_exhaustive]
pub struct Changes {
    /// The height at which the trail ends.
    pub height: u64,
    /// The missing history. Empty if the trail is complete.
    pub gaps: Vec<v1::HistoryGap>,
    /// Newest first.
    pub changes: Rows<Change>,
}

/// One applied change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// Height of the block.
    pub height: u64,
    /// Index of the transaction in the block.
    pub index: u32,
    /// Unix time of the block.
    pub time_milliseconds: u64,
    /// The transaction.
    pub transaction_id: TransactionId,
    /// One of the values of [`v1::ControlChange::kind`], such as `MinterSet` or `Frozen`.
    pub kind: String,
    /// The asset, except for `KeysSet`.
    pub asset: Option<AssetId>,
    /// The account that acted.
    pub party: Address,
    /// The account that was affected, except for `Paused` and `Resumed`.
    pub account: Option<Address>,
    /// The new keys, for `KeysSet`.
    pub keys: Option<KeyList>,
    /// The transaction's memo, which anyone may have written.
    pub memo: Vec<u8>,
}

impl Client {
    /// Returns the changes to an account or an asset. This needs a read model.
    pub async fn changes(&self, subject: Subject) -> Result<Changes, ClientError> {
        let client = self.clone();
        let fetch = move |after| {
            let mut request = v1::ListChangesRequest { after, limit: PAGE_ROWS, ..Default::default() };
            match subject {
                Subject::Account(account) => request.account = account.0.to_vec(),
                Subject::Asset(asset) => request.asset = Some(asset.0),
            }
            let client = client.clone();
            async move { client.call(StatementsClient::new(client.channel()).list_changes(request)).await }
        };
        let (first, changes) = paged(fetch).await?;
        Ok(Changes { height: first.height, gaps: first.gaps, changes })
    }
}

impl Page for v1::ListChangesResponse {
    type Row = Change;

    fn gaps(&self) -> &[v1::HistoryGap] {
        &self.gaps
    }

    fn read(self) -> Option<(Vec<Change>, String)> {
        Some((self.changes.into_iter().map(read_change).collect::<Option<_>>()?, self.next))
    }
}

fn read_change(row: v1::ControlChange) -> Option<Change> {
    let party = address(row.party)?;
    Some(Change {
        height: row.height,
        index: row.index,
        time_milliseconds: row.time_milliseconds,
        transaction_id: TransactionId(row.transaction_id.try_into().ok()?),
        kind: row.kind,
        asset: row.asset.map(AssetId),
        party,
        account: optional(row.account).ok()?.map(Address),
        keys: if let Some(keys) = row.keys { Some(read_keys(party, keys)?) } else { None },
        memo: row.memo,
    })
}
