// The REST API of a node or a gateway.

import { checkAsset } from './actions.js';
import { Address } from './address.js';
import { Batches, type BatchOptions, type BatchResult } from './batch.js';
import { checkInteger, checkU64, concat, toHex } from './bytes.js';
import { ApiError, FormatError } from './errors.js';
import { followEvents, type EventOptions, type LedgerEvent } from './events.js';
import { Http, type ClientOptions, type RequestOptions } from './http.js';
import { Fields } from './json.js';
import { readPages, type Pages } from './pages.js';
import { decodeHeaders } from './receipt/structures.js';
import { periodQuery, readChanges, readListedHolding, readStatement } from './reports.js';
import type { Changes, ListedHolding, Period, Statement } from './reports.js';
import {
  chooseExpiryHeight,
  readAccount,
  readAsset,
  readChain,
  readHolding,
  readKeyList,
  readReceipt,
} from './responses.js';
import type { Account, AccountKeys, Asset, Chain, Holding, Receipt } from './responses.js';
import { Backoff, hasReason, retry, retryRead } from './retry.js';
import { defaultFee } from './signing-rules.js';
import { prepareAtomic, type AtomicFields, type Transaction, type UnsignedTransaction } from './transaction.js';

const RECEIPT_WAIT_MS = 5_000;
const GENESIS_MAX_BYTES = 4n << 30n;

export interface ReadOptions extends RequestOptions {
  /** With `false`, a transient failure is thrown at once. */
  retry?: boolean;
}

export interface StateOptions extends ReadOptions {
  /** Read the state after this block. The default is the latest block. */
  height?: bigint;
}

export interface ReportOptions extends ReadOptions {
  /** The block that the node must have reached, such as that of a receipt. */
  minHeight?: bigint;
}

/** The defaults are a wallet's fee, the sender's next nonce, and an expiry 7,500 to 10,000 blocks ahead. */
export type AtomicRequest = Pick<AtomicFields, 'sender' | 'signers' | 'actions' | 'memo'> &
  Partial<Pick<AtomicFields, 'fee' | 'nonce' | 'expiryHeight'>>;

/** Reads retry transient failures for about ten seconds. */
export class Client {
  readonly #http: Http;
  readonly #batches: Batches;

  /** `url` is the REST port of a node or a gateway, such as `http://127.0.0.1:27102`. */
  constructor(url: string, options: ClientOptions = {}) {
    this.#http = new Http(url, options);
    this.#batches = new Batches(this.#http);
  }

  /** The batch size and the time between requests that suit the server, according to its last responses. */
  get pace(): { batchSize: number; intervalMs: number } {
    return { batchSize: this.#batches.size, intervalMs: this.#http.intervalMs };
  }

  async chain(options: ReadOptions = {}): Promise<Chain> {
    return readChain(await this.#read('/v1/chain', options));
  }

  async account(address: Address | string, options: StateOptions = {}): Promise<Account> {
    return readAccount(await this.#readState(`/v1/accounts/${Address.parse(address).hex}`, options));
  }

  /** An account that never set keys has its address as its only key. */
  async keys(address: Address | string, options: StateOptions = {}): Promise<AccountKeys> {
    const body = await this.#readState(`/v1/accounts/${Address.parse(address).hex}/keys`, options);
    return { address: new Address(body.bytes('address')), ...readKeyList(body), height: body.u64('height') };
  }

  /** True if the account has registered a validator, or has stake. */
  async ownsValidator(address: Address | string, options: StateOptions = {}): Promise<boolean> {
    const body = await this.#readState(`/v1/validators/${Address.parse(address).hex}`, options);
    return body.boolean('registered') || body.decimal('reservedStake') > 0n || body.array('unbonding').length > 0;
  }

  /** If no issued asset has this number, the error's reason is `NotFound`. */
  async asset(asset: number, options: StateOptions = {}): Promise<Asset> {
    return readAsset(await this.#readState(`/v1/assets/${checkAsset(asset)}`, options));
  }

  /** Yields all issued assets whose number is above `after`, in order. */
  async *assets({ after = 0, signal }: RequestOptions & { after?: number } = {}): AsyncGenerator<Asset, void> {
    let last: number | undefined = checkAsset(after);
    while (last !== undefined) {
      const body: Fields = await this.#read(`/v1/assets?after=${last}`, { signal });
      const page = body.array('assets').map((asset) => readAsset(new Fields(asset), body.u64('height')));
      yield* page;
      last = page.at(-1)?.asset;
    }
  }

  /** An account that never held the asset has a balance of 0. */
  async holding(asset: number, address: Address | string, options: StateOptions = {}): Promise<Holding> {
    const path = `/v1/assets/${checkAsset(asset)}/holdings/${Address.parse(address).hex}`;
    return readHolding(await this.#readState(path, options));
  }

  /** `asset` may be `COIN`. If the node has no PostgreSQL read model, the error's reason is `NoHistory`. */
  async statement(address: Address | string, asset: number, options: Period & ReportOptions = {}): Promise<Statement> {
    const path = `/v1/accounts/${Address.parse(address).hex}/statements/${checkAsset(asset)}`;
    return readStatement(await this.#readPages(path, options, periodQuery(options)));
  }

  /** Yields an account's holdings by asset number, including emptied ones. This needs no read model. */
  async *holdings(address: Address | string, options: ReportOptions = {}): AsyncGenerator<ListedHolding, void> {
    const pages = await this.#readPages(`/v1/accounts/${Address.parse(address).hex}/holdings`, options);
    yield* pages.rows('holdings', readListedHolding);
  }

  /** Yields the accounts that have a balance of an asset, are allowed or are frozen. This needs a read model. */
  async *holders(asset: number, options: ReportOptions = {}): AsyncGenerator<ListedHolding, void> {
    const pages = await this.#readPages(`/v1/assets/${checkAsset(asset)}/holders`, options);
    yield* pages.rows('holders', readListedHolding);
  }

  /** Returns the changes to an account, or to the asset with this number. This needs a read model. */
  async changes(of: Address | string | number, options: ReportOptions = {}): Promise<Changes> {
    const subject = typeof of === 'number' ? `assets/${checkAsset(of)}` : `accounts/${Address.parse(of).hex}`;
    return readChanges(await this.#readPages(`/v1/${subject}/changes`, options));
  }

  /** Returns the numbers of the assets that a transaction created, in the order of its actions. */
  async createdAssets({ id, height }: Receipt, { signal }: RequestOptions = {}): Promise<number[]> {
    const numbers = [];
    for await (const event of this.events({ from: `${height}:0`, types: ['AssetCreated', 'BlockFinalized'], signal })) {
      if (event.asset === undefined) break;
      if (event.transactionId === id) numbers.push(event.asset);
    }
    return numbers;
  }

  /** Builds an atomic transaction for this chain, for `signTransaction`. */
  async prepare(request: AtomicRequest, options: RequestOptions = {}): Promise<UnsignedTransaction> {
    const chain = await this.chain(options);
    return prepareAtomic({
      ...request,
      chainId: chain.chainId,
      genesisHash: chain.genesisHash,
      nonce: request.nonce ?? (await this.account(request.sender, options)).nextNonce,
      fee: request.fee ?? defaultFee(chain, request.actions),
      expiryHeight: request.expiryHeight ?? chooseExpiryHeight(chain),
    });
  }

  /** Submits a transaction once, and returns its ID if the node admits it. Resending the same bytes is safe. */
  async submit(transaction: Transaction | Uint8Array, { signal }: RequestOptions = {}): Promise<string> {
    const body = { transaction: toHex('bytes' in transaction ? transaction.bytes : transaction) };
    return (await this.#http.json('/v1/transactions', { body, signal })).hash('id');
  }

  /**
   * Submits up to 1,024 transactions and 1 MiB of hex once, and returns their results in order. A server without the
   * batch route gets two requests for each transaction. After an error, any of them may have been admitted.
   */
  submitBatch(transactions: readonly (Transaction | Uint8Array)[], options: BatchOptions = {}): Promise<BatchResult[]> {
    return this.#batches.submit(transactions.map((one) => ('bytes' in one ? one.bytes : one)), options);
  }

  /** Returns the receipt, or `undefined` if the node has none after `waitMs`, which is at most 30,000. */
  async receipt(id: string, options: RequestOptions & { waitMs?: number } = {}): Promise<Receipt | undefined> {
    if (!/^[0-9a-f]{64}$/i.test(id)) throw new FormatError('a transaction ID has 64 hex digits');
    const path = `/v1/transactions/${id}?waitMilliseconds=${options.waitMs ?? 0}`;
    try {
      return readReceipt(await this.#read(path, options), id.toLowerCase());
    } catch (error) {
      if (hasReason(error, 'NotFound')) return undefined;
      throw error;
    }
  }

  /** Waits until the transaction has a receipt. It does not resend a transaction that a node has dropped. */
  async waitForReceipt(id: string, { signal }: RequestOptions = {}): Promise<Receipt> {
    const backoff = new Backoff();
    for (;;) {
      const receipt = await this.receipt(id, { waitMs: RECEIPT_WAIT_MS, signal });
      if (receipt) return receipt;
      await backoff.pause(undefined, signal);
    }
  }

  /** Yields each event once and in order, and reconnects as often as necessary. */
  events(options: EventOptions = {}): AsyncGenerator<LedgerEvent, void> {
    return followEvents(this.#http, options);
  }

  /** Returns the JSON text of an executed transaction's offline receipt. It waits up to about 17 s for the proof. */
  async exportReceipt(id: string, { signal }: RequestOptions = {}): Promise<string> {
    const receipt = await this.receipt(id, { waitMs: RECEIPT_WAIT_MS, signal });
    if (!receipt?.transaction) throw new ApiError(404, 'NotFound', `the node does not store transaction ${id}`);

    const poll = (path: string) => this.#awaitProof(path, { signal });
    const proof = await poll(`/v1/transactions/${receipt.id}/proof`);
    const headers = (await poll(`/v1/checkpoints/${proof.u64('checkpoint')}/headers`)).bytes('headers');

    const { vote, signatures } = decodeHeaders(headers).certificate;
    const members = (await this.#read(`/v1/validator-sets/${vote.epoch}`, { signal })).array('members');

    return JSON.stringify({
      version: 1,
      genesisHash: (await this.chain({ signal })).genesisHash,
      transaction: toHex(receipt.transaction),
      proof: proof.values,
      headers: toHex(headers),
      signers: signatures.map(({ signer }) => new Fields(members[signer]).hash('consensusKey')),
    });
  }

  /** Waits for the node's proof of receipts in one block, and returns its JSON. A `Verifier` checks it. */
  async outcomes(height: bigint, indices: readonly number[], options: RequestOptions = {}): Promise<object> {
    const positions = indices.map((index) => checkInteger(index, 'an index', 2 ** 32 - 1)).join();
    const path = `/v1/blocks/${checkU64(height, 'height')}/outcomes?indices=${positions}`;
    return (await this.#awaitProof(path, options)).values;
  }

  /** Downloads the exact bytes of the genesis file. Compare their hash with one that you trust. */
  async genesisFile(options: RequestOptions = {}): Promise<Uint8Array> {
    const pages: Uint8Array[] = [];
    for (let offset = 0; ; ) {
      const body = await this.#read(`/v1/genesis?offset=${offset}`, options);
      const content = body.bytes('content');
      const size = body.u64('size');
      if (content.length === 0 || size > GENESIS_MAX_BYTES) throw new FormatError(`invalid genesis of ${size} bytes`);

      pages.push(content);
      offset += content.length;
      if (offset >= size) return concat(...pages);
    }
  }

  /** Returns the links of all completed epochs, starting with the epoch `from`, for `verifyReceipt`. */
  epochLinks({ from = 0n, signal }: RequestOptions & { from?: bigint } = {}): Promise<string[]> {
    return this.#readLinks(from, '', { signal });
  }

  /** Like `epochLinks`, but returns only the links at which the validators change. An older node returns all. */
  async validatorChanges({ from = 0n, signal }: RequestOptions & { from?: bigint } = {}): Promise<string[]> {
    try {
      return await this.#readLinks(from, '&changesOnly=true', { signal });
    } catch (error) {
      if (!hasReason(error, 'BadRequest')) throw error;
      return this.epochLinks({ from, signal });
    }
  }

  async #readLinks(from: bigint, selection: string, options: RequestOptions): Promise<string[]> {
    const links: string[] = [];
    for (;;) {
      const body = await this.#read(`/v1/epochs?from=${from}${selection}`, options);
      const page = body.array('epochs').map((epoch) => new Fields(epoch).string('link'));
      const next = body.has('next') ? body.u64('next') : from + BigInt(page.length);
      if (next <= from) return links;
      links.push(...page);
      from = next;
    }
  }

  #awaitProof(path: string, { signal }: RequestOptions): Promise<Fields> {
    const isEarly = (error: unknown) => hasReason(error, 'FutureHeight', 'NotFound');
    return retry(() => this.#read(path, { signal }), isEarly, signal);
  }

  #readPages(path: string, { minHeight = 0n, ...options }: ReportOptions, query = ''): Promise<Pages> {
    const start = `${path}?minHeight=${checkU64(minHeight, 'minHeight')}${query}`;
    return readPages((page) => this.#read(`${start}&${page}`, options));
  }

  #readState(path: string, { height, ...options }: StateOptions): Promise<Fields> {
    return this.#read(height === undefined ? path : `${path}?height=${checkU64(height, 'height')}`, options);
  }

  #read(path: string, options: ReadOptions & { waitMs?: number }): Promise<Fields> {
    const attempt = () => this.#http.json(path, options);
    return options.retry === false ? attempt() : retryRead(attempt, options.signal);
  }
}
