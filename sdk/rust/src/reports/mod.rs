//! Statements, holdings, holders and the trail of changes. Each call reads the first page, and returns a stream that
//! reads the others as it is consumed. Transient failures are retried for about ten seconds.

mod changes;
mod holdings;
mod statement;

use bizra_proto::v1;
use bizra_transaction::{Address, AssetCode, AssetId};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use tonic::Code;

pub use changes::{Change, Changes, Subject};
pub use holdings::ListedHolding;
pub use statement::{Boundary, Movement, Period, Statement};

use crate::assets::address;
use crate::client::retry;
use crate::error::ClientError;

/// The largest page that a node serves.
const PAGE_ROWS: u32 = 1_000;

/// The rows of a report. The stream ends after its first error.
pub type Rows<T> = BoxStream<'static, Result<T, ClientError>>;

/// What an amount counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unit {
    /// The asset or the coin.
    pub asset: AssetId,
    /// The code, which is not unique. The coin has none.
    pub code: Option<AssetCode>,
    /// The number of decimal places.
    pub decimals: u8,
    /// The account that created the asset. The coin has none.
    pub issuer: Option<Address>,
}

impl Unit {
    fn read(unit: Option<v1::AssetUnit>) -> Option<Self> {
        let v1::AssetUnit { asset, code, decimals, issuer } = unit?;
        let asset = AssetId(asset);
        let decimals = decimals.try_into().ok()?;
        if asset == AssetId::COIN {
            return Some(Self { asset, code: None, decimals, issuer: None });
        }
        Some(Self { asset, code: Some(AssetCode::new(&code)?), decimals, issuer: Some(address(issuer)?) })
    }
}

/// One response of a listing.
trait Page: Clone + Send + 'static {
    type Row: Send + 'static;

    /// The rows and the cursor of the next page, or `None` if the page is malformed.
    fn read(self) -> Option<(Vec<Self::Row>, String)>;

    fn gaps(&self) -> &[v1::HistoryGap] {
        &[]
    }
}

/// Returns the first page and the rows of all pages. `fetch` requests the page after a cursor.
async fn paged<P: Page, F>(
    fetch: impl Fn(String) -> F + Clone + Send + Sync + 'static,
) -> Result<(P, Rows<P::Row>), ClientError>
where
    F: Future<Output = Result<P, ClientError>> + Send + 'static,
{
    let first = retry(|| fetch(String::new())).await?;
    let (rows, next) = first.clone().read().ok_or_else(malformed)?;

    let known_gaps = first.gaps().to_vec();
    let later = stream::try_unfold(next, move |after| {
        let fetch = fetch.clone();
        let known_gaps = known_gaps.clone();
        async move {
            if after.is_empty() {
                return Ok::<_, ClientError>(None);
            }

            let page = retry(|| fetch(after.clone())).await?;
            if page.gaps().iter().any(|gap| !known_gaps.contains(gap)) {
                let message = "history was pruned during the listing; request it again".to_owned();
                return Err(ClientError::Status { code: Code::OutOfRange, message });
            }

            let (rows, next) = page.read().filter(|(_, next)| *next != after).ok_or_else(malformed)?;
            Ok(Some((stream::iter(rows).map(Ok::<_, ClientError>), next)))
        }
    });

    Ok((first, stream::iter(rows).map(Ok).chain(later.try_flatten()).boxed()))
}

fn malformed() -> ClientError {
    ClientError::InvalidResponse("a malformed page".to_owned())
}

/// Reads an address or an ID that may be empty.
fn optional(bytes: Vec<u8>) -> Result<Option<[u8; 32]>, Vec<u8>> {
    (!bytes.is_empty()).then(|| bytes.try_into()).transpose()
}
