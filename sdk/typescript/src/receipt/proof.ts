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
  const path = (name: string) => fields.array(name).map((sibling) => hexValue(sibling, name, 32));
  const proof = {
    transactionId: fields.hash('transactionId'),
    height: fields.u64('height'),
    index: fields.u32('index'),
    outcome: fields.u32('outcome'),
    transactions: fields.u32('transactions'),
    checkpoint: fields.u64('checkpoint'),
    transactionPath: path('transactionPath'),
    receiptPath: path('receiptPath'),
    blockPath: path('blockPath'),
  };
  fields.only(...Object.keys(proof));
  return proof;
}

/** Returns the root that the paths lead to, or `undefined` if they do not fit the proof's heights and sizes. */
export function receiptsRoot(proof: Proof): string | undefined {
  const { height, index, transactions } = proof;
  const blockIndex = (height - 1n) % CHECKPOINT_BLOCKS;
  if (height === 0n || proof.checkpoint !== height - 1n - blockIndex + CHECKPOINT_BLOCKS) return undefined;

  const id = fromHex(proof.transactionId);
  const outcome = leaf(id, uint(height, 8), uint(index, 4), uint(proof.outcome, 1));
  const transactionsRoot = climb(leaf(id), index, transactions, proof.transactionPath);
  const outcomesRoot = climb(outcome, index, transactions, proof.receiptPath);
  if (!transactionsRoot || !outcomesRoot) return undefined;

  const block = leaf(uint(height, 8), transactionsRoot, outcomesRoot);
  const root = climb(block, Number(blockIndex), Number(CHECKPOINT_BLOCKS), proof.blockPath);
  return root && toHex(root);
}

function leaf(...parts: Uint8Array[]): Uint8Array {
  return sha256(concat(Uint8Array.of(0), ...parts));
}

function climb(hash: Uint8Array, index: number, size: number, path: Uint8Array[]): Uint8Array | undefined {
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
