// SQLite through `node:sqlite`.

import { closeSync, openSync } from 'node:fs';
import { resolve } from 'node:path';
import { DatabaseSync, type StatementSync } from 'node:sqlite';

import { sleep } from '../abort.js';
import { cached } from '../cache.js';
import { statements, TIMEOUT_MS, type Database } from './database.js';

interface Session {
  connection: DatabaseSync;
  prepared: (statement: string) => StatementSync;
}

const BUSY_PAUSE_MAX_MS = 10;
const BUSY = 5;
const CONSTRAINT_PRIMARYKEY = 1555;
const CONSTRAINT_UNIQUE = 2067;
const sql = statements('sqlite');

export class Sqlite implements Database {
  readonly name: string;
  #session: Session | undefined;

  constructor(path: string) {
    // An absolute path cannot be taken for a URL or an in-memory database.
    this.name = resolve(path);
  }

  script(statement: string): Promise<void> {
    return this.#run(({ connection }) => connection.exec(sql(statement)));
  }

  query(statement: string, ...parameters: string[]): Promise<(string | null)[][]> {
    const named = Object.fromEntries(parameters.map((value, index) => [index + 1, value]));
    return this.#run(({ connection, prepared }) => {
      if (sql(statement).startsWith('SELECT')) {
        return prepared(statement).all(named).map((row) => Object.values(row) as (string | null)[]);
      }

      // Take the lock first. A statement that fails as busy can stay active, and keep later writes from committing.
      connection.exec('BEGIN IMMEDIATE');
      try {
        prepared(statement).run(named);
        connection.exec('COMMIT');
      } catch (error) {
        rollBack(connection);
        throw error;
      }
      return [];
    });
  }

  isConflict(error: unknown): boolean {
    return [CONSTRAINT_PRIMARYKEY, CONSTRAINT_UNIQUE].includes(codeOf(error));
  }

  close(): Promise<void> {
    this.#session?.connection.close();
    this.#session = undefined;
    return Promise.resolve();
  }

  async #run<T>(task: (session: Session) => T): Promise<T> {
    const deadline = performance.now() + TIMEOUT_MS;
    for (;;) {
      try {
        this.#session ??= connect(this.name);
        return task(this.#session);
      } catch (error) {
        if (isBusy(error) && performance.now() < deadline) {
          await sleep(BUSY_PAUSE_MAX_MS * Math.random());
          continue;
        }
        if (!this.isConflict(error)) await this.close();
        throw error;
      }
    }
  }
}

function connect(path: string): Session {
  createPrivate(path);
  const connection = new DatabaseSync(path);
  try {
    // The driver is synchronous, so a long wait for another process would block the event loop.
    connection.exec(`${sql('connect')} PRAGMA busy_timeout = 10;`);
  } catch (error) {
    connection.close();
    throw error;
  }
  return { connection, prepared: cached((statement: string) => connection.prepare(sql(statement))) };
}

/** Only the owner may read a new file. An existing one is not opened, because closing it would drop SQLite's locks. */
function createPrivate(path: string): void {
  try {
    closeSync(openSync(path, 'wx', 0o600));
  } catch {
    // The file exists, or SQLite reports the error.
  }
}

function rollBack(connection: DatabaseSync): void {
  try {
    connection.exec('ROLLBACK');
  } catch {
    // Some errors, such as a full disk, have already ended the transaction.
  }
}

/** The low byte of an extended result code is its primary code. */
function isBusy(error: unknown): boolean {
  return codeOf(error) % 256 === BUSY;
}

function codeOf(error: unknown): number {
  return (error as { errcode?: number }).errcode ?? 0;
}
