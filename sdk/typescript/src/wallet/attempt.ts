// One attempt to deliver a payment: sends its versions, and applies the retry rule of docs/clients.md to the answers.

import type { Client } from '../client.js';
import { ApiError, NotApplied } from '../errors.js';
import type { Receipt } from '../responses.js';
import { hasReason } from '../retry.js';
import type { Keyring } from './keyring.js';
import type { Payment, Version } from './payment.js';

/** A node can drop an admitted transaction silently, so it is sent again after this time. */
const RECEIPT_WAIT_MS = 2_000;

/** Rejections that resending does not resolve. All unlisted ones prove nothing, and are retried. */
const PERMANENT = [
  'InsufficientBalance',
  'UnknownSender',
  'FeeTooLow',
  'WrongChain',
  'InvalidSignature',
  'SmallOrderSender',
  'UnknownVersion',
  'UnknownKind',
];

/** What the wallet must do next. */
export type Step =
  | { action: 'finish'; outcome: Receipt | NotApplied }
  | { action: 'resend'; error?: unknown }
  /** Sign the same nonce again: a cancellation if `cancels` is set, and otherwise the transfer. */
  | { action: 'sign'; cancels: string | undefined }
  /** Another transaction has used the nonce. */
  | { action: 'superseded' }
  /** The node cannot tell which transaction has used the nonce. */
  | { action: 'pruned'; error: unknown }
  /** No payment can make progress. */
  | { action: 'halt'; error: unknown };

/** A receipt, a rejection, or `undefined` for a transaction that is pending. */
type Answer = Receipt | ApiError | undefined;

/** `isFirst` says that no lower nonce is open. Only then does a permanent rejection block the wallet. */
export async function attempt(
  client: Client,
  keyring: Keyring,
  payment: Payment,
  isFirst: boolean,
  signal: AbortSignal,
): Promise<Step> {
  const send = (version: Version) => sendVersion(client, version, signal);
  try {
    // The transfer goes first even after a cancellation was signed, because the account may have been funded since.
    let version: Version = { transaction: payment.transfer };
    let answer = await send(version);
    if (payment.cancellation && hasReason(answer, ...PERMANENT, 'NonceTaken', 'Expired', 'ExpiryTooFar')) {
      version = payment.cancellation;
      answer = await send(version);
    }
    if (!answer) return { action: 'resend' };
    if (!(answer instanceof ApiError)) return finish(version, answer);
    if (hasReason(answer, 'NonceTooLow', 'Pruned')) return await findExecuted(payment, send);

    const { cancels } = version;
    if (lacksKeys(answer)) {
      // The payment may have been applied before the keys changed, or may be applied after they change again.
      const step = await findExecuted(payment, send);
      if (step.action === 'finish') return step;
      if (keyring.hasOtherThan(version.transaction.signers)) return { action: 'sign', cancels };
      return { action: isFirst ? 'halt' : 'resend', error: answer };
    }
    const canRaiseFee = cancels !== undefined || payment.fee === undefined;
    if (hasReason(answer, 'Expired', 'ExpiryTooFar') || (hasReason(answer, 'FeeTooLow') && canRaiseFee)) {
      return { action: 'sign', cancels };
    }
    if (!isFirst || !hasReason(answer, ...PERMANENT)) return afterError(answer);
    return cancels === undefined ? { action: 'sign', cancels: answer.reason } : { action: 'halt', error: answer };
  } catch (error) {
    return afterError(error);
  }
}

/** A gateway uses the same reason, with status 401, for a rejected token. */
function lacksKeys(answer: Answer): boolean {
  return answer instanceof ApiError && answer.status === 400 && answer.reason === 'Unauthorized';
}

function afterError(error: unknown): Step {
  const isDenied = error instanceof ApiError && (error.status === 401 || error.status === 403);
  return { action: isDenied ? 'halt' : 'resend', error };
}

/** Only a submission's rejection is returned. A failed receipt lookup says nothing about the transaction. */
async function sendVersion(client: Client, { transaction }: Version, signal: AbortSignal): Promise<Answer> {
  try {
    await client.submit(transaction, { signal });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return lacksKeys(error) ? ((await client.receipt(transaction.id, { signal })) ?? error) : error;
  }
  return client.receipt(transaction.id, { waitMs: RECEIPT_WAIT_MS, signal });
}

/** Asks about every version, because any of them may have used the nonce. */
async function findExecuted(payment: Payment, send: (version: Version) => Promise<Answer>): Promise<Step> {
  const doubts: (ApiError | undefined)[] = [];
  for (const version of payment.versions) {
    const answer = await send(version);
    if (answer && !(answer instanceof ApiError)) return finish(version, answer);
    if (!hasReason(answer, 'NonceTooLow')) doubts.push(answer);
  }
  if (doubts.length === 0) return { action: 'superseded' };
  const others = doubts.filter((answer) => !hasReason(answer, 'Pruned') && !lacksKeys(answer));
  return others.length > 0 ? afterError(others[0]) : { action: 'pruned', error: doubts[0] };
}

function finish({ cancels }: Version, receipt: Receipt): Step {
  const reason = cancels ?? receipt.failure;
  if (reason === undefined) return { action: 'finish', outcome: receipt };
  const what = cancels === undefined ? 'it failed' : 'a cancellation used its nonce';
  return { action: 'finish', outcome: new NotApplied(reason, `${what} in block ${receipt.height}`) };
}
