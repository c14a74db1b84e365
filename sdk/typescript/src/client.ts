// The REST API of a node or a gateway.

import { Address } from './address.js';
import { toHex } from './bytes.js';
import { ApiError, FormatError } from './errors.js';
import { followEvents, type EventOptions, type LedgerEvent } from './events.js';
import { Http, type ClientOptions, type RequestOptions } from './http.js';
import { Fields } from './json.js';
import { decodeHeaders } from './receipt/structures.js';
import { readAccount, readChain, readReceipt, type Account, type Chain, type Receipt } from './responses.js';
import { Backoff, hasReason, isTransient, readBudget, retry } from './retry.js';
import type { Transaction } from './transaction.js';

const RECEIPT_WAIT_MS = 5_000;

/** Reads retry transient failures for about ten seconds. */
export class Client {
  readonly #http: Http;

  /** `url` is the REST port of a node or a gateway, such as `http://127.0.0.1:27102`. */
  constructor(url: string, options: ClientOptions = {}) {
    this.#http = new Http(url, options);
  }

  async chain(options: RequestOptions = {}): Promise<Chain> {
    return readChain(await this.#read('/v1/chain', options));
  }

  async account(address: Address | string, options: RequestOptions = {}): Promise<Account> {
    return readAccount(await this.#read(`/v1/accounts/${Address.parse(address).hex}`, options));
  }

  /** Submits a transaction once, and returns its ID if the node admits it. Resending the same bytes is safe. */
  async submit(transaction: Transaction | Uint8Array, { signal }: RequestOptions = {}): Promise<string> {
    const body = { transaction: toHex('bytes' in transaction ? transaction.bytes : transaction) };
    return (await this.#http.json('/v1/transactions', { body, signal })).hash('id');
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

  /** Returns the JSON text of an executed transaction's offline receipt. It waits up to 17 blocks for the proof. */
  async exportReceipt(id: string, { signal }: RequestOptions = {}): Promise<string> {
    const receipt = await this.receipt(id, { waitMs: RECEIPT_WAIT_MS, signal });
    if (!receipt?.transaction) throw new ApiError(404, 'NotFound', `the node does not store transaction ${id}`);
    const isEarly = (error: unknown) => hasReason(error, 'FutureHeight', 'NotFound');
    const poll = (path: string) => retry(() => this.#read(path, { signal }), isEarly, signal);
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

  /** Returns the links of all completed epochs, starting with the epoch `from`, for `verifyReceipt`. */
  async epochLinks({ from = 0n, signal }: RequestOptions & { from?: bigint } = {}): Promise<string[]> {
    const links: string[] = [];
    for (;;) {
      const page = (await this.#read(`/v1/epochs?from=${from + BigInt(links.length)}`, { signal })).array('epochs');
      if (page.length === 0) return links;
      links.push(...page.map((epoch) => new Fields(epoch).string('link')));
    }
  }

  #read(path: string, options: RequestOptions & { waitMs?: number }): Promise<Fields> {
    const hasTime = readBudget();
    return retry(() => this.#http.json(path, options), (error) => isTransient(error) && hasTime(), options.signal);
  }
}
