// Builds, signs and decodes transactions, as docs/wire-format.md specifies.

import { sha256 } from '@noble/hashes/sha2.js';

import { Address } from './address.js';
import { checkU64, concat, Reader, toHex, uint, utf8 } from './bytes.js';
import { verifySignature } from './ed25519.js';
import { DecodeError, FormatError } from './errors.js';
import { signChecked, type Signer } from './signer.js';

const SIGNING_PREFIX = utf8('bizra/v1/transaction\0');
const ID_PREFIX = utf8('bizra/v1/transaction-id\0');
const TRANSACTION_MAX_BYTES = 708;
const MEMO_MAX_BYTES = 512;

/** The name and body size of each kind, from kind 2. The body of `RegisterValidator` starts with its length. */
const OTHER_KINDS = [
  ['ReserveStake', 8],
  ['ReleaseStake', 8],
  ['RegisterValidator', undefined],
  ['DeregisterValidator', 0],
  ['ActivateValidator', 136],
  ['DeactivateValidator', 0],
  ['RotateConsensusKey', 136],
  ['ReportEquivocation', 242],
  ['UpdateParameters', 26],
  ['ApproveValidator', 40],
  ['UpdatePolicy', 9],
] as const;

/** Bytes, or text that is encoded as UTF-8. */
export type Memo = string | Uint8Array;

/** The fields of a transfer to sign. */
export interface TransferFields {
  chainId: string;
  nonce: bigint;
  fee: bigint;
  expiryHeight: bigint;
  recipient: Address | string;
  amount: bigint;
  memo?: Memo;
}

interface Envelope {
  /** The transaction ID, in hex. */
  readonly id: string;
  /** The signed transaction. */
  readonly bytes: Uint8Array;
  readonly chainId: string;
  readonly sender: Address;
  readonly nonce: bigint;
  readonly fee: bigint;
  readonly expiryHeight: bigint;
}

export interface TransferBody {
  readonly recipient: Address;
  readonly amount: bigint;
  readonly memo: Uint8Array;
}

type Body =
  | ({ readonly kind: 'Transfer' } & TransferBody)
  | { readonly kind: (typeof OTHER_KINDS)[number][0]; readonly body: Uint8Array };

export type Transaction = Envelope & Body;
export type Transfer = Extract<Transaction, { kind: 'Transfer' }>;

export function memoBytes(memo: Memo = ''): Uint8Array {
  const bytes = typeof memo === 'string' ? utf8(memo) : memo;
  if (!(bytes instanceof Uint8Array)) throw new FormatError('a memo must be a string or a Uint8Array');
  checkMemoLength(bytes.length);
  return Uint8Array.from(bytes);
}

/** Returns a memo as text, or `undefined` if it is not valid UTF-8. */
export function memoText(memo: Uint8Array | undefined): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(memo);
  } catch {
    return undefined;
  }
}

/** Returns the message that the sender of a transfer signs. */
export function transferMessage(sender: Address | string, fields: TransferFields): Uint8Array {
  checkTerms(fields.chainId, fields.expiryHeight);
  const memo = memoBytes(fields.memo);
  const u64 = (name: 'nonce' | 'fee' | 'expiryHeight' | 'amount') => uint(checkU64(fields[name], name), 8);
  const header = [Uint8Array.of(1, 1), utf8(fields.chainId.padEnd(32, '\0')), Address.parse(sender).bytes];
  const body = [Address.parse(fields.recipient).bytes, u64('amount'), uint(memo.length, 2), memo];
  return concat(SIGNING_PREFIX, ...header, u64('nonce'), u64('fee'), u64('expiryHeight'), ...body);
}

export async function signTransfer(signer: Signer, fields: TransferFields): Promise<Transfer> {
  const message = transferMessage(new Address(signer.publicKey), fields);
  const signature = await signChecked(signer, message);
  return decodeTransaction(concat(message.subarray(SIGNING_PREFIX.length), signature)) as Transfer;
}

/** Decodes a signed transaction. It checks neither the signature nor the values in a body other than a transfer's. */
export function decodeTransaction(encoded: Uint8Array): Transaction {
  if (encoded.length > TRANSACTION_MAX_BYTES) {
    throw new DecodeError('TooLarge', `a transaction has at most ${TRANSACTION_MAX_BYTES} bytes`);
  }
  const bytes = Uint8Array.from(encoded);
  const reader = new Reader(bytes);
  const version = reader.uint(1);
  if (version !== 1) throw new DecodeError('UnknownVersion', `encoding version ${version} is not supported`);
  const kind = reader.uint(1);
  const chainId = String.fromCharCode(...reader.take(32)).replace(/\0+$/, '');
  const sender = new Address(reader.take(32));
  const terms = { nonce: reader.u64(), fee: reader.u64(), expiryHeight: reader.u64() };
  const body = readBody(reader, kind);
  reader.take(64);
  reader.end();
  checkTerms(chainId, terms.expiryHeight);
  return { id: toHex(sha256(concat(ID_PREFIX, bytes))), bytes, chainId, sender, ...terms, ...body };
}

/** True if the sender signed the transaction. */
export function hasValidSignature({ sender, bytes }: Transaction): boolean {
  return verifySignature(sender.bytes, concat(SIGNING_PREFIX, bytes.subarray(0, -64)), bytes.subarray(-64));
}

function readBody(reader: Reader, kind: number): Body {
  if (kind === 1) {
    const [recipient, amount, length] = [new Address(reader.take(32)), reader.u64(), reader.uint(2)];
    checkMemoLength(length);
    return { kind: 'Transfer', recipient, amount, memo: reader.take(length) };
  }
  const other = OTHER_KINDS[kind - 2];
  if (!other) throw new DecodeError('UnknownKind', `kind ${kind} is not supported`);
  const start = reader.offset;
  reader.take(other[1] ?? reader.uint(1));
  return { kind: other[0], body: reader.since(start) };
}

function checkMemoLength(length: number): void {
  if (length > MEMO_MAX_BYTES) {
    throw new DecodeError('MemoTooLong', `a memo has at most ${MEMO_MAX_BYTES} bytes, not ${length}`);
  }
}

function checkTerms(chainId: string, expiryHeight: bigint): void {
  if (!/^[a-z0-9-]{1,32}$/.test(chainId)) {
    throw new DecodeError('MalformedChainId', 'a chain ID has 1 to 32 characters from a-z, 0-9 and -');
  }
  if (expiryHeight === 0n) throw new DecodeError('ZeroExpiryHeight', 'the expiry height must not be 0');
}
