// Verifies an offline receipt. The checks and their order are those of docs/wire-format.md.

import { fromHex, toHex } from '../bytes.js';
import { FormatError, ReceiptError, type ReceiptReason } from '../errors.js';
import { Fields, hexValue } from '../json.js';
import { decodeTransaction, hasValidSignature, type Transaction } from '../transaction.js';
import { FAILURES } from './failures.js';
import { readProof, receiptsRoot } from './proof.js';
import { decodeHeaders, decodeLink, finalizes, isFinalizedChain, voteMessage } from './structures.js';
import type { Headers, Link } from './structures.js';
import { areValid, hasQuorum, hasSigned, isValidSet, versionOne, type ValidatorList } from './validators.js';

/** What a receipt proves. A receipt can also prove a failure, so check `status`. */
export interface VerifiedReceipt {
  id: string;
  status: 'Applied' | 'Failed';
  failure: string | undefined;
  height: bigint;
  index: number;
  transaction: Transaction;
}

/**
 * Verifies a receipt without contacting a node, or throws a `ReceiptError`.
 *
 * @param receipt The receipt's JSON text, or its parsed value.
 * @param links The text of a link archive, or its lines. They advance `trusted` to the receipt's epoch.
 */
export function verifyReceipt(
  receipt: string | object,
  trusted: ValidatorList,
  links: string | Iterable<string> = [],
): VerifiedReceipt {
  const { genesisHash, transaction, proof, blocks, certificate, signers } = decode('Malformed', () => read(receipt));

  const isThisChain = genesisHash === trusted.genesisHash && transaction.chainId === trusted.chainId;
  check(isThisChain, 'WrongChain', 'the receipt and the validator list are for different chains');
  check((transaction.genesisHash ?? genesisHash) === genesisHash, 'WrongChain', 'it was signed for another genesis');

  check(proof.transactionId === transaction.id, 'InvalidProof', 'the proof is for another transaction');
  check(proof.outcome <= FAILURES.length, 'InvalidProof', `unknown outcome ${proof.outcome}`);
  const isCommitted = blocks[0]?.checkpoint === proof.checkpoint && blocks[0].receiptsRoot === receiptsRoot(proof);
  check(isCommitted, 'InvalidProof', 'the paths do not lead to the checkpoint in the first header');

  // In format 2, the proven ID does not cover the signatures.
  const isSigned = transaction.genesisHash === undefined || hasValidSignature(transaction);
  check(isSigned, 'InvalidSignature', 'a signature of the transaction is invalid');

  checkHeaders({ blocks, certificate });

  const { epoch } = certificate.vote;
  const list = advanceValidators(trusted, links, epoch);
  const isValid = areValid(signers, voteMessage(certificate, list.domain), certificate.signatures);
  check(isValid, 'InvalidSignature', 'a signature in the certificate is invalid');
  const shortfall = `the signers of epoch ${epoch} are not a quorum of the trusted list of epoch ${list.epoch}`;
  check(hasQuorum(list, signers), 'NoQuorum', shortfall);

  const failure = FAILURES[proof.outcome - 1];
  const { height, index } = proof;
  return { id: transaction.id, status: failure ? 'Failed' : 'Applied', failure, height, index, transaction };
}

function read(receipt: string | object) {
  const file = versionOne(Fields.parse(receipt));
  file.only('version', 'genesisHash', 'transaction', 'proof', 'headers', 'signers');
  const headers = decodeHeaders(file.bytes('headers'));
  const signers = file.array('signers').map((signer) => toHex(hexValue(signer, 'signers', 32)));
  if (signers.length !== headers.certificate.signatures.length || new Set(signers).size !== signers.length) {
    throw new FormatError('there must be one distinct signer for each signature');
  }

  const transaction = decodeTransaction(file.bytes('transaction'));
  const proof = readProof(file.object('proof'));
  return { genesisHash: file.hash('genesisHash'), transaction, proof, signers, ...headers };
}

/**
 * Verifies links and returns the validators of `epoch`, by default those after the last link. Links that change nothing
 * may be missing. Save the result with `formatValidatorList`, so that later receipts need no links.
 */
export function advanceValidators(
  list: ValidatorList,
  links: string | Iterable<string>,
  epoch = 2n ** 64n - 1n,
): ValidatorList {
  for (const line of typeof links === 'string' ? links.split('\n') : links) {
    if (list.epoch >= epoch) break;
    if (!line.trim()) continue;

    const link = decode('InvalidLink', () => decodeLink(fromHex(line.trim())));
    if (link.block.epoch >= epoch) break;
    if (link.block.epoch < list.epoch) continue;

    checkLink(link, list);
    list = { ...list, epoch: link.block.epoch + 1n, validators: link.members };
  }
  return list;
}

function checkLink({ block, certificate, members, membersHash }: Link, list: ValidatorList): void {
  const expect = (condition: boolean, fault: string) =>
    check(condition, 'InvalidLink', `the link of epoch ${block.epoch} ${fault}`);
  expect(block.validatorsHash === membersHash && isValidSet(members), 'has invalid members');
  expect(finalizes(certificate, block), 'has a certificate that does not finalize its block');

  const isSigned = hasSigned(list, voteMessage(certificate, list.domain), certificate.signatures);
  expect(isSigned, 'is not signed by a quorum; an earlier link may be missing, or the chain was restarted');
}

export function checkHeaders(headers: Headers): void {
  check(isFinalizedChain(headers), 'InvalidHeaders', 'the headers do not form a chain that the certificate finalizes');
}

export function check(condition: unknown, reason: ReceiptReason, detail: string): asserts condition {
  if (!condition) throw new ReceiptError(reason, detail);
}

/** Reports a format error as `reason`. */
export function decode<T>(reason: ReceiptReason, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw error instanceof FormatError ? new ReceiptError(reason, error.message) : error;
  }
}
