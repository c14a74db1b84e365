// The results of queries, and how they are read from responses.

import { POWERS, recordOf, ROLES, type AssetDefinition, type KeyList } from './actions.js';
import { Address } from './address.js';
import { FormatError } from './errors.js';
import { hexValue, type Fields } from './json.js';

export const EXPIRY_BLOCKS = 10_000;

export interface Chain {
  chainId: string;
  genesisHash: string;
  finalizedHeight: bigint;
  oldestHeight: bigint;
  minimumFee: bigint;
  /** The version of the current epoch. */
  protocolVersion: number;
  entryPrice: bigint;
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

export interface AccountKeys extends KeyList {
  address: Address;
  height: bigint;
}

export interface Asset extends AssetDefinition {
  /** The asset's number, from 1. */
  asset: number;
  issuer: Address;
  supply: bigint;
  paused: boolean;
  height: bigint;
}

export interface Holding {
  asset: number;
  address: Address;
  balance: bigint;
  /** Always false for an asset without an allowlist. */
  allowed: boolean;
  frozen: boolean;
  height: bigint;
}

/** A node's statement that a transaction was executed. For a proof, see `Client.exportReceipt`. */
export interface Receipt {
  /** The transaction ID, in hex. */
  id: string;
  status: 'Applied' | 'Failed';
  /** The reason, if the transaction failed. */
  failure: string | undefined;
  /** The index, from 0, of the action at which an atomic transaction failed. */
  failedAction: number | undefined;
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
    protocolVersion: readProtocolVersion(body),
    entryPrice: body.has('capacity') ? body.object('capacity').decimal('entryPrice') : 1n,
  };
}

/** Older nodes report only the newest adopted version, or none. */
function readProtocolVersion(body: Fields): number {
  if (body.has('protocolVersion')) return Number(body.u64('protocolVersion'));
  return body.has('parameters') ? Number(body.object('parameters').u64('protocolVersion')) : 1;
}

/** The random part makes equal payments from two processes differ, so that they do not share one receipt. */
export function chooseExpiryHeight({ finalizedHeight }: Chain): bigint {
  return finalizedHeight + BigInt(EXPIRY_BLOCKS - Math.floor((Math.random() * EXPIRY_BLOCKS) / 4));
}

export function readAccount(body: Fields): Account {
  return {
    address: new Address(body.bytes('address')),
    balance: body.decimal('balance'),
    nonce: body.u64('nonce'),
    // A query for a given height has no pending transactions.
    nextNonce: body.u64(body.has('nextNonce') ? 'nextNonce' : 'nonce'),
    height: body.u64('height'),
  };
}

export function readKeyList(body: Fields): KeyList {
  const keys = body.array('keys').map((key) => new Address(hexValue(key, 'keys')));
  return { threshold: body.u32('threshold'), keys };
}

export function readDefinition(body: Fields): AssetDefinition {
  return {
    code: body.string('code'),
    decimals: body.u32('decimals'),
    cap: body.decimal('cap'),
    powers: recordOf(POWERS, (power) => body.object('powers').boolean(power)),
    roles: recordOf(ROLES, (role) => new Address(body.object('roles').bytes(role))),
  };
}

export function readAsset(body: Fields, height = body.u64('height')): Asset {
  return {
    asset: body.u32('asset'),
    issuer: new Address(body.bytes('issuer')),
    ...readDefinition(body),
    supply: body.decimal('supply'),
    paused: body.boolean('paused'),
    height,
  };
}

export function readHolding(body: Fields): Holding {
  return {
    asset: body.u32('asset'),
    address: new Address(body.bytes('address')),
    balance: body.decimal('balance'),
    allowed: body.boolean('allowed'),
    frozen: body.boolean('frozen'),
    height: body.u64('height'),
  };
}

export function readReceipt(body: Fields, id: string): Receipt {
  const status = body.string('status');
  if (status !== 'Applied' && status !== 'Failed') throw new FormatError(`unknown receipt status "${status}"`);
  if (body.string('id') !== id) throw new FormatError('the node returned the receipt of another transaction');
  return {
    id,
    status,
    failure: status === 'Failed' ? body.string('failure') : undefined,
    failedAction: body.has('failedAction') ? body.u32('failedAction') : undefined,
    height: body.u64('height'),
    index: body.u32('index'),
    transaction: body.has('transaction') ? body.bytes('transaction') : undefined,
  };
}
