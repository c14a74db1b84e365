//! The Accounts service, which reads many accounts in one call, and their tags.

use bizra_ledger::Account;
use bizra_proto::v1::accounts_server::Accounts;
use bizra_proto::v1::{self, AccountState, GetAccountsRequest, GetAccountsResponse};
use bizra_transaction::Address;
use tonic::{Request, Response, Status};

use super::grpc::{LedgerService, fixed};

#[tonic::async_trait]
impl Accounts for LedgerService {
    async fn get_accounts(
        &self,
        request: Request<GetAccountsRequest>,
    ) -> Result<Response<GetAccountsResponse>, Status> {
        self.query("GetAccounts", request, async |GetAccountsRequest { addresses }| {
            let addresses: Vec<Address> =
                addresses.iter().map(|bytes| fixed(bytes, "an address").map(Address)).collect::<Result<_, _>>()?;

            self.api.ensure_current().await?;
            let accounts = self.api.read(move |api| api.ledger.accounts(&addresses)).await?;

            let message = |Account { balance, nonce, .. }| AccountState { balance, nonce };
            Ok(GetAccountsResponse { accounts: accounts.into_iter().map(message).collect() })
        })
        .await
    }

    async fn list_tags(&self, request: Request<v1::ListTagsRequest>) -> Result<Response<v1::ListTagsResponse>, Status> {
        self.query("ListTags", request, async |v1::ListTagsRequest { address, from }| {
            Ok(self.api.tags(Address(fixed(&address, "an address")?), from).await?)
        })
        .await
    }

    async fn list_tagged_transactions(
        &self,
        request: Request<v1::ListTaggedTransactionsRequest>,
    ) -> Result<Response<v1::ListTaggedTransactionsResponse>, Status> {
        self.query("ListTaggedTransactions", request, async |request| {
            let account = Address(fixed(&request.address, "an address")?);
            let found = self.api.tagged_transactions(account, request.from, request.limit.max(1)).await?;
            Ok(v1::ListTaggedTransactionsResponse { transactions: found.into_iter().map(Into::into).collect() })
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use bizra_proto::ceremony::GenesisAccount;
    use bizra_proto::codec::ADDRESSES_MAX;
    use bizra_proto::v1::accounts_client::AccountsClient;

    use super::super::testing::OneNode;
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn accounts_are_returned_in_order_and_invalid_requests_are_rejected() {
        let funded = |byte: u8| GenesisAccount { address: Address([byte; 32]).to_string(), balance: byte.to_string() };
        let node = OneNode::start(vec![funded(1), funded(2)]).await;
        let mut client = AccountsClient::connect(node.grpc.clone()).await.unwrap();
        let mut read = async |addresses| client.get_accounts(GetAccountsRequest { addresses }).await;
        let accounts = read([2, 9, 1, 2].map(|byte| vec![byte; 32]).into()).await.unwrap().into_inner().accounts;
        assert_eq!(accounts, [2, 0, 1, 2].map(|balance| AccountState { balance, nonce: 0 }));
        for invalid in [vec![vec![1; 31]], vec![vec![1; 32]; ADDRESSES_MAX + 1]] {
            assert_eq!(read(invalid).await.unwrap_err().code(), tonic::Code::InvalidArgument);
        }
    }
}
