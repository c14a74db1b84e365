// The Merkle proof from a transaction's outcome to the receipts root of a checkpoint (RFC 6962).

import { sha256 } from '@noble/hashes/sha2.js';

import { concat, fromHex, toHex, uint } from '../bytes.js';
import { hexValue, type Fields } from '../json.js';

const CHECKPOINT_BLOCKS = 16n;

export interface Proof {
  transactionId: string;
  height: bigint;
  index: number;
  outcome: number;
  transactions: number;
  checkpoint: bigint;
  transactionPath: Uint8Array[];
  receiptPath: Uint8Array[];
  blockPath: Uint8Array[];
}

export function readProof(fields: Fields): Proof {
  const proof = {
    transactionId: fields.hash('transactionId'),
    height: fields.u64('height'),
    index: fields.u32('index'),
    outcome: fields.u32('outcome'),
    transactions: fields.u32('transactions'),
    checkpoint: fields.u64('checkpoint'),
    transactionPath: readPath(fields, 'transactionPath'),
    receiptPath: readPath(fields, 'receiptPath'),
    blockPath: readPath(fields, 'blockPath'),
  };
  fields.only(...Object.keys(proof));
  return proof;
}

/** Returns the root that the paths lead to, or `undefined` if they do not fit the proof's heights and sizes. */
export function receiptsRoot(proof: Proof): string | undefined {
  const { height, index, transactions } = proof;
  if (height === 0n || proof.checkpoint !== checkpointOf(height)) return undefined;

  const id = fromHex(proof.transactionId);
  const outcome = receiptLeaf(id, height, index, proof.outcome);
  const transactionsRoot = climb(leaf(id), index, transactions, proof.transactionPath);
  const outcomesRoot = climb(outcome, index, transactions, proof.receiptPath);
  if (!transactionsRoot || !outcomesRoot) return undefined;

  return climbCheckpoint(blockLeaf(height, transactionsRoot, outcomesRoot), height, proof.blockPath);
}

export function readPath(fields: Fields, name: string): Uint8Array[] {
  return fields.array(name).map((sibling) => hexValue(sibling, name, 32));
}

export function checkpointOf(height: bigint): bigint {
  return ((height + CHECKPOINT_BLOCKS - 1n) / CHECKPOINT_BLOCKS) * CHECKPOINT_BLOCKS;
}

export function receiptLeaf(id: Uint8Array, height: bigint, index: number, outcome: number): Uint8Array {
  return leaf(id, uint(height, 8), uint(index, 4), uint(outcome, 1));
}

export function blockLeaf(height: bigint, transactionsRoot: Uint8Array, outcomesRoot: Uint8Array): Uint8Array {
  return leaf(uint(height, 8), transactionsRoot, outcomesRoot);
}

/** Returns the receipts root of the checkpoint that covers a block's leaf. */
export function climbCheckpoint(block: Uint8Array, height: bigint, path: Uint8Array[]): string | undefined {
  const root = climb(block, Number((height - 1n) % CHECKPOINT_BLOCKS), Number(CHECKPOINT_BLOCKS), path);
  return root && toHex(root);
}

function leaf(...parts: Uint8Array[]): Uint8Array {
  return sha256(concat(Uint8Array.of(0), ...parts));
}

/** Returns the root of a tree with `size` leaves, or `undefined` if the path does not fit. */
export function climb(hash: Uint8Array, index: number, size: number, path: Uint8Array[]): Uint8Array | undefined {
  if (index >= size) return undefined;

  let used = 0;
  for (let last = size - 1; last > 0; index >>>= 1, last >>>= 1) {
    const isLeft = index % 2 === 0;
    // The last node of a level with an odd size has no sibling.
    if (isLeft && index === last) continue;
    const sibling = path[used++];
    if (!sibling) return undefined;
    hash = sha256(concat(Uint8Array.of(1), ...(isLeft ? [hash, sibling] : [sibling, hash])));
  }
  return used === path.length ? hash : undefined;
}
