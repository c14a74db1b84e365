// Follows the event log across reconnects.

import { checkAsset, recordOf, ROLES, type AssetDefinition, type KeyList, type Roles } from './actions.js';
import { Address } from './address.js';
import { ApiError, FormatError } from './errors.js';
import type { Http, RequestOptions } from './http.js';
import { Fields } from './json.js';
import { readDefinition, readKeyList } from './responses.js';
import { Backoff, hasReason, isTransient, readBudget } from './retry.js';
import { readMessages, type Message } from './sse.js';

/** Without `from` and `after`, the stream starts with the first event after it has connected. */
export interface EventOptions extends RequestOptions {
  /** The position of the first event, such as `1:0`. */
  from?: string;
  /** The last saved cursor, or the position of the last handled event. It takes precedence over `from`. */
  after?: string;
  /** The event types to include. The default is all types. */
  types?: readonly string[];
  /** Include only events that name one of these accounts, in any role. An empty list includes all. */
  accounts?: readonly (Address | string)[];
  /** Include only events of these assets. The coin is 0. An empty list includes all. */
  assets?: readonly number[];
  /** Called and awaited between events, when the cursor advances without one. */
  onProgress?: (cursor: string) => unknown;
  /** If false, the stream ends at the latest block. */
  follow?: boolean;
}

/** An event of docs/events.md. */
export interface LedgerEvent {
  /** `HEIGHT:INDEX`, which is the same on every node. */
  position: string;
  /** Save this together with the event's effect, and pass it as `after` to resume. */
  cursor: string;
  height: bigint;
  index: number;
  type: string;
  blockHash: string;
  transactionId: string | undefined;
  account: Address | undefined;
  recipient: Address | undefined;
  amount: bigint | undefined;
  memo: Uint8Array | undefined;
  /** The index, from 0, of the action that caused the event or that failed. */
  action: number | undefined;
  /** The number of an issued asset. Undefined for the coin. */
  asset: number | undefined;
  holder: Address | undefined;
  definition: AssetDefinition | undefined;
  /** The roles that were reassigned. */
  roles: Partial<Roles> | undefined;
  paused: boolean | undefined;
  allowed: boolean | undefined;
  frozen: boolean | undefined;
  keys: KeyList | undefined;
  /** All fields, as the node sent them. */
  fields: Record<string, unknown>;
}

export async function* followEvents(http: Http, options: EventOptions): AsyncGenerator<LedgerEvent, void> {
  // `onProgress` runs outside the retry loop, so that its errors reach the caller.
  for await (const update of updates(http, options)) {
    if (typeof update === 'string') await options.onProgress?.(update);
    else yield update;
  }
}

/** Yields each event, and each new cursor that has no event. */
async function* updates(http: Http, options: EventOptions): AsyncGenerator<LedgerEvent | string, void> {
  const { follow = true, signal } = options;
  const query = queryOf(options);
  let last = options.after;
  if (last !== undefined) parseCursor(last);

  // A wrong URL or position must fail, so only a stream that has connected once is retried without limit.
  let canRetry = readBudget();
  let backoff = new Backoff();
  for (;;) {
    let failure: unknown;
    try {
      for await (const { id, event, data } of connect(http, query, last, signal)) {
        signal?.throwIfAborted();
        canRetry = () => true;
        if (event === 'error') throw streamError(Fields.parse(data ?? ''));
        if (id === undefined || !isNew(id, data !== undefined, last)) continue;

        last = id;
        backoff = new Backoff();
        yield data === undefined ? id : readEvent(id, Fields.parse(data));
      }
      if (!follow) return;
    } catch (error) {
      // `FutureHeight` comes from a node that is behind the one that served the last event.
      const isBehind = hasReason(error, 'FutureHeight');
      // A position may be mistyped, but a cursor comes from a node that had its block.
      const awaitsNode = follow && isBehind && last !== undefined && last !== parseCursor(last).position;
      const mayRecover = isTransient(error) || isBehind;
      if (!awaitsNode && !(mayRecover && canRetry())) throw error;
      failure = error;
    }
    await backoff.pause(failure, signal);
  }
}

function queryOf({ from, types = [], accounts = [], assets = [], follow = true }: EventOptions): URLSearchParams {
  const query = new URLSearchParams({ follow: String(follow) });
  if (from !== undefined) query.set('from', from);
  if (types.length > 0) query.set('types', types.join(','));
  if (accounts.length > 0) query.set('accounts', accounts.map((account) => Address.parse(account).hex).join(','));
  if (assets.length > 0) query.set('assets', assets.map(checkAsset).join(','));
  return query;
}

function isNew(cursor: string, hasEvent: boolean, last: string | undefined): boolean {
  if (last === undefined) return true;
  if (cursor === last) return false;

  const distance = parseCursor(cursor).order - parseCursor(last).order;
  // A stream opens with the full cursor of the position that it resumes after.
  return distance > 0n || (distance === 0n && !hasEvent);
}

/** Requests cursors, or positions from an older node. Each connection can reach a different version. */
async function* connect(
  http: Http,
  query: URLSearchParams,
  last: string | undefined,
  signal: AbortSignal | undefined,
): AsyncGenerator<Message, void> {
  const path = `/v1/events?${query.toString()}`;
  try {
    yield* readMessages(http, `${path}&cursors=true`, last, signal);
  } catch (error) {
    const isOlderNode = error instanceof ApiError && error.status === 400 && error.message.includes('unknown field');
    if (!isOlderNode) throw error;

    if (query.has('accounts') || query.has('assets')) {
      const detail = 'this node cannot filter by account or asset; upgrade it, or remove the filter';
      throw new ApiError(400, 'UnsupportedFilter', detail);
    }
    yield* readMessages(http, path, last && parseCursor(last).position, signal);
  }
}

/** Returns the position with which a cursor begins, and a number that sorts like it. Only nodes interpret the rest. */
function parseCursor(cursor: string): { position: string; order: bigint } {
  const [, height, index] = /^(\d{1,19}):(\d{1,9})(?::[!-~]+)?$/.exec(cursor) ?? [];
  if (!height || !index) throw new FormatError(`"${cursor}" is not a cursor or a position of the form HEIGHT:INDEX`);
  return { position: `${height}:${index}`, order: (BigInt(height) << 32n) + BigInt(index) };
}

function streamError(problem: Fields): ApiError {
  return new ApiError(problem.u32('status'), problem.string('title'), problem.string('detail'));
}

function readEvent(cursor: string, body: Fields): LedgerEvent {
  const address = (name: string, from = body) => (from.values[name] ? new Address(from.bytes(name)) : undefined);
  const setting = (name: string) => (body.has(name) ? body.boolean(name) : undefined);
  return {
    position: parseCursor(cursor).position,
    cursor,
    height: body.u64('height'),
    index: body.u32('index'),
    type: body.string('type'),
    blockHash: body.hash('blockHash'),
    transactionId: body.has('transactionId') ? body.hash('transactionId') : undefined,
    account: address('account'),
    recipient: address('recipient'),
    amount: body.has('amount') ? body.decimal('amount') : undefined,
    memo: body.has('memo') ? body.bytes('memo') : undefined,
    action: body.has('action') ? body.u32('action') : undefined,
    asset: body.has('asset') ? body.u32('asset') : undefined,
    holder: address('holder'),
    definition: body.has('definition') ? readDefinition(body.object('definition')) : undefined,
    roles: body.has('roles') ? recordOf(ROLES, (role) => address(role, body.object('roles'))) : undefined,
    paused: setting('paused'),
    allowed: setting('allowed'),
    frozen: setting('frozen'),
    keys: body.has('keys') ? readKeyList(body.object('keys')) : undefined,
    fields: body.values,
  };
}
