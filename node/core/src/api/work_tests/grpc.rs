//! The gRPC methods of the client port, and the relay's.

use std::collections::{BTreeMap, BTreeSet};

use bizra_ledger::events::EventKind;
use bizra_proto::codec::{ADDRESSES_MAX, TRANSACTIONS_MAX};
use bizra_proto::v1;
use bizra_transaction::{FORMAT_2_MAX_BYTES, TransactionId};
use bytes::{Buf as _, BufMut as _, Bytes};
use futures::stream;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{FieldDescriptorProto, FileDescriptorSet};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Endpoint, Server};
use tonic::{Code, Request, Status};
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::{ServerReflectionRequest, ServerReflectionResponse};

use super::{MeasuredNode, Size};
use crate::api::tests::{address, transfer};
use crate::relay::relay_endpoint;
use crate::volume::VolumeState;

const LONG_BYTES: usize = 2 << 20;
const MEDIUM_BYTES: usize = 64 << 10;
const SHORT_BYTES: usize = 4 << 10;

const RELAY: &str = "bizra.node.v1.Relay";
const REFLECTION: &str = "grpc.reflection.v1.ServerReflection/ServerReflectionInfo";

/// A field number that no request uses, and whose key has one byte.
const UNKNOWN_FIELD: u32 = 15;

/// The request that asks a method for the most work.
struct Case {
    method: String,
    size_max_bytes: usize,
    request: Vec<u8>,
    /// The transactions in the request.
    results: usize,
    code: Code,
}

fn case(method: &str, size_max_bytes: usize, request: &impl Message, code: Code) -> Case {
    let method = if method.contains('.') { method.to_owned() } else { format!("bizra.node.v1.{method}") };
    Case { method, size_max_bytes, request: request.encode_to_vec(), results: 0, code }
}

fn submission_cases(transaction_bytes: usize) -> [Case; 4] {
    let transaction = Bytes::from(vec![2; transaction_bytes]);
    let submitted = v1::SubmitRequest { transactions: vec![transaction.clone(); TRANSACTIONS_MAX] };

    // Each change of the trace begins another request to the pool.
    let relay = |trace: u128| v1::RelayedTransaction {
        transaction: transaction.clone(),
        trace_id: trace.to_be_bytes().to_vec(),
    };
    let relayed = v1::RelayRequest { transactions: (0..).map(relay).take(TRANSACTIONS_MAX).collect() };

    let cases = [
        case("Ledger/Submit", LONG_BYTES, &submitted, Code::Ok),
        case("Ledger/SubmitStream", LONG_BYTES, &submitted, Code::Ok),
        case("Submissions/Submit", LONG_BYTES, &submitted, Code::Ok),
        case("Relay/Submit", 2 * LONG_BYTES, &relayed, Code::Ok),
    ];
    cases.map(|case| Case { results: TRANSACTIONS_MAX, ..case })
}

/// The test's node has no checkpoint, certificates, assets or read model, which explains the codes other than `Ok`.
fn query_cases() -> Vec<Case> {
    let account = || address(1).0.to_vec();
    let id = || TransactionId::of(&transfer(0, 1)).0.to_vec();
    let limit = 1_000;

    let transaction = v1::GetTransactionRequest { transaction_id: id(), wait_milliseconds: u32::MAX };
    let accounts = v1::GetAccountsRequest { addresses: vec![account(); ADDRESSES_MAX] };
    let tagged = v1::ListTaggedTransactionsRequest { address: account(), from: 0, limit };
    let outcomes = v1::GetOutcomesRequest { indices: vec![0; TRANSACTIONS_MAX], height: 1 };
    let links = v1::GetEpochLinksRequest { from: 0, limit: 32, changes_only: true };
    let holding = v1::GetHoldingRequest { asset: 1, address: account(), height: 0 };
    let keys = v1::GetAccountKeysRequest { address: account(), height: 0 };
    let statement = v1::GetStatementRequest { account: account(), limit, ..Default::default() };
    let holdings = v1::ListHoldingsRequest { account: account(), limit, ..Default::default() };
    let holders = v1::ListHoldersRequest { asset: 1, limit, ..Default::default() };
    let changes = v1::ListChangesRequest { account: account(), limit, ..Default::default() };
    let types = EventKind::ALL.iter().map(|kind| kind.name().to_owned()).collect();
    let health = tonic_health::pb::HealthCheckRequest { service: "bizra.node.v1.Ledger".to_owned() };
    let file = reflection_request(MessageRequest::FileContainingSymbol("bizra.node.v1.Ledger".to_owned()));

    vec![
        case("Ledger/GetTransaction", LONG_BYTES, &transaction, Code::Ok),
        case("Ledger/GetAccount", LONG_BYTES, &v1::GetAccountRequest { address: account(), height: 1 }, Code::Ok),
        case("Ledger/GetBlock", LONG_BYTES, &v1::GetBlockRequest { height: 1 }, Code::Ok),
        case("Ledger/GetChain", LONG_BYTES, &v1::GetChainRequest {}, Code::Ok),
        case("Ledger/GetProof", LONG_BYTES, &v1::GetProofRequest { transaction_id: id() }, Code::OutOfRange),
        case("Ledger/GetOutcomes", LONG_BYTES, &outcomes, Code::NotFound),
        case("Ledger/GetGenesis", LONG_BYTES, &v1::GetGenesisRequest { offset: 0 }, Code::NotFound),
        case("Ledger/GetEpochLinks", LONG_BYTES, &links, Code::Ok),
        case("Ledger/GetHeaders", LONG_BYTES, &v1::GetHeadersRequest::default(), Code::NotFound),
        case("Ledger/GetCheckpoint", LONG_BYTES, &v1::GetCheckpointRequest::default(), Code::Ok),
        case("Ledger/GetValidator", LONG_BYTES, &v1::GetValidatorRequest { owner: account(), height: 0 }, Code::Ok),
        case("Ledger/GetValidatorSet", LONG_BYTES, &v1::GetValidatorSetRequest::default(), Code::Ok),
        case("Accounts/GetAccounts", MEDIUM_BYTES, &accounts, Code::Ok),
        case("Accounts/ListTags", MEDIUM_BYTES, &v1::ListTagsRequest { address: account(), from: 0 }, Code::Ok),
        case("Accounts/ListTaggedTransactions", MEDIUM_BYTES, &tagged, Code::NotFound),
        case("Assets/GetAsset", MEDIUM_BYTES, &v1::GetAssetRequest { asset: 1, height: 0 }, Code::NotFound),
        case("Assets/ListAssets", MEDIUM_BYTES, &v1::ListAssetsRequest { after: 0, limit: 100 }, Code::Ok),
        case("Assets/GetHolding", MEDIUM_BYTES, &holding, Code::NotFound),
        case("Assets/GetAccountKeys", MEDIUM_BYTES, &keys, Code::Ok),
        case("Statements/GetStatement", MEDIUM_BYTES, &statement, Code::Unimplemented),
        case("Statements/ListHoldings", MEDIUM_BYTES, &holdings, Code::Ok),
        case("Statements/ListHolders", MEDIUM_BYTES, &holders, Code::NotFound),
        case("Statements/ListChanges", MEDIUM_BYTES, &changes, Code::Unimplemented),
        case("Events/Subscribe", SHORT_BYTES, &v1::SubscribeRequest { types, ..Default::default() }, Code::Ok),
        case("Events/Blocks", SHORT_BYTES, &v1::BlocksRequest { from_height: 1, ..Default::default() }, Code::Ok),
        case("grpc.health.v1.Health/Check", SHORT_BYTES, &health, Code::Ok),
        case("grpc.health.v1.Health/Watch", SHORT_BYTES, &health, Code::Ok),
        case(REFLECTION, SHORT_BYTES, &file, Code::Ok),
        case("grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", SHORT_BYTES, &file, Code::Ok),
    ]
}

fn reflection_request(request: MessageRequest) -> ServerReflectionRequest {
    ServerReflectionRequest { host: String::new(), message_request: Some(request) }
}

/// Sends and receives encoded messages.
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

/// A method, as its `.proto` file describes it.
#[derive(Clone)]
struct Method {
    url: String,
    name: String,
    /// True if the responses may never end.
    is_subscription: bool,
    fields: Vec<FieldDescriptorProto>,
}

struct Outcome {
    responses: Vec<Bytes>,
    code: Code,
}

impl Method {
    async fn call(self, requests: Vec<Vec<u8>>) -> Outcome {
        let mut responses = Vec::new();
        let call = async {
            let channel = Endpoint::from_shared(self.url).unwrap().connect().await.unwrap();
            let mut client = tonic::client::Grpc::new(channel);
            client.ready().await.unwrap();

            let requests = Request::new(stream::iter(requests.into_iter().map(Bytes::from)));
            let path = format!("/{}", self.name).parse().unwrap();
            let mut stream = client.streaming(requests, path, Raw).await?.into_inner();
            while !self.is_subscription
                && let Some(response) = stream.message().await?
            {
                responses.push(response);
            }
            Ok::<(), Status>(())
        };
        let code = call.await.map_or_else(|status| status.code(), |()| Code::Ok);
        Outcome { responses, code }
    }
}

/// The methods of all known services, served or not.
fn described_methods(url: &str) -> BTreeMap<String, Method> {
    let sets = [
        v1::FILE_DESCRIPTOR_SET,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ];
    let files: Vec<_> = sets.into_iter().flat_map(|set| FileDescriptorSet::decode(set).unwrap().file).collect();

    let mut messages = BTreeMap::new();
    for file in &files {
        for message in &file.message_type {
            messages.insert(format!(".{}.{}", file.package(), message.name()), &message.field);
        }
    }

    let mut methods = BTreeMap::new();
    for file in &files {
        for service in &file.service {
            for method in &service.method {
                let name = format!("{}.{}/{}", file.package(), service.name(), method.name());
                let is_subscription = method.server_streaming() && !method.client_streaming();
                let fields = messages[method.input_type()].clone();
                methods.insert(name.clone(), Method { url: url.to_owned(), name, is_subscription, fields });
            }
        }
    }
    methods
}

impl MeasuredNode {
    /// Serves the relay, and returns its URL.
    fn serve_relay(&self) -> String {
        let listener = self.server.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());

        let pool = self.node.api.pool.clone();
        let stopping = pool.closed();
        let relay = relay_endpoint(pool, watch::channel(VolumeState::default()).1, watch::channel(true).1, stopping);
        self.serve(Server::builder().add_service(relay).serve_with_incoming(TcpIncoming::from(listener)));
        url
    }

    /// The methods of the services that reflection lists, of reflection itself, and of the relay.
    fn served_methods(&self) -> BTreeMap<String, Method> {
        let mut methods = described_methods(&self.node.grpc);
        let request = reflection_request(MessageRequest::ListServices(String::new())).encode_to_vec();
        let outcome = self.server.block_on(methods[REFLECTION].clone().call(vec![request]));
        let response = ServerReflectionResponse::decode(outcome.responses[0].clone()).unwrap().message_response;
        let Some(MessageResponse::ListServicesResponse(listed)) = response else { unreachable!("{response:?}") };

        methods.retain(|name, _| {
            let (service, _) = name.split_once('/').unwrap();
            let is_listed = listed.service.iter().any(|listed| listed.name == service);
            is_listed || service == RELAY || service.starts_with("grpc.reflection.")
        });
        methods.get_mut(&format!("{RELAY}/Submit")).unwrap().url = self.serve_relay();
        methods
    }

    fn call(&self, method: &Method, variant: &str, request: Vec<u8>, results: usize) -> Outcome {
        let size = Size { bytes: request.len(), results };
        self.measure(&format!("{} with {variant}", method.name), size, method.clone().call(vec![request]))
    }
}

/// As many of the shortest values of a field as fit.
fn repeated(field: u32, wire_type: WireType, bytes: usize) -> Vec<u8> {
    let mut entry = Vec::new();
    encode_key(field, wire_type, &mut entry);
    entry.push(0);
    entry.repeat(bytes / entry.len())
}

/// One value that nearly fills a message.
fn longest(field: u32, bytes: usize) -> Vec<u8> {
    let value = vec![b'x'; bytes - 8];
    let mut message = Vec::new();
    encode_key(field, WireType::LengthDelimited, &mut message);
    encode_varint(value.len() as u64, &mut message);
    [message, value].concat()
}

/// Extends a request with unknown fields, which a server must ignore, to this size or one byte less.
fn padded(request: &[u8], bytes: usize) -> Vec<u8> {
    [request, &repeated(UNKNOWN_FIELD, WireType::Varint, bytes - request.len())].concat()
}

#[test]
fn every_method_does_bounded_work_for_its_densest_legal_message_and_rejects_a_longer_one() {
    let node = MeasuredNode::start();
    let methods = node.served_methods();
    let submissions = [0, FORMAT_2_MAX_BYTES].into_iter().flat_map(submission_cases);
    let cases: Vec<Case> = submissions.chain(query_cases()).collect();

    let covered: BTreeSet<&String> = cases.iter().map(|case| &case.method).collect();
    assert_eq!(covered, methods.keys().collect(), "every method needs a case");

    for Case { method, size_max_bytes, request, results, code } in cases {
        let method = &methods[&method];
        let largest = padded(&request, size_max_bytes);
        let too_long = padded(&request, size_max_bytes + 2);
        for (variant, request) in [("its request", request), ("unknown fields", largest)] {
            let found = node.call(method, variant, request, results).code;
            node.check(found == code, format!("{} with {variant} returns {found:?}", method.name));
        }

        let rejected = node.call(method, "too many bytes", too_long, 0);
        // The library that serves reflection ends the stream without an error.
        let is_ignored = method.name.starts_with("grpc.reflection.") && rejected.responses.is_empty();
        let is_rejected = rejected.code == Code::OutOfRange || is_ignored;
        node.check(is_rejected, format!("{} with too many bytes returns {:?}", method.name, rejected.code));
    }
}

#[test]
fn every_method_does_bounded_work_for_a_message_that_one_field_fills() {
    let node = MeasuredNode::start();
    let methods = node.served_methods();

    for Case { method, size_max_bytes, .. } in submission_cases(0).into_iter().chain(query_cases()) {
        let method = &methods[&method];
        // Numbers allocate nothing.
        let allocates = |field: &&FieldDescriptorProto| {
            matches!(field.r#type(), Type::Bytes | Type::String | Type::Message) || field.label() == Label::Repeated
        };
        for field in method.fields.iter().filter(allocates) {
            let number = field.number().cast_unsigned();
            let many = repeated(number, WireType::LengthDelimited, size_max_bytes);
            node.call(method, &format!("many values of {}", field.name()), many, 0);
            node.call(method, &format!("a long value of {}", field.name()), longest(number, size_max_bytes), 0);
        }
    }
}

#[test]
fn a_stream_reports_its_earlier_results_and_then_the_error_of_an_invalid_message() {
    let node = MeasuredNode::start();
    let methods = node.served_methods();
    let empty_transactions = |count: usize| repeated(1, WireType::LengthDelimited, 2 * count);

    for name in ["Ledger/SubmitStream", "Submissions/Submit", "Relay/Submit"] {
        let method = &methods[&format!("bizra.node.v1.{name}")];
        let call = |requests| node.server.block_on(method.clone().call(requests));
        let alone = call(vec![empty_transactions(1)]);
        assert_eq!(alone.code, Code::Ok, "{name}");

        let invalid = [
            (empty_transactions(TRANSACTIONS_MAX + 1), Code::InvalidArgument),
            (longest(1, 3 * LONG_BYTES), Code::OutOfRange),
            (vec![0xff], Code::Internal),
        ];
        for (message, code) in invalid {
            let outcome = call(vec![empty_transactions(1), Vec::new(), message, empty_transactions(2)]);
            assert_eq!(outcome.code, code, "{name}");

            // The relay also sends its flags, in a response without results.
            let with_results = |responses: &[Bytes]| -> Vec<Bytes> {
                responses.iter().filter(|response| !response.is_empty()).cloned().collect()
            };
            assert_eq!(with_results(&outcome.responses), with_results(&alone.responses), "{name}");
            assert_eq!(with_results(&outcome.responses).len(), 1, "{name}");
        }
    }
}
