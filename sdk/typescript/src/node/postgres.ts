// PostgreSQL through the package `pg`.

import type pg from 'pg';

import { importDriver, statements, TIMEOUT_MS, type Database } from './database.js';

const UNIQUE_VIOLATION = '23505';
const DEADLOCK = '40P01';
const sql = statements('postgres');

export class Postgres implements Database {
  readonly name = 'in PostgreSQL';
  readonly #url: string;
  #driver: typeof pg | undefined;
  #pool: pg.Pool | undefined;

  constructor(url: string) {
    this.#url = url;
  }

  async script(statement: string): Promise<void> {
    await this.query(statement);
  }

  async query(statement: string, ...values: string[]): Promise<(string | null)[][]> {
    this.#driver ??= (await importDriver('pg')) as typeof pg;
    this.#pool ??= this.#newPool(this.#driver);
    const connection = await this.#pool.connect();
    try {
      const { rows } = await connection.query<(string | null)[]>({ text: sql(statement), values, rowMode: 'array' });
      connection.release();
      return rows;
    } catch (error) {
      // After any other error, the connection may be dead, or lead to a server that is no longer the primary.
      connection.release(!this.isConflict(error));
      throw error;
    }
  }

  isConflict(error: unknown): boolean {
    const { code } = error as { code?: string };
    return code === UNIQUE_VIOLATION || code === DEADLOCK;
  }

  close(): Promise<void> {
    // A dead connection would never confirm its end.
    this.#pool?.end().catch(() => undefined);
    this.#pool = undefined;
    return Promise.resolve();
  }

  #newPool({ Pool }: typeof pg): pg.Pool {
    const timeouts = { connectionTimeoutMillis: TIMEOUT_MS, query_timeout: TIMEOUT_MS };
    const pool = new Pool({ connectionString: this.#url, max: 2, allowExitOnIdle: true, ...timeouts });
    // Without listeners, a lost connection would end the process. Its query reports the error.
    const ignore = () => undefined;
    return pool.on('error', ignore).on('connect', (connection) => connection.on('error', ignore));
  }
}
