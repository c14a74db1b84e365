// Follows the event log across reconnects.

import { recordOf, ROLES, type AssetDefinition, type KeyList, type Roles } from './actions.js';
import { Address } from './address.js';
import { ApiError, FormatError } from './errors.js';
import type { Http, RequestOptions } from './http.js';
import { Fields } from './json.js';
import { readDefinition, readKeyList } from './responses.js';
import { Backoff, hasReason, isTransient, readBudget } from './retry.js';
import { readMessages } from './sse.js';

/** Without `from` and `after`, the stream starts with the first event after it has connected. */
export interface EventOptions extends RequestOptions {
  /** The position of the first event, such as `1:0`. */
  from?: string;
  /** The position of the last event that was handled. It takes precedence over `from`. */
  after?: string;
  /** The event types to include. The default is all types. */
  types?: readonly string[];
  /** If false, the stream ends at the latest block. */
  follow?: boolean;
}

/** An event of docs/events.md. */
export interface LedgerEvent {
  /** `HEIGHT:INDEX`, which is the same on every node. */
  position: string;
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
  const { from, types = [], follow = true, signal } = options;
  const query = new URLSearchParams({ follow: String(follow) });
  if (from !== undefined) query.set('from', from);
  if (types.length > 0) query.set('types', types.join(','));
  let last = options.after;
  if (last !== undefined) order(last);
  // A wrong URL or position must fail, so only a stream that has connected once is retried without limit.
  let canRetry = readBudget();
  let backoff = new Backoff();
  for (;;) {
    let failure: unknown;
    try {
      for await (const { id, event, data } of readMessages(http, `/v1/events?${query.toString()}`, last, signal)) {
        signal?.throwIfAborted();
        canRetry = () => true;
        if (event === 'error') throw streamError(Fields.parse(data ?? ''));
        if (id === undefined || (last !== undefined && order(id) <= order(last))) continue;
        [last, backoff] = [id, new Backoff()];
        if (data !== undefined) yield readEvent(id, Fields.parse(data));
      }
      if (!follow) return;
    } catch (error) {
      // `FutureHeight` comes from a node that is behind the one that served the last event.
      if (!(isTransient(error) || hasReason(error, 'FutureHeight')) || !canRetry()) throw error;
      failure = error;
    }
    await backoff.pause(failure, signal);
  }
}

/** Maps a position to a number that sorts like it. */
function order(position: string): bigint {
  const [, height, index] = /^(\d{1,19}):(\d{1,9})$/.exec(position) ?? [];
  if (!height || !index) throw new FormatError(`"${position}" is not an event position of the form HEIGHT:INDEX`);
  return (BigInt(height) << 32n) + BigInt(index);
}

function streamError(problem: Fields): ApiError {
  return new ApiError(problem.u32('status'), problem.string('title'), problem.string('detail'));
}

function readEvent(position: string, body: Fields): LedgerEvent {
  const address = (name: string, from = body) => (from.values[name] ? new Address(from.bytes(name)) : undefined);
  const setting = (name: string) => (body.has(name) ? body.boolean(name) : undefined);
  return {
    position,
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
