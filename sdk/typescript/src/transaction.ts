// Builds, signs and decodes transactions, as docs/wire-format.md specifies.

import { sha256 } from '@noble/hashes/sha2.js';

import { checkRule, inAction, readAction, readKeys, writeAction, writeKeys } from './action-codec.js';
import { COIN, type Action } from './actions.js';
import { Address, distinct } from './address.js';
import { checkU64, concat, equal, fromHex, Reader, toHex, uint, utf8 } from './bytes.js';
import { verifySignature } from './ed25519.js';
import { DecodeError, FormatError, SignerError } from './errors.js';
import { nativeCrypto } from './native.js';
import { signChecked, type Signer } from './signer.js';
import { HEAD_BYTES, TAG_BYTES, type TagLink } from './tag.js';

const FORMAT_1_PREFIX = utf8('bizra/v1/transaction\0');
const FORMAT_2_PREFIX = utf8('bizra/v2/transaction\0');
const ID_PREFIX = utf8('bizra/v1/transaction-id\0');
const FORMAT_1_MAX_BYTES = 708;
const FORMAT_2_MAX_BYTES = 2_000;
const SIGNATURE_BYTES = 64;
const MEMO_MAX_BYTES = 512;
const SIGNERS_MAX = 16;
/** The sender is one of the parties. */
const PARTIES_MAX = 4;
const ACTIONS_MAX = 16;
/** Added to the number of other parties if a tag follows their addresses. */
const HAS_TAG = 128;
/** Set in the first byte of a policy vote that includes a capacity. */
const HAS_CAPACITY = 0x80;
const CAPACITY_BYTES = 17;
const TRANSFER_KIND = 1;
const FIRST_OTHER_KIND = 2;

/** The name and body size of each kind, from `FIRST_OTHER_KIND`. A body without a size starts with its length. */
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

interface Terms {
  chainId: string;
  nonce: bigint;
  fee: bigint;
  expiryHeight: bigint;
}

/** The fields of a transfer to sign. */
export interface TransferFields extends Terms {
  /** Pass it from protocol version 5. Without it, every chain with this chain ID accepts the transfer. */
  genesisHash?: string;
  recipient: Address | string;
  amount: bigint;
  memo?: Memo;
}

/** The fields of a transaction that performs all of its 1 to 16 actions in order, or none. */
export interface AtomicFields extends Terms {
  genesisHash: string;
  /** The account that provides the nonce and pays the fee. */
  sender: Address | string;
  /** The keys that must all sign, in any order. */
  signers: readonly (Address | string)[];
  actions: readonly Action<Address | string>[];
  memo?: Memo;
  tag?: TagLink;
}

interface Envelope extends Readonly<Terms> {
  /** The transaction ID, in hex. */
  readonly id: string;
  readonly sender: Address;
  /** Undefined in format 1. */
  readonly genesisHash: string | undefined;
  /** The keys that sign, in the order of their signatures. */
  readonly signers: readonly Address[];
  readonly tag: TagLink | undefined;
}

export interface TransferBody {
  readonly recipient: Address;
  readonly amount: bigint;
  readonly memo: Uint8Array;
}

type Body =
  | ({ readonly kind: 'Transfer' } & TransferBody)
  | { readonly kind: 'Atomic'; readonly actions: readonly Action[]; readonly memo: Uint8Array }
  | { readonly kind: (typeof OTHER_KINDS)[number][0]; readonly body: Uint8Array };

/** A transaction in format 2 whose `message` each of its `signers` must sign. Signing does not change its `id`. */
export type UnsignedTransaction = Envelope & Body & { readonly message: Uint8Array<ArrayBuffer> };

/** A signed transaction, and its encoding. */
export type Transaction = Envelope & Body & { readonly bytes: Uint8Array };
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
  const { genesisHash } = fields;
  const recipient = Address.parse(fields.recipient);
  const amount = checkU64(fields.amount, 'amount');
  if (genesisHash !== undefined) {
    const payment = { kind: 'Pay', party: sender, asset: COIN, recipient, amount } as const;
    return atomicMessage({ ...fields, genesisHash, sender, signers: [sender], actions: [payment] });
  }

  const header = writeHeader(1, TRANSFER_KIND, sender, fields);
  return concat(FORMAT_1_PREFIX, header, recipient.bytes, uint(amount, 8), writeMemo(fields.memo));
}

export async function signTransfer(signer: Signer, fields: TransferFields): Promise<Transfer> {
  const message = transferMessage(new Address(signer.publicKey), fields);
  const signature = await signChecked(signer, message);
  return decodeTransaction(withSignatures(message, [signature])) as Transfer;
}

/** Encodes an atomic transaction in format 2 without contacting a node. */
export function prepareAtomic(fields: AtomicFields): UnsignedTransaction {
  return decodeMessage(atomicMessage(fields));
}

/** Encodes a message in format 2. Only decoding it checks all rules. */
export function atomicMessage(fields: AtomicFields): Uint8Array {
  const { sender, actions, genesisHash, tag } = fields;
  if (!/^[0-9a-f]{64}$/i.test(genesisHash)) throw new FormatError('genesisHash must be 64 hex digits');
  const signers = distinct(fields.signers);
  const parties = partiesOf(sender, actions, tag);
  checkCounts(signers.length, parties.length, actions.length);

  const indexOf = (party: Address | string) => parties.findIndex((other) => other.equals(party));
  return concat(
    FORMAT_2_PREFIX,
    writeHeader(2, signers.length, sender, fields),
    fromHex(genesisHash),
    uint(parties.length - 1 + (tag ? HAS_TAG : 0), 1),
    ...parties.slice(1).map(({ bytes }) => bytes),
    ...(tag ? [writeTag(tag, indexOf(tag.account))] : []),
    uint(actions.length, 1),
    ...actions.map((action, index) => inAction(index, () => writeAction(action, indexOf(action.party)))),
    writeMemo(fields.memo),
    writeKeys(signers),
  );
}

/** Decodes the message of a transaction in format 2, so that a co-signer can inspect it. */
export function decodeMessage(message: Uint8Array): UnsignedTransaction {
  const unsigned = message.subarray(FORMAT_2_PREFIX.length);
  const [version, signers = 0] = unsigned;
  if (version !== 2 || !equal(message.subarray(0, FORMAT_2_PREFIX.length), FORMAT_2_PREFIX)) {
    throw new DecodeError('UnknownVersion', 'the bytes are not the message of a transaction in format 2');
  }
  return { ...decode(concat(unsigned, new Uint8Array(signers * SIGNATURE_BYTES))), message: Uint8Array.from(message) };
}

/** Signs with `signers`, and adds the co-signers' `signatures` over the message. Both may be in any order. */
export async function signTransaction(
  { message, signers: keys }: UnsignedTransaction,
  signers: readonly Signer[],
  signatures: readonly Uint8Array[] = [],
): Promise<Transaction> {
  const parts: Uint8Array[] = [];
  for (const key of keys) {
    const signer = signers.find(({ publicKey }) => equal(publicKey, key.bytes));
    const signature = signer
      ? await signChecked(signer, message)
      : signatures.find((candidate) => verifySignature(key.bytes, message, candidate));
    if (!signature) {
      throw new SignerError(`${String(key)} has not signed; pass its signer, or its signature over this exact message`);
    }
    parts.push(signature);
  }
  return decodeTransaction(withSignatures(message, parts));
}

/** Turns a message into a transaction. The prefixes of both formats have the same length. */
export function withSignatures(message: Uint8Array, signatures: readonly Uint8Array[]): Uint8Array {
  return concat(message.subarray(FORMAT_1_PREFIX.length), ...signatures);
}

/** Returns the ID of a signed transaction. In format 2, it does not cover the signatures. */
export function transactionId(bytes: Uint8Array): string {
  const covered = bytes[0] === 2 ? bytes.subarray(0, bytes.length - (bytes[1] ?? 0) * SIGNATURE_BYTES) : bytes;
  const input = concat(ID_PREFIX, covered);
  return nativeCrypto?.hash('sha256', input) ?? toHex(sha256(input));
}

/** Decodes a signed transaction. It checks neither the signatures nor the body of a validator owner's operation. */
export function decodeTransaction(encoded: Uint8Array): Transaction {
  const bytes = Uint8Array.from(encoded);
  return { ...withPlainPayment(decode(bytes)), bytes };
}

/** Returns a transfer if format 1 could express the transaction, so that a payment has one kind in both formats. */
function withPlainPayment(transaction: Envelope & Body): Envelope & Body {
  if (transaction.kind !== 'Atomic') return transaction;
  const { actions, ...others } = transaction;
  const [action] = actions;
  if (actions.length > 1 || action?.kind !== 'Pay' || action.asset !== COIN) return transaction;

  const isPlain = [action.party, ...others.signers].every((address) => address.equals(others.sender));
  return isPlain ? { ...others, kind: 'Transfer', recipient: action.recipient, amount: action.amount } : transaction;
}

/** Checks every signature. In either format, only the ledger knows whether the keys may act for an account. */
export function hasValidSignature({ signers, bytes }: Transaction): boolean {
  const reader = new Reader(bytes);
  const unsigned = reader.take(bytes.length - signers.length * SIGNATURE_BYTES);
  const message = concat(bytes[0] === 2 ? FORMAT_2_PREFIX : FORMAT_1_PREFIX, unsigned);
  return signers.every((key) => verifySignature(key.bytes, message, reader.take(SIGNATURE_BYTES)));
}

function writeHeader(format: 1 | 2, kindOrSigners: number, sender: Address | string, terms: Terms): Uint8Array {
  checkTerms(terms.chainId, terms.expiryHeight);
  const numbers = (['nonce', 'fee', 'expiryHeight'] as const).map((name) => uint(checkU64(terms[name], name), 8));
  const chainId = utf8(terms.chainId.padEnd(32, '\0'));
  return concat(Uint8Array.of(format, kindOrSigners), chainId, Address.parse(sender).bytes, ...numbers);
}

function writeMemo(memo: Memo | undefined): Uint8Array {
  const bytes = memoBytes(memo);
  return concat(uint(bytes.length, 2), bytes);
}

function writeTag({ previous, tag }: TagLink, party: number): Uint8Array {
  if (previous.length !== HEAD_BYTES || tag.length !== TAG_BYTES) {
    throw new FormatError(`a head must have ${HEAD_BYTES} bytes, and a tag ${TAG_BYTES}`);
  }
  return concat(uint(party, 1), previous, tag);
}

/** The sender, the other parties in the order of their first action, and the tag's account. */
function partiesOf(sender: Address | string, actions: AtomicFields['actions'], tag: TagLink | undefined): Address[] {
  return distinct([sender, ...actions.map(({ party }) => party), tag?.account ?? sender]);
}

function decode(bytes: Uint8Array): Envelope & Body {
  const reader = new Reader(bytes);
  const version = reader.uint(1);
  const isFormat2 = version === 2;
  const limit = isFormat2 ? FORMAT_2_MAX_BYTES : FORMAT_1_MAX_BYTES;
  if (bytes.length > limit) {
    throw new DecodeError('TooLarge', `the signed transaction has ${bytes.length} bytes; at most ${limit} are allowed`);
  }
  if (version !== 1 && !isFormat2) throw new DecodeError('UnknownVersion', `format ${version} is not supported`);

  const kindOrSigners = reader.uint(1);
  const chainId = reader.padded(32);
  const sender = new Address(reader.take(32));
  const terms = { chainId, nonce: reader.u64(), fee: reader.u64(), expiryHeight: reader.u64() };

  const genesisHash = isFormat2 ? toHex(reader.take(32)) : undefined;
  const parties = isFormat2 ? readParties(reader, sender) : undefined;
  const body = parties ? readActions(reader, parties, kindOrSigners) : readBody(reader, kindOrSigners);
  const signers = isFormat2 ? readKeys(reader, kindOrSigners) : [sender];
  reader.take(signers.length * SIGNATURE_BYTES);
  reader.end();

  checkTerms(chainId, terms.expiryHeight);
  return { id: transactionId(bytes), sender, ...terms, genesisHash, signers, tag: parties?.tag, ...body };
}

interface Parties {
  parties: [sender: Address, ...others: Address[]];
  tag?: TagLink;
}

function readParties(reader: Reader, sender: Address): Parties {
  const othersAndFlag = reader.uint(1);
  const others = Array.from({ length: othersAndFlag % HAS_TAG }, () => new Address(reader.take(32)));
  const parties: Parties['parties'] = [sender, ...others];
  if (othersAndFlag < HAS_TAG) return { parties };

  const account = parties[reader.uint(1)];
  checkRule(account, "the tag's party is not listed");
  return { parties, tag: { account, previous: reader.take(HEAD_BYTES), tag: reader.take(TAG_BYTES) } };
}

/** Reads the actions and the memo of format 2. */
function readActions(reader: Reader, { parties, tag }: Parties, signers: number): Body {
  const count = reader.uint(1);
  checkCounts(signers, parties.length, count);

  const actions: Action[] = [];
  for (let index = 0; index < count; index++) {
    const kind = reader.uint(1);
    const party = parties[reader.uint(1)];
    checkRule(party, `the party of action ${index} is not listed`);
    if (OTHER_KINDS[kind - FIRST_OTHER_KIND]) {
      checkRule(count === 1 && parties.length === 1, "an owner's operation must be the only action, and the sender's");
      const body = readBody(reader, kind);
      checkRule(readMemo(reader).length === 0, "an owner's operation cannot have a memo");
      return body;
    }
    actions.push(inAction(index, () => readAction(reader, kind, party)));
  }

  const expected = partiesOf(parties[0], actions, tag);
  const isCanonical = parties.every((party, index) => expected[index]?.equals(party));
  checkRule(isCanonical, 'the parties must be listed once, in the order of their first action');
  return { kind: 'Atomic', actions, memo: readMemo(reader) };
}

function readMemo(reader: Reader): Uint8Array {
  const length = reader.uint(2);
  checkMemoLength(length);
  return reader.take(length);
}

function readBody(reader: Reader, kind: number): Body {
  if (kind === TRANSFER_KIND) {
    return { kind: 'Transfer', recipient: new Address(reader.take(32)), amount: reader.u64(), memo: readMemo(reader) };
  }

  const other = OTHER_KINDS[kind - FIRST_OTHER_KIND];
  if (!other) throw new DecodeError('UnknownKind', `kind ${kind} is not supported`);
  const [name, size] = other;

  const start = reader.offset;
  const [first = 0] = reader.take(size ?? reader.uint(1));
  if (name === 'UpdatePolicy' && first & HAS_CAPACITY) reader.take(CAPACITY_BYTES);
  return { kind: name, body: reader.since(start) };
}

function checkCounts(signers: number, parties: number, actions: number): void {
  checkRule(signers >= 1 && signers <= SIGNERS_MAX, `a transaction must have 1 to ${SIGNERS_MAX} signers`);
  checkRule(parties <= PARTIES_MAX, `a transaction can have at most ${PARTIES_MAX - 1} parties besides its sender`);
  checkRule(actions >= 1 && actions <= ACTIONS_MAX, `a transaction must have 1 to ${ACTIONS_MAX} actions`);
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
