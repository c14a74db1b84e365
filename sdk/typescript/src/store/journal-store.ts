// A store in memory that writes each change to a journal first.

import { entryOf } from './entries.js';
import { accessTo, sharedJournal, type Journal, type JournalEntry, type JournalWriter } from './journal.js';
import { MemoryStore } from './memory.js';
import type { PaymentRecord } from './store.js';

/** By the journal's identity, and then by chain and account. */
const stores = new WeakMap<object, Map<string, JournalStore>>();

export class JournalStore extends MemoryStore {
  #wallets = 0;
  /** The number of entries that the records reflect. */
  #entries = 0;
  #isStale = false;
  /** The changes of a failed append. The journal may have stored some of them. */
  #inDoubt: { record: PaymentRecord; entry: JournalEntry }[] = [];

  private constructor(private readonly writer: JournalWriter) {
    super();
  }

  /** The wallets of one process share a journal's store, so a program may open it again without closing it. */
  static async of(journal: Journal, owner: string): Promise<JournalStore> {
    const { identity, writer } = await accessTo(journal);
    const byOwner = stores.get(identity) ?? new Map<string, JournalStore>();
    const store = byOwner.get(owner) ?? new JournalStore(writer);
    stores.set(identity, byOwner.set(owner, store));
    return store;
  }

  override acquire(): Promise<void> {
    this.#wallets++;
    return Promise.resolve();
  }

  override release(): Promise<void> {
    if (--this.#wallets === 0) {
      this.clear();
      this.writer.close?.();
    }
    return Promise.resolve();
  }

  /** A journal keeps all its payments, for a chain that is restored from a backup. */
  override forget(): void {}

  /** Replaces the records by those that `restore` makes of the journal. */
  load(restore: (entries: JournalEntry[]) => Promise<PaymentRecord[]>): Promise<void> {
    return this.lock.run(async () => {
      const entries = await this.writer.open();
      // From here on, the writer takes these entries as known, even if `restore` fails.
      this.#isStale ||= entries.length !== this.#entries;
      const records = await restore(entries);

      const known = new Map(this.records);
      this.clear();
      this.#inDoubt = [];
      this.#entries = entries.length;
      this.#isStale = false;

      for (const record of records) {
        // Calls of the other wallets may be waiting for a record.
        const old = known.get(record.id);
        const isUnchanged = old !== undefined && !entryOf(old, record);
        this.put(isUnchanged ? old : { ...record, revision: (old?.revision ?? 0) + 1 });
      }
    });
  }

  override async get(account: string, ids: readonly string[]): Promise<PaymentRecord[]> {
    if (this.#inDoubt.length > 0) await this.lock.run(() => this.#recover());
    return super.get(account, ids);
  }

  protected override write(check: () => readonly PaymentRecord[]): Promise<void> {
    return this.lock.run(async () => {
      await this.#recover();
      const records = check();
      const changes = records.flatMap((record) => {
        const entry = entryOf(this.records.get(record.id), record);
        return entry ? { record, entry } : [];
      });

      try {
        if (changes.length > 0) await this.writer.append(changes.map(({ entry }) => entry));
      } catch (error) {
        this.#inDoubt = changes;
        throw error;
      }

      this.#entries += changes.length;
      for (const record of records) this.put(record);
    });
  }

  async #recover(): Promise<void> {
    if (this.#isStale) throw sharedJournal('the journal');
    if (this.#inDoubt.length === 0) return;

    const count = await this.writer.recover(this.#inDoubt.map(({ entry }) => entry));
    this.#entries += count;
    const stored = this.#inDoubt.splice(0).slice(0, count);
    for (const { record } of stored) this.put(record);
  }
}
