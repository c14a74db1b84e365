// A store in SQLite or PostgreSQL, which any number of processes can share.

import { FormatError, messageOf, StoreError } from '../errors.js';
import { Fields } from '../json.js';
import { Conflict, isSigned } from '../store/store.js';
import type { Outcome, PaymentRecord, Position, SignedRecord, Store, Version } from '../store/store.js';
import type { Database } from './database.js';
import { Postgres } from './postgres.js';
import { Sqlite } from './sqlite.js';

const ID_MAX_BYTES = 1_024;
const POSTGRES_URL = /^postgres(ql)?:\/\//;
/** A mistyped URL or a libpq connection string must not give each replica a file of its own. */
const NOT_A_PATH = /:\/\/|^\s*(postgres(ql)?:|\w+\s*=)/i;

type Row = (string | null)[];

/**
 * Returns the store at the path of a SQLite file, or at a `postgres://` or `postgresql://` URL. It connects when a
 * wallet opens it, and disconnects when its last wallet closes.
 */
export function openStore(location: string): Store {
  if (POSTGRES_URL.test(location)) return new SqlStore(new Postgres(location));
  if (location && !NOT_A_PATH.test(location)) return new SqlStore(new Sqlite(location));
  throw new FormatError('a store is the path of a SQLite file, or a URL that starts with postgres:// or postgresql://');
}

class SqlStore implements Store {
  readonly isShared = true;
  #wallets = 0;

  constructor(private readonly database: Database) {}

  async acquire(chain: string): Promise<void> {
    this.#wallets++;

    const [[exists, isDurable] = []] = await this.#query('inspect');
    if (isDurable !== '1') throw this.#error('can lose commits; set synchronous_commit to on');
    if (exists === '0') await this.#explain(this.database.script('create'));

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

  async #records(statement: string, ...parameters: string[]): Promise<PaymentRecord[]> {
    return (await this.#query(statement, ...parameters)).map((row) => {
      try {
        return readRecord(row);
      } catch (error) {
        throw this.#error(`has a damaged record of payment "${String(row[0])}" (${messageOf(error)}); restore it`);
      }
    });
  }

  #query(statement: string, ...parameters: string[]): Promise<Row[]> {
    return this.#explain(this.database.query(statement, ...parameters));
  }

  /** The driver's error is not kept as the cause, because its properties can hold the password. */
  #explain<T>(result: Promise<T>): Promise<T> {
    return result.catch((error: unknown) => {
      if (this.database.isConflict(error)) throw new Conflict();
      throw this.#error(`failed: ${messageOf(error instanceof AggregateError ? error.errors[0] : error)}`);
    });
  }

  #error(fault: string): StoreError {
    return new StoreError(`the store ${this.database.name} ${fault}`);
  }
}

function writeRecord(record: PaymentRecord): Record<string, string | null> {
  const { id, account, sender, nonce, revision, open, cost, versions, fixedFee, outcome } = record;
  return {
    id,
    account,
    sender,
    nonce: nonce?.toString() ?? null,
    revision: String(revision),
    open: open ? '1' : '0',
    cost: String(cost),
    body: JSON.stringify({ versions, fixedFee: fixedFee || undefined, outcome }),
  };
}

function readRecord([id, account, sender, nonce, revision, open, cost, text]: Row): PaymentRecord {
  const body = new Fields(JSON.parse(String(text)));
  if (!nonce && !body.has('outcome')) throw new FormatError('it has neither a nonce nor an outcome');
  return {
    id: String(id),
    account: String(account),
    sender: String(sender),
    nonce: nonce ? BigInt(nonce) : undefined,
    revision: Number(revision),
    open: open === '1',
    cost: BigInt(String(cost)),
    versions: body.has('versions') ? body.array('versions').map((version) => readVersion(new Fields(version))) : [],
    fixedFee: body.has('fixedFee') && body.boolean('fixedFee'),
    outcome: body.has('outcome') ? readOutcome(body.object('outcome')) : undefined,
  };
}

function readVersion(body: Fields): Version {
  return { transaction: body.string('transaction'), cancels: body.has('cancels') ? body.string('cancels') : undefined };
}

function readOutcome(body: Fields): Outcome {
  const number = (name: string) => (body.has(name) ? body.u32(name) : undefined);
  const text = (name: string) => (body.has(name) ? body.string(name) : undefined);
  return {
    version: number('version'),
    height: text('height'),
    index: number('index'),
    failedAction: number('failedAction'),
    reason: text('reason'),
    detail: text('detail'),
  };
}
