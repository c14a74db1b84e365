//! The codec of the gRPC services. It rejects a request whose list is too long, before it allocates the entries: an
//! empty entry takes two bytes in a message, but up to 56 in memory.

use std::any::TypeId;
use std::marker::PhantomData;

use prost::bytes::Buf as _;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost::{DecodeError, Message};
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstDecoder, ProstEncoder};

use crate::v1;

/// Maximum transactions in one message of a client or a relaying node.
pub const TRANSACTIONS_MAX: usize = 1_024;

/// Maximum addresses in one request for accounts. Rate limits count requests, so each must stay cheap.
pub const ADDRESSES_MAX: usize = 100;

/// The field number of the list in every message that has a [`ListLimit`].
const LIST_FIELD: u32 = 1;

#[derive(Clone, Copy)]
struct ListLimit {
    /// What the list contains, for the error message.
    name: &'static str,
    entries_max: usize,
}

impl ListLimit {
    fn of<M: 'static>() -> Option<Self> {
        let limits = [
            (TypeId::of::<v1::SubmitRequest>(), "transactions", TRANSACTIONS_MAX),
            (TypeId::of::<v1::RelayRequest>(), "transactions", TRANSACTIONS_MAX),
            (TypeId::of::<v1::GetAccountsRequest>(), "addresses", ADDRESSES_MAX),
        ];
        let (_, name, entries_max) = limits.into_iter().find(|(message, ..)| *message == TypeId::of::<M>())?;
        Some(Self { name, entries_max })
    }

    /// Stops at the first entry beyond the limit.
    fn check(self, mut message: &[u8]) -> Result<(), Status> {
        let Self { name, entries_max } = self;
        let mut entries = 0;
        while !message.is_empty() {
            let (field, wire_type) = decode_key(&mut message).map_err(|error| malformed(&error))?;
            skip_field(wire_type, field, &mut message, DecodeContext::default()).map_err(|error| malformed(&error))?;

            entries += usize::from(field == LIST_FIELD);
            if entries > entries_max {
                let detail = format!("a request may contain at most {entries_max} {name}; split it");
                return Err(Status::invalid_argument(detail));
            }
        }
        Ok(())
    }
}

/// gRPC specifies this code for a message that cannot be parsed.
fn malformed(error: &DecodeError) -> Status {
    Status::internal(error.to_string())
}

/// Sends messages of type `S`, and receives messages of type `R`.
pub(crate) struct LimitedCodec<S, R>(PhantomData<(S, R)>);

impl<S, R> Default for LimitedCodec<S, R> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<S: Message + 'static, R: Message + Default + 'static> Codec for LimitedCodec<S, R> {
    type Encode = S;
    type Decode = R;
    type Encoder = ProstEncoder<S>;
    type Decoder = LimitedDecoder<R>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> Self::Decoder {
        LimitedDecoder { limit: ListLimit::of::<R>(), unlimited: ProstDecoder::default() }
    }
}

pub(crate) struct LimitedDecoder<R> {
    limit: Option<ListLimit>,
    unlimited: ProstDecoder<R>,
}

impl<R: Message + Default> Decoder for LimitedDecoder<R> {
    type Item = R;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<R>, Status> {
        let Some(limit) = self.limit else { return self.unlimited.decode(buffer) };
        let encoded = buffer.copy_to_bytes(buffer.remaining());
        limit.check(&encoded)?;

        // Decoding from a slice copies the entries. Otherwise, one pending transaction would keep its whole message
        // in memory.
        R::decode(&encoded[..]).map(Some).map_err(|error| malformed(&error))
    }
}
