// The records of payments, and the operations of a store. docs/development/wallet.md specifies both.

import { fromHex } from '../bytes.js';
import { JournalError, REPAIR, StoreError } from '../errors.js';
import { decodeTransaction, hasValidSignature, type Transaction } from '../transaction.js';

export interface Version {
  /** In hex. */
  readonly transaction: string;
  /** On a cancellation, the reason that the payment's outcome will have. */
  readonly cancels?: string | undefined;
}

/** A payment was applied if its outcome has no `reason`. */
export interface Outcome {
  readonly version?: number | undefined;
  readonly height?: string | undefined;
  readonly index?: number | undefined;
  readonly failedAction?: number | undefined;
  readonly reason?: string | undefined;
  readonly detail?: string | undefined;
}

export interface PaymentRecord {
  readonly id: string;
  readonly account: string;
  readonly sender: string;
  /** Undefined if nothing was signed. */
  readonly nonce: bigint | undefined;
  readonly revision: number;
  readonly open: boolean;
  readonly cost: bigint;
  /** Oldest first. The first states the request. */
  readonly versions: readonly Version[];
  readonly fixedFee: boolean;
  readonly outcome: Outcome | undefined;
}

export type SignedRecord = PaymentRecord & { readonly nonce: bigint };

/** Sums up a sender's records from the account's nonce on. */
export interface Position {
  nextNonce: bigint;
  cost: bigint;
  hasOpen: boolean;
}

/** Declares that a sender uses only this store. */
export interface SenderRecord {
  readonly revision: number;
  /** Every lower nonce is stored or accepted. */
  readonly checked: bigint;
  /** A person has accepted every lower nonce. */
  readonly accepted: bigint;
  /** The lowest nonce of a stored payment that an unknown transaction has used. */
  readonly conflict: bigint | undefined;
}

/** Which nonces of a sender a store knows. Its writes behave like those of `Store`. */
export interface NonceIndex {
  /** The path of a SQLite file, or else words such as `in PostgreSQL`. */
  readonly name: string;
  /** Returns the nonce after the highest stored one. */
  nextNonce(sender: string): Promise<bigint>;
  /** Returns the lowest nonce from `nonce` on that has no record. */
  firstUnknown(sender: string, nonce: bigint): Promise<bigint>;
  senderRecord(sender: string): Promise<SenderRecord | undefined>;
  insertSenderRecord(sender: string, record: SenderRecord): Promise<void>;
  updateSenderRecord(sender: string, record: SenderRecord): Promise<void>;
}

/** Where wallets keep their payments. Get one from `openStore`; its methods are for wallets only. */
export interface Store {
  /** True if other processes can add payments. */
  readonly isShared: boolean;
  /** Only a SQL store has one. */
  readonly nonces?: NonceIndex;
  /** Starts a wallet's use, and checks that the store belongs to `chain`. Even after an error, `release` ends it. */
  acquire(chain: string, warn?: (message: string) => void): Promise<void>;
  release(): Promise<void>;
  /** Throws if the store cannot hold this ID. */
  checkId?(id: string): void;
  /** Says that no caller can ask for this finished payment again. */
  forget?(id: string): void;
  get(account: string, ids: readonly string[]): Promise<PaymentRecord[]>;
  /** Both lists are in nonce order. */
  open(sender: string, limit: number): Promise<SignedRecord[]>;
  fromNonce(sender: string, nonce: bigint, limit: number): Promise<SignedRecord[]>;
  position(sender: string, accountNonce: bigint): Promise<Position>;
  /** Throws a `Conflict`, and inserts nothing, if an ID or a nonce is taken. */
  insert(records: readonly PaymentRecord[]): Promise<void>;
  /** Skips the records that have changed since they were read. Throws a `Conflict` if a new nonce is taken. */
  update(records: readonly PaymentRecord[]): Promise<void>;
}

/** The number of records that a wallet reads or writes at a time. */
export const PAGE_SIZE = 1_000;

export class Conflict extends StoreError {
  constructor() {
    super('the store already holds this ID or nonce');
  }
}

export function blankRecord(id: string, account: string, sender: string): PaymentRecord {
  return {
    id,
    account,
    sender,
    nonce: undefined,
    revision: 0,
    open: false,
    cost: 0n,
    versions: [],
    fixedFee: false,
    outcome: undefined,
  };
}

export function isSigned(record: PaymentRecord): record is SignedRecord {
  return record.nonce !== undefined;
}

/** True if the record's nonce is used by an unknown transaction. */
export function isParked({ open, outcome }: PaymentRecord): boolean {
  return !open && !outcome;
}

export function isCanceled(record: PaymentRecord): boolean {
  return versionAt(record, -1).cancels !== undefined;
}

/** A negative index counts from the newest version. */
export function versionAt({ id, versions }: PaymentRecord, index: number): Version {
  const version = versions.at(index);
  if (!version) throw new StoreError(`the record of payment "${id}" lacks a version; ${REPAIR}`);
  return version;
}

export function decodeVersion({ transaction }: Version): Transaction {
  return decodeTransaction(fromHex(transaction));
}

export function withOutcome<R extends PaymentRecord>(record: R, outcome: Outcome): R {
  return { ...record, open: false, cost: outcome.reason === undefined ? record.cost : 0n, outcome };
}

/**
 * Opens a parked record. If a journal has damaged one of its versions, a node would answer `NonceTooLow` although the
 * payment was applied. The check is too slow to make on a whole journal.
 */
export function reopened<R extends PaymentRecord>(record: R): R {
  if (record.versions.every((version) => hasValidSignature(decodeVersion(version)))) return { ...record, open: true };
  throw new JournalError(`the journal entry of payment "${record.id}" has a wrong signature`);
}

export async function lookUp(store: Store, account: string, ids: string[]): Promise<Map<string, PaymentRecord>> {
  const records = ids.length > 0 ? await store.get(account, ids) : [];
  return new Map(records.map((record) => [record.id, record]));
}
