// Decodes the headers, certificates and epoch links of docs/wire-format.md.

import { sha256 } from '@noble/hashes/sha2.js';

import { concat, fromHex, Reader, toHex, uint, utf8 } from '../bytes.js';
import { FormatError } from '../errors.js';
import { VALIDATORS_MAX, type IndexedSignature, type Validator } from './validators.js';

const HEADERS_MAX = 128;
const FINALIZE = 4;

export interface Block {
  hash: string;
  epoch: bigint;
  parentHash: string;
  checkpoint: bigint;
  receiptsRoot: string;
  /** The hash of the next epoch's validators, in the last block of an epoch. */
  validatorsHash: string | undefined;
}

interface Vote {
  bytes: Uint8Array;
  epoch: bigint;
  kind: number;
  blockHash: string;
}

export interface Certificate {
  vote: Vote;
  signatures: IndexedSignature[];
}

export interface Headers {
  blocks: Block[];
  certificate: Certificate;
}

export interface Link {
  block: Block;
  certificate: Certificate;
  members: Validator[];
  /** The validators hash of the members, for the epoch after the block's. */
  membersHash: string;
}

export function decodeHeaders(bytes: Uint8Array): Headers {
  const reader = open(bytes);
  const blocks = readList(reader, 1, HEADERS_MAX, () => readBlock(reader));
  const certificate = readCertificate(reader);
  reader.end();
  return { blocks, certificate };
}

export function decodeLink(bytes: Uint8Array): Link {
  const reader = open(bytes);
  const block = readBlock(reader);
  const certificate = readCertificate(reader);

  const membersStart = reader.offset + 2;
  const members = readList(reader, 1, VALIDATORS_MAX, () => {
    const member = { publicKey: toHex(reader.take(32)), power: reader.u64() };
    reader.take(2); // reputation
    return member;
  });
  reader.end();

  const epoch = uint(BigInt.asUintN(64, block.epoch + 1n), 8);
  const hashed = concat(utf8('bizra/v1/validators\0'), epoch, uint(members.length, 8), reader.since(membersStart));
  return { block, certificate, members, membersHash: toHex(sha256(hashed)) };
}

/** True if the certificate's vote is a finalize vote for the block. */
export function finalizes({ vote }: Certificate, block: Block): boolean {
  return vote.kind === FINALIZE && vote.epoch === block.epoch && vote.blockHash === block.hash;
}

/** True if the blocks form a chain, and the certificate finalizes the last. */
export function isFinalizedChain({ blocks, certificate }: Headers): boolean {
  return blocks.every((block, index) => {
    const next = blocks[index + 1];
    return next ? next.parentHash === block.hash : finalizes(certificate, block);
  });
}

export function voteMessage({ vote }: Certificate, domain: string): Uint8Array {
  return concat(utf8('bizra/v1/vote\0'), fromHex(domain), vote.bytes);
}

function open(bytes: Uint8Array): Reader {
  const reader = new Reader(bytes);
  if (reader.uint(1) !== 1) throw new FormatError('the encoding version is not 1');
  return reader;
}

function readList<T>(reader: Reader, min: number, max: number, read: () => T): T[] {
  const length = reader.uint(2);
  if (length < min || length > max) throw new FormatError(`a count is ${length}, but must be ${min} to ${max}`);
  return Array.from({ length }, read);
}

function readBlock(reader: Reader): Block {
  const start = reader.offset;
  const epoch = reader.u64();
  reader.take(8); // height
  const parentHash = toHex(reader.take(32));
  reader.take(8 + 2 + 4 + 8); // view, proposer, version and time
  const checkpoint = reader.u64();
  reader.take(32); // state
  const receiptsRoot = toHex(reader.take(32));
  const boundary = reader.uint(1);
  if (boundary > 1) throw new FormatError('a boundary flag must be 0 or 1');
  const validatorsHash = boundary === 1 ? toHex(reader.take(32 + 32 + 4).subarray(0, 32)) : undefined;

  const hash = sha256.create().update(utf8('bizra/v1/block\0')).update(reader.since(start));
  const batches = reader.uint(2);
  hash.update(uint(batches, 8)).update(reader.take(32 * batches));
  const reports = reader.uint(1);
  hash.update(uint(reports, 8));
  for (let count = 0; count < 2 * reports; count++) {
    const vote = readVote(reader);
    hash.update(reader.take(2)).update(vote.bytes).update(reader.take(64));
  }
  return { hash: toHex(hash.digest()), epoch, parentHash, checkpoint, receiptsRoot, validatorsHash };
}

function readVote(reader: Reader): Vote {
  const start = reader.offset;
  const epoch = reader.u64();
  reader.take(8); // view
  const kind = reader.uint(1);
  if (kind < 1 || kind > FINALIZE) throw new FormatError(`unknown vote kind ${kind}`);
  const blockHash = toHex(reader.take(32));
  return { bytes: reader.since(start), epoch, kind, blockHash };
}

function readCertificate(reader: Reader): Certificate {
  const vote = readVote(reader);
  const readSignature = () => ({ signer: reader.uint(2), signature: reader.take(64) });
  return { vote, signatures: readList(reader, 0, VALIDATORS_MAX, readSignature) };
}
