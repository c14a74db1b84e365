// Runs a statement on a store's database, as an administrator does.

import { DatabaseSync } from 'node:sqlite';

import pg from 'pg';

export async function runSql(location, statement) {
  if (location.startsWith('postgres://')) {
    const connection = new pg.Client(location);
    await connection.connect();
    return (await connection.query(statement).finally(() => connection.end())).rows;
  }

  using connection = new DatabaseSync(location, { timeout: 10_000 });
  return statement.startsWith('SELECT') ? connection.prepare(statement).all() : connection.exec(statement);
}
