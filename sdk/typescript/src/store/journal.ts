// The journal interface, and the writer that detects a second wallet on a custom journal.

import { JournalError } from '../errors.js';

export interface JournalEntry {
  /** The payment's ID. */
  id: string;
  /** One version of the payment, in hex. If it is empty or ends in 64 zero bytes, the payment was not applied. */
  transaction: string;
  /** The reason for a cancellation, or for which the payment was not applied. */
  cancels?: string | undefined;
}

/** Durable storage for one wallet, which makes one call at a time. */
export interface Journal {
  /** Returns all entries in the order in which they were appended. */
  load(): Promise<Iterable<JournalEntry>>;
  /** Resolves only when the entry would survive a crash. */
  append(entry: JournalEntry): Promise<void>;
}

/** A wallet's exclusive access to a journal. */
export interface JournalWriter {
  open(): Promise<JournalEntry[]>;
  close?(): void;
  /** Throws a `JournalError` if the journal has gained other entries. */
  append(entries: readonly JournalEntry[]): Promise<void>;
  /** After `append` has failed, returns how many of its entries the journal keeps. */
  recover(entries: readonly JournalEntry[]): Promise<number>;
}

export interface JournalAccess {
  /** The same object for all journals of this process that have the same storage. */
  identity: object;
  writer: JournalWriter;
}

/** The journals of this package register a faster writer here. */
export const builtInAccess = new WeakMap<Journal, () => Promise<JournalAccess | undefined>>();

export async function accessTo(journal: Journal): Promise<JournalAccess> {
  return (await builtInAccess.get(journal)?.()) ?? { identity: journal, writer: new CustomWriter(journal) };
}

export function sharedJournal(name: string): JournalError {
  return new JournalError(`another wallet uses ${name}; stop it and open this wallet again, or give both one store`);
}

class CustomWriter implements JournalWriter {
  #count = 0;

  constructor(private readonly journal: Journal) {}

  async open(): Promise<JournalEntry[]> {
    const entries = [...(await this.journal.load())];
    this.#count = entries.length;
    return entries;
  }

  async append(entries: readonly JournalEntry[]): Promise<void> {
    await this.recover([]);
    for (const entry of entries) await this.journal.append(entry);
    await this.recover(entries);
  }

  async recover(entries: readonly JournalEntry[]): Promise<number> {
    const key = ({ id, transaction }: JournalEntry) => `${transaction} ${id}`;
    const gained = [...(await this.journal.load())].slice(this.#count).map(key);

    // A journal that retries its own writes can store an entry twice.
    const distinct = [...new Set(gained)];
    const own = entries.map(key);
    if (distinct.some((entry, index) => entry !== own[index])) throw sharedJournal('the journal');

    this.#count += gained.length;
    return distinct.length;
  }
}
