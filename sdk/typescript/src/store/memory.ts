// A store in memory, for the payments of one account.

import { Lock } from '../tasks.js';
import { Conflict, isSigned, PAGE_SIZE } from './store.js';
import type { PaymentRecord, Position, SignedRecord, Store } from './store.js';

export class MemoryStore implements Store {
  readonly isShared = false;
  protected readonly records = new Map<string, PaymentRecord>();
  protected readonly lock = new Lock();
  readonly #open = new Map<string, SignedRecord>();
  /** In nonce order. A journal can hold one nonce twice, if an append failed after it had stored its entry. */
  #signed: SignedRecord[] = [];
  readonly #forgotten = new Set<string>();

  acquire(): Promise<void> {
    return Promise.resolve();
  }

  release(): Promise<void> {
    return Promise.resolve();
  }

  forget(id: string): void {
    if (this.records.get(id)?.nonce === undefined) this.records.delete(id);
    else this.#forgotten.add(id);
  }

  get(_account: string, ids: readonly string[]): Promise<PaymentRecord[]> {
    return Promise.resolve(ids.flatMap((id) => this.records.get(id) ?? []));
  }

  open(sender: string, limit: number): Promise<SignedRecord[]> {
    const records = [...this.#open.values()].filter((record) => record.sender === sender);
    return Promise.resolve(records.sort((left, right) => Number(left.nonce - right.nonce)).slice(0, limit));
  }

  fromNonce(sender: string, nonce: bigint, limit: number): Promise<SignedRecord[]> {
    return Promise.resolve(this.#from(sender, nonce, limit));
  }

  position(sender: string, accountNonce: bigint): Promise<Position> {
    if (this.#forgotten.size > PAGE_SIZE) this.#dropForgotten(accountNonce);
    const records = this.#from(sender, accountNonce, Infinity);
    const last = records.at(-1);
    return Promise.resolve({
      nextNonce: last ? last.nonce + 1n : accountNonce,
      cost: records.reduce((sum, { cost }) => sum + cost, 0n),
      hasOpen: records.some(({ open }) => open),
    });
  }

  insert(records: readonly PaymentRecord[]): Promise<void> {
    return this.write(() => {
      if (records.some((record) => this.records.has(record.id) || this.#takesNonce(record))) throw new Conflict();
      return records;
    });
  }

  update(records: readonly PaymentRecord[]): Promise<void> {
    return this.write(() => {
      const current = records.filter(({ id, revision }) => this.records.get(id)?.revision === revision);
      if (current.some((record) => this.#takesNonce(record))) throw new Conflict();
      return current.map((record) => ({ ...record, revision: record.revision + 1 }));
    });
  }

  /** Stores the records that `check` returns, with no other write in between. */
  protected write(check: () => readonly PaymentRecord[]): Promise<void> {
    return this.lock.run(() => {
      for (const record of check()) this.put(record);
      return Promise.resolve();
    });
  }

  protected put(record: PaymentRecord): void {
    const old = this.records.get(record.id);
    this.records.set(record.id, record);
    if (!isSigned(record)) return;

    if (record.open) this.#open.set(record.id, record);
    else this.#open.delete(record.id);

    const index = old && isSigned(old) ? this.#signed.indexOf(old, this.#search(old.nonce)) : -1;
    if (old?.nonce === record.nonce) {
      this.#signed[index] = record;
    } else {
      if (index >= 0) this.#signed.splice(index, 1);
      this.#signed.splice(this.#search(record.nonce + 1n), 0, record);
    }
  }

  protected clear(): void {
    this.records.clear();
    this.#open.clear();
    this.#signed = [];
  }

  /** True if the record moves to the nonce of another. */
  #takesNonce({ id, sender, nonce }: PaymentRecord): boolean {
    if (nonce === undefined || nonce === this.records.get(id)?.nonce) return false;
    return this.#from(sender, nonce, 1)[0]?.nonce === nonce;
  }

  #from(sender: string, nonce: bigint, limit: number): SignedRecord[] {
    const records = [];
    for (let index = this.#search(nonce); index < this.#signed.length && records.length < limit; index++) {
      const record = this.#signed[index];
      if (record?.sender === sender) records.push(record);
    }
    return records;
  }

  /** Returns the number of records with a lower nonce. */
  #search(nonce: bigint): number {
    let low = 0;
    let high = this.#signed.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#signed[middle]?.nonce ?? nonce) < nonce) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Keeps the last used nonce, so that a node that lags cannot make the wallet use a nonce again. */
  #dropForgotten(accountNonce: bigint): void {
    for (const { id } of this.#signed.slice(0, this.#search(accountNonce - 1n))) {
      if (this.#forgotten.delete(id)) this.records.delete(id);
    }
    this.#signed = this.#signed.filter(({ id }) => this.records.has(id));
  }
}
