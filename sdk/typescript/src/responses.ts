// The results of queries, and how they are read from responses.

import { Address } from './address.js';
import { FormatError } from './errors.js';
import type { Fields } from './json.js';

export interface Chain {
  chainId: string;
  genesisHash: string;
  finalizedHeight: bigint;
  oldestHeight: bigint;
  minimumFee: bigint;
}

export interface Account {
  address: Address;
  balance: bigint;
  /** The number of nonces that finalized transactions have used. */
  nonce: bigint;
  /** The nonce after those of the transactions that are pending at this node. */
  nextNonce: bigint;
  height: bigint;
}

/** A node's statement that a transaction was executed. For a proof, see `Client.exportReceipt`. */
export interface Receipt {
  /** The transaction ID, in hex. */
  id: string;
  status: 'Applied' | 'Failed';
  /** The reason, if the transaction failed. */
  failure: string | undefined;
  height: bigint;
  index: number;
  /** The signed transaction, if the node stores it. */
  transaction: Uint8Array | undefined;
}

export function readChain(body: Fields): Chain {
  return {
    chainId: body.string('chainId'),
    genesisHash: body.hash('genesisHash'),
    finalizedHeight: body.u64('finalizedHeight'),
    oldestHeight: body.u64('oldestHeight'),
    // Nodes without protocol version 4 have no policy.
    minimumFee: body.has('policy') ? body.object('policy').decimal('minimumFee') : 0n,
  };
}

export function readAccount(body: Fields): Account {
  return {
    address: new Address(body.bytes('address')),
    balance: body.decimal('balance'),
    nonce: body.u64('nonce'),
    nextNonce: body.u64('nextNonce'),
    height: body.u64('height'),
  };
}

export function readReceipt(body: Fields, id: string): Receipt {
  const status = body.string('status');
  if (status !== 'Applied' && status !== 'Failed') throw new FormatError(`unknown receipt status "${status}"`);
  if (body.hash('id') !== id) throw new FormatError('the node returned the receipt of another transaction');
  return {
    id,
    status,
    failure: status === 'Failed' ? body.string('failure') : undefined,
    height: body.u64('height'),
    index: body.u32('index'),
    transaction: body.has('transaction') ? body.bytes('transaction') : undefined,
  };
}
