// Statements, holdings, holders and changes, and how they are read from responses. Amounts are in base units.

import type { KeyList } from './actions.js';
import { Address } from './address.js';
import { formatAmount } from './amounts.js';
import { checkU64 } from './bytes.js';
import { FormatError } from './errors.js';
import { Fields } from './json.js';
import type { Pages } from './pages.js';
import { readKeyList } from './responses.js';

/** A height belongs to the period. A time belongs only to the period that begins with it. */
export interface Period {
  /** The default is the genesis. */
  from?: bigint | Date;
  /** The default is the latest block at the time of the call. */
  to?: bigint | Date;
}

/** What an amount counts. Codes are not unique. The coin has no code and no issuer. */
export interface Unit {
  asset: number;
  code: string | undefined;
  decimals: number;
  issuer: Address | undefined;
}

/** History that a report lacks. */
export interface Gap {
  /** `Pruned`, `NotMigrated` or `Behind`. */
  reason: string;
  message: string;
}

interface Coverage {
  complete: boolean;
  gaps: Gap[];
}

interface Entry {
  height: bigint;
  index: number;
  timeMilliseconds: bigint;
  kind: string;
  memo: Uint8Array;
}

export interface Movement extends Entry {
  transactionId: string | undefined;
  /** Negative for a debit. */
  amount: bigint;
  /** The balance after the movement. */
  balance: bigint;
  counterparty: Address | undefined;
}

/** Unless a statement is `complete`, its heights and balances describe only the part that it covers. */
export interface Statement extends Coverage {
  unit: Unit;
  fromHeight: bigint | undefined;
  toHeight: bigint | undefined;
  openingBalance: bigint | undefined;
  closingBalance: bigint | undefined;
  /** Oldest first. A loop requests pages as needed, and throws unless they lead to the closing balance. */
  movements: AsyncIterable<Movement>;
}

export interface ListedHolding {
  address: Address;
  unit: Unit;
  balance: bigint;
  allowed: boolean;
  frozen: boolean;
  /** The height of the balance. */
  height: bigint;
}

/** A change that `party` made to `account` or `asset`. Only the kind `KeysSet` has `keys`. */
export interface Change extends Entry {
  transactionId: string;
  asset: number | undefined;
  party: Address;
  account: Address | undefined;
  keys: KeyList | undefined;
}

export interface Changes extends Coverage {
  height: bigint;
  /** Newest first. A loop requests pages as needed. */
  changes: AsyncIterable<Change>;
}

/** Returns base units as text such as `-25.50 EUR`. */
export function formatWithUnit(amount: bigint, { code, decimals }: Pick<Unit, 'code' | 'decimals'>): string {
  const number = amount < 0n ? `-${formatAmount(-amount, decimals)}` : formatAmount(amount, decimals);
  return code === undefined ? number : `${number} ${code}`;
}

export function periodQuery({ from, to }: Period): string {
  return boundaryQuery('from', from) + boundaryQuery('to', to);
}

function boundaryQuery(side: string, value: Period['from']): string {
  if (value === undefined) return '';
  if (!(value instanceof Date)) return `&${side}Height=${checkU64(value, `"${side}", unless it is a Date,`)}`;
  if (Number.isNaN(value.getTime())) throw new FormatError(`"${side}" is an invalid Date`);
  return `&${side}TimeMilliseconds=${Math.max(0, value.getTime())}`;
}

export function readStatement(pages: Pages): Statement {
  const body = pages.first;
  const fromHeight = body.has('fromHeight') ? body.u64('fromHeight') : undefined;
  const toHeight = body.has('toHeight') ? body.u64('toHeight') : undefined;
  const openingBalance = body.has('openingBalance') ? body.decimal('openingBalance') : undefined;
  const closingBalance = body.has('closingBalance') ? body.decimal('closingBalance') : undefined;

  async function* reconciled(): AsyncGenerator<Movement, void> {
    const message = 'the movements do not add up; request the statement again, or rebuild the read model';
    let balance = openingBalance;
    for await (const movement of pages.rows('movements', readMovement)) {
      if (movement.balance - movement.amount !== balance) throw new FormatError(message);
      balance = movement.balance;
      yield movement;
    }
    if (balance !== closingBalance) throw new FormatError(message);
  }

  const summary = { unit: readUnit(body), fromHeight, toHeight, openingBalance, closingBalance };
  return { ...summary, ...readCoverage(body), movements: { [Symbol.asyncIterator]: reconciled } };
}

export function readListedHolding(body: Fields): ListedHolding {
  return {
    address: new Address(body.bytes('address')),
    unit: readUnit(body),
    balance: body.decimal('balance'),
    allowed: body.boolean('allowed'),
    frozen: body.boolean('frozen'),
    height: body.u64('height'),
  };
}

export function readChanges(pages: Pages): Changes {
  const changes = pages.rows('changes', (body) => ({
    ...readEntry(body),
    transactionId: body.hash('transactionId'),
    asset: body.has('asset') ? body.u32('asset') : undefined,
    party: new Address(body.bytes('party')),
    account: optionalAddress(body, 'account'),
    keys: body.has('keys') ? readKeyList(body.object('keys')) : undefined,
  }));
  return { height: pages.first.u64('height'), ...readCoverage(pages.first), changes };
}

function readMovement(body: Fields): Movement {
  const amount = body.string('amount');
  if (!/^-?\d{1,19}$/.test(amount)) throw new FormatError('"amount" must be an integer in a string');
  return {
    ...readEntry(body),
    transactionId: body.has('transactionId') ? body.hash('transactionId') : undefined,
    amount: BigInt(amount),
    balance: body.decimal('balance'),
    counterparty: optionalAddress(body, 'counterparty'),
  };
}

function readEntry(body: Fields): Entry {
  return {
    height: body.u64('height'),
    index: body.u32('index'),
    timeMilliseconds: body.u64('timeMilliseconds'),
    kind: body.string('kind'),
    memo: body.has('memo') ? body.bytes('memo') : new Uint8Array(),
  };
}

function readUnit(body: Fields): Unit {
  const code = body.has('code') ? body.string('code') : undefined;
  return { asset: body.u32('asset'), code, decimals: body.u32('decimals'), issuer: optionalAddress(body, 'issuer') };
}

function readCoverage(body: Fields): Coverage {
  const readGap = (gap: Fields) => ({ reason: gap.string('reason'), message: gap.string('message') });
  return { complete: body.boolean('complete'), gaps: body.array('gaps').map((gap) => readGap(new Fields(gap))) };
}

function optionalAddress(body: Fields, name: string): Address | undefined {
  return body.has(name) ? new Address(body.bytes(name)) : undefined;
}
