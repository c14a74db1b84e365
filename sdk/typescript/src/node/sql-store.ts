// A store in SQLite or PostgreSQL, which any number of processes can share.

import { FormatError, messageOf, REPAIR, StoreError } from '../errors.js';
import { Conflict, isSigned } from '../store/store.js';
import type { NonceIndex, PaymentRecord, Position, SenderRecord, SignedRecord, Store } from '../store/store.js';
import type { Database } from './database.js';
import { Postgres } from './postgres.js';
import { readRecord, readSenderRecord, SENDER_RECORD_ID, writeRecord, writeSenderRecord, type Row } from './rows.js';
import { Sqlite } from './sqlite.js';

const ID_MAX_BYTES = 1_024;
const POSTGRES_URL = /^postgres(ql)?:\/\//;
/** A mistyped URL or a libpq connection string must not give each replica a file of its own. */
const NOT_A_PATH = /:\/\/|^\s*(postgres(ql)?:|\w+\s*=)/i;

/**
 * Returns the store at the path of a SQLite file, or at a `postgres://` or `postgresql://` URL. It connects when a
 * wallet opens it, and disconnects when its last wallet closes.
 */
export function openStore(location: string): Store {
  if (POSTGRES_URL.test(location)) return new SqlStore(new Postgres(location));
  if (location && !NOT_A_PATH.test(location)) return new SqlStore(new Sqlite(location));
  throw new FormatError('a store is the path of a SQLite file, or a URL that starts with postgres:// or postgresql://');
}

class SqlStore implements Store, NonceIndex {
  readonly isShared = true;
  readonly nonces = this;
  #wallets = 0;

  constructor(private readonly database: Database) {}

  get name(): string {
    return this.database.name;
  }

  async acquire(chain: string, warn?: (message: string) => void): Promise<void> {
    this.#wallets++;

    const warning = await this.#explain(this.database.warning?.());
    if (warning) warn?.(`the store ${this.database.name} ${warning}`);

    const otherSchemas = await this.#findOrCreate();
    if (otherSchemas) warn?.(`the schema "${otherSchemas}" has another store; an account that uses both can pay twice`);

    if ((await this.#query('binding')).length === 0) await this.#query('bind', chain);
    const [[format, bound] = []] = await this.#query('binding');
    if (format !== '1') throw this.#error(`has format ${String(format)}; upgrade the SDK`);
    if (bound !== chain) throw this.#error(`belongs to chain ${String(bound)}; use another store for ${chain}`);
  }

  async release(): Promise<void> {
    if (--this.#wallets === 0) await this.database.close();
  }

  checkId(id: string): void {
    if (id && Buffer.byteLength(id) <= ID_MAX_BYTES && !/[\0\p{Surrogate}]/u.test(id)) return;
    throw new FormatError(`a payment ID must be 1 to ${ID_MAX_BYTES} bytes of UTF-8 without NUL`);
  }

  get(account: string, ids: readonly string[]): Promise<PaymentRecord[]> {
    return this.#records('get', account, JSON.stringify(ids));
  }

  async open(sender: string, limit: number): Promise<SignedRecord[]> {
    return (await this.#records('open', sender, String(limit))).filter(isSigned);
  }

  async fromNonce(sender: string, nonce: bigint, limit: number): Promise<SignedRecord[]> {
    return (await this.#records('from_nonce', sender, String(nonce), String(limit))).filter(isSigned);
  }

  async position(sender: string, accountNonce: bigint): Promise<Position> {
    const [[nextNonce, cost, open] = []] = await this.#query('position', sender, String(accountNonce));
    return { nextNonce: BigInt(String(nextNonce)), cost: BigInt(String(cost)), hasOpen: open === '1' };
  }

  async insert(records: readonly PaymentRecord[]): Promise<void> {
    await this.#query('insert', JSON.stringify(records.map(writeRecord)));
  }

  async update(records: readonly PaymentRecord[]): Promise<void> {
    await this.#query('update', JSON.stringify(records.map(writeRecord)));
  }

  async nextNonce(sender: string): Promise<bigint> {
    const [[nonce] = []] = await this.#query('next_nonce', sender);
    return BigInt(String(nonce));
  }

  async firstUnknown(sender: string, nonce: bigint): Promise<bigint> {
    const [[first] = []] = await this.#query('first_unknown', sender, String(nonce));
    return BigInt(String(first));
  }

  async senderRecord(sender: string): Promise<SenderRecord | undefined> {
    const [row] = await this.#query('get', sender, JSON.stringify([SENDER_RECORD_ID]));
    return row && this.#read(row, readSenderRecord);
  }

  async insertSenderRecord(sender: string, record: SenderRecord): Promise<void> {
    await this.#query('insert', JSON.stringify([writeSenderRecord(sender, record)]));
  }

  async updateSenderRecord(sender: string, record: SenderRecord): Promise<void> {
    await this.#query('update', JSON.stringify([writeSenderRecord(sender, record)]));
  }

  /** Creates the tables unless the database has a store. Returns the other schemas that have one. */
  async #findOrCreate(): Promise<string> {
    let found = await this.#inspect();
    if (!found.exists && !found.otherSchemas) {
      // This creates nothing if a wallet with another search path was faster.
      await this.#explain(this.database.script('create'));
      found = await this.#inspect();
    }

    const { exists, otherSchemas } = found;
    if (exists) return otherSchemas;
    throw new StoreError(
      `the database has its store in the schema "${otherSchemas}", which this connection does not see; ` +
        `grant the role access, and run ALTER ROLE ... SET search_path = ${otherSchemas}`,
    );
  }

  async #inspect(): Promise<{ exists: boolean; otherSchemas: string }> {
    const [[exists, isDurable, otherSchemas] = []] = await this.#query('inspect');
    if (isDurable !== '1') throw this.#error('can lose commits; set synchronous_commit to on');
    return { exists: exists !== '0', otherSchemas: otherSchemas ?? '' };
  }

  async #records(statement: string, ...parameters: string[]): Promise<PaymentRecord[]> {
    return (await this.#query(statement, ...parameters)).map((row) => this.#read(row, readRecord));
  }

  #read<T>(row: Row, read: (row: Row) => T): T {
    try {
      return read(row);
    } catch (error) {
      const [id, account] = row;
      const subject = id === SENDER_RECORD_ID ? `sender ${String(account)}` : `payment "${String(id)}"`;
      throw this.#error(`has a damaged record of ${subject} (${messageOf(error)}); ${REPAIR}`);
    }
  }

  #query(statement: string, ...parameters: string[]): Promise<Row[]> {
    return this.#explain(this.database.query(statement, ...parameters));
  }

  /** The driver's error is not kept as the cause, because its properties can hold the password. */
  #explain<T>(result: T): Promise<Awaited<T>> {
    return Promise.resolve(result).catch((error: unknown) => {
      if (this.database.isConflict(error)) throw new Conflict();
      throw this.#error(`failed: ${messageOf(error)}`);
    });
  }

  #error(fault: string): StoreError {
    return new StoreError(`the store ${this.database.name} ${fault}`);
  }
}
