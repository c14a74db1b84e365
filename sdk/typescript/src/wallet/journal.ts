// The journal interface, and how a wallet restores its payments from a journal.

import { COIN } from '../actions.js';
import type { Address } from '../address.js';
import { fromHex } from '../bytes.js';
import { JournalError, messageOf } from '../errors.js';
import type { Chain } from '../responses.js';
import { decodeTransaction, hasValidSignature } from '../transaction.js';
import { Payment, type SignedPayment } from './payment.js';

export interface JournalEntry {
  /** The payment's ID. */
  id: string;
  /** One signed version of the payment, in hex. */
  transaction: string;
  /** On a cancellation, the reason for which the payment was rejected. */
  cancels?: string | undefined;
}

/** Durable storage for one wallet, which makes one call at a time. */
export interface Journal {
  /** Returns all entries in the order in which they were appended. */
  load(): Promise<Iterable<JournalEntry>>;
  /** Resolves only when the entry would survive a crash. */
  append(entry: JournalEntry): Promise<void>;
}

/** Groups the entries by payment ID. */
export function restore(entries: Iterable<JournalEntry>, sender: Address, chain: Chain): Map<string, Payment> {
  const payments = new Map<string, Payment>();
  for (const entry of entries) {
    const { id, cancels } = entry;
    const transaction = readTransfer(entry);
    if (!transaction.sender.equals(sender)) throw invalid(id, `is from another sender, ${String(transaction.sender)}`);
    const { chainId, genesisHash = chain.genesisHash } = transaction;
    if (chainId !== chain.chainId) throw invalid(id, `is for another chain, ${chainId}`);
    if (genesisHash !== chain.genesisHash) throw invalid(id, 'is for a chain with another genesis');
    const payment = payments.get(id);
    if (cancels !== undefined && payment?.nonce !== transaction.nonce) throw invalid(id, 'cancels an unknown payment');
    if (payment) payment.add({ transaction, cancels });
    else payments.set(id, new Payment(id, transaction));
  }
  return payments;
}

/**
 * Detects damage inside a restored payment. A damaged version has another transaction ID, so a node would answer
 * `NonceTooLow` although the payment was applied. The check is too slow to make on a whole journal.
 */
export function checkSignatures({ id, versions }: Payment): void {
  if (!versions.every(({ transaction }) => hasValidSignature(transaction))) throw invalid(id, 'has a wrong signature');
}

function readTransfer(entry: JournalEntry): SignedPayment {
  let transaction;
  try {
    transaction = decodeTransaction(fromHex(entry.transaction));
  } catch (error) {
    throw invalid(entry.id, `is damaged: ${messageOf(error)}`);
  }
  if (transaction.kind === 'Transfer') return { ...transaction, asset: COIN };
  if (transaction.kind === 'Atomic' && transaction.actions.length === 1) {
    const [action] = transaction.actions;
    if (action?.kind === 'Pay' && action.party.equals(transaction.sender)) return { ...action, ...transaction };
  }
  throw invalid(entry.id, 'is not a transfer');
}

function invalid(id: string, fault: string): JournalError {
  return new JournalError(`the journal entry of payment "${id}" ${fault}`);
}
