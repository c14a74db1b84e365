// Follows a node's proof of receipts in one block to a signed statement, as docs/wire-format.md specifies.

import { concat, equal, fromHex, uint, utf8 } from '../bytes.js';
import { Fields } from '../json.js';
import { FAILURES } from './failures.js';
import { blockLeaf, checkpointOf, climb, climbCheckpoint, readPath, receiptLeaf } from './proof.js';
import { decodeHeaders, voteMessage } from './structures.js';
import type { IndexedSignature } from './validators.js';
import { check, checkHeaders, type VerifiedReceipt } from './verify.js';

/** The outcome at one position of a block. */
export type ProvenOutcome = Omit<VerifiedReceipt, 'transaction'>;

/** What the validators of an epoch must have signed. */
export interface SignedStatement {
  epoch: bigint;
  message: (domain: string) => Uint8Array;
  signatures: IndexedSignature[];
}

/** Returns the outcomes, and the statement that proves them. Its signatures are not checked yet. */
export function readClaim(
  body: Fields,
  height: bigint,
  indices: readonly number[],
): [ProvenOutcome[], SignedStatement] {
  const entries = body.array('outcomes');
  const proven = indices.map((index, place) => readOutcome(new Fields(entries[place]), height, index, body));

  const outcomesRoot = proven[0]?.root;
  const hasOneRoot = outcomesRoot && proven.every(({ root }) => equal(root, outcomesRoot));
  check(hasOneRoot, 'InvalidProof', 'the paths do not lead to one root');

  const leaf = blockLeaf(height, body.bytes('transactionsRoot', 32), outcomesRoot);
  const statement = body.has('attestations')
    ? attested(body.object('attestations'), leaf)
    : finalized(body.object('headers'), height, leaf);
  return [proven.map(({ outcome }) => outcome), statement];
}

function readOutcome(entry: Fields, height: bigint, index: number, block: Fields) {
  const id = entry.hash('transactionId');
  const code = entry.u32('outcome');
  check(code <= FAILURES.length, 'InvalidProof', `unknown outcome ${code}`);

  const leaf = receiptLeaf(fromHex(id), height, index, code);
  const root = climb(leaf, index, block.u32('transactions'), readPath(entry, 'path'));
  check(root, 'InvalidProof', 'a path does not fit the size of the block');

  const failure = FAILURES[code - 1];
  const outcome: ProvenOutcome = { id, status: failure ? 'Failed' : 'Applied', failure, height, index };
  return { outcome, root };
}

function attested(proof: Fields, leaf: Uint8Array): SignedStatement {
  const epoch = proof.u64('epoch');
  const entries = proof.array('signatures').map((entry) => new Fields(entry));
  const signatures = entries.map((entry) => ({ signer: entry.u32('signer'), signature: entry.bytes('signature', 64) }));
  const message = (domain: string) => concat(utf8('bizra/v1/result\0'), fromHex(domain), uint(epoch, 8), leaf);
  return { epoch, message, signatures };
}

function finalized(proof: Fields, height: bigint, leaf: Uint8Array): SignedStatement {
  const headers = decodeHeaders(proof.bytes('headers'));
  const [first] = headers.blocks;
  const root = climbCheckpoint(leaf, height, readPath(proof, 'blockPath'));
  const isCommitted = first?.checkpoint === checkpointOf(height) && first.receiptsRoot === root;
  check(isCommitted, 'InvalidProof', 'the first header does not commit to this block');
  checkHeaders(headers);

  const { vote, signatures } = headers.certificate;
  return { epoch: vote.epoch, message: (domain) => voteMessage(headers.certificate, domain), signatures };
}
