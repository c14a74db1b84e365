// Converts between a journal's entries and records.

import type { Address } from '../address.js';
import { JournalError, messageOf } from '../errors.js';
import type { Chain } from '../responses.js';
import type { Transaction } from '../transaction.js';
import { costOf, isSameOrder, orderOf } from '../wallet/order.js';
import type { JournalEntry } from './journal.js';
import { blankRecord, decodeVersion, versionAt, withOutcome, type PaymentRecord, type SignedRecord } from './store.js';

const NO_SIGNATURE = '00'.repeat(64);

export interface Owner {
  account: Address;
  sender: Address;
  chain: Chain;
}

interface LoadedEntry extends Omit<JournalEntry, 'cancels'> {
  /** A database returns null for a missing value. */
  cancels?: string | null | undefined;
}

function withoutSignature(transaction: string): string {
  return transaction && transaction.slice(0, -NO_SIGNATURE.length) + NO_SIGNATURE;
}

/** Returns the entry that records a change, if it needs one. A node's receipt is the record of an applied payment. */
export function entryOf(old: PaymentRecord | undefined, record: PaymentRecord): JournalEntry | undefined {
  const { id, nonce, versions, outcome } = record;
  if (outcome?.reason !== undefined && !old?.outcome) {
    return { id, transaction: withoutSignature(versions[0]?.transaction ?? ''), cancels: outcome.reason };
  }

  const isUnchanged = old?.versions.length === versions.length && old.nonce === nonce;
  return isUnchanged ? undefined : { id, ...versionAt(record, -1) };
}

/** The records that a journal's entries amount to. Those without an outcome are parked. */
export class JournalContent {
  readonly records = new Map<string, PaymentRecord>();
  /** The earlier states of the records that have changed their nonce. */
  readonly replaced: SignedRecord[] = [];

  constructor(entries: Iterable<LoadedEntry>, private readonly owner: Owner) {
    const account = owner.account.hex;
    const sender = owner.sender.hex;
    for (const entry of entries) {
      const { id, transaction } = entry;
      const cancels = entry.cancels ?? undefined;
      if (typeof transaction !== 'string') throw invalid(id, 'has no transaction');

      const old = this.records.get(id) ?? blankRecord(id, account, sender);
      const isOutcome = transaction === '' || transaction.endsWith(NO_SIGNATURE);
      const next = isOutcome ? this.#finish(old, transaction, cancels) : this.#add(old, transaction, cancels);
      this.records.set(id, next);
    }
  }

  #finish(old: PaymentRecord, transaction: string, reason: string | undefined): PaymentRecord {
    if (reason === undefined) throw invalid(old.id, 'has neither a signature nor a reason');
    const [first] = old.versions;
    if (old.outcome) return old;
    if (first && withoutSignature(first.transaction) !== transaction) return old;

    const versions = first || !transaction ? old.versions : [{ transaction }];
    return withOutcome({ ...old, versions }, { reason, detail: 'the journal records this outcome' });
  }

  #add(old: PaymentRecord, hex: string, cancels: string | undefined): PaymentRecord {
    const transaction = this.#decode(old.id, hex);
    const { nonce } = transaction;
    const sender = transaction.sender.hex;
    const hasSameNonce = old.nonce === nonce && old.sender === sender;
    if (old.outcome && !hasSameNonce) throw invalid(old.id, 'follows its outcome; two wallets have used the journal');

    if (cancels !== undefined) {
      if (!hasSameNonce) throw invalid(old.id, 'cancels an unknown payment');
      return { ...old, cost: 0n, versions: [...old.versions, { transaction: hex, cancels }] };
    }

    const order = orderOf(transaction);
    const isOwn = transaction.sender.equals(this.owner.sender) || transaction.sender.equals(this.owner.account);
    if (!isOwn && !order.actions.some(({ party }) => party.equals(this.owner.account))) {
      throw invalid(old.id, `is from another sender, ${String(transaction.sender)}`);
    }

    if (old.nonce !== undefined && !hasSameNonce) this.replaced.push({ ...old, nonce: old.nonce });
    // Versions of another request were never sent, because the journal reported a failure.
    const kept = hasSameNonce && isSameOrder(order, versionAt(old, 0)) ? old.versions : [];
    const cost = old.outcome ? 0n : costOf(order, transaction.sender, this.owner.chain, transaction.fee);
    return { ...old, sender, nonce, cost, versions: [...kept, { transaction: hex }] };
  }

  #decode(id: string, hex: string): Transaction {
    let transaction;
    try {
      transaction = decodeVersion({ transaction: hex });
    } catch (error) {
      throw invalid(id, `is damaged: ${messageOf(error)}`);
    }

    const { chain } = this.owner;
    const { chainId, genesisHash = chain.genesisHash } = transaction;
    if (chainId !== chain.chainId) throw invalid(id, `is for another chain, ${chainId}`);
    if (genesisHash !== chain.genesisHash) throw invalid(id, 'is for a chain with another genesis');
    if ('body' in transaction) throw invalid(id, 'is a validator operation');
    return transaction;
  }
}

export function invalid(id: string, fault: string): JournalError {
  return new JournalError(`the journal entry of payment "${id}" ${fault}`);
}
