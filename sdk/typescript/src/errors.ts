// The errors that this package throws.

/** The base class of every error of this package. */
export class BizraError extends Error {
  override name = 'BizraError';
}

/** An address, key, argument or document is not in the required format. */
export class FormatError extends BizraError {
  override name = 'FormatError';
}

export type DecodeReason =
  | 'TooLarge'
  | 'UnknownVersion'
  | 'UnknownKind'
  | 'MemoTooLong'
  | 'MalformedBody'
  | 'Truncated'
  | 'TrailingBytes'
  | 'MalformedChainId'
  | 'ZeroExpiryHeight';

/** Bytes are not a valid encoding, or a transaction has none. */
export class DecodeError extends FormatError {
  override name = 'DecodeError';
  constructor(readonly reason: DecodeReason, detail: string) {
    super(`${reason}: ${detail}`);
  }
}

/** A signature is missing, or is not valid for its public key. */
export class SignerError extends BizraError {
  override name = 'SignerError';
}

/** A request got no usable response. The node may still have processed it. */
export class ConnectionError extends BizraError {
  override name = 'ConnectionError';
}

/** A node or a gateway rejected a request. */
export class ApiError extends BizraError {
  override name = 'ApiError';
  constructor(
    readonly status: number,
    /** The problem's title, such as `Busy`. For a response without one, `Http` and the status, such as `Http502`. */
    readonly reason: string,
    readonly detail: string,
    /** The delay that the `Retry-After` header requests, or 0. */
    readonly retryAfterMs = 0,
  ) {
    super(`${reason}: ${detail}`);
  }
}

/** The block of an event cursor is not part of the chain, for example after a restore. */
export class HistoryChanged extends ApiError {
  override name = 'HistoryChanged';
  constructor(
    /** Undo the events above this height, and subscribe from the next one. */
    readonly commonHeight: bigint,
    detail: string,
  ) {
    super(409, 'HistoryChanged', detail);
  }
}

export type ReceiptReason =
  | 'Malformed'
  | 'WrongChain'
  | 'InvalidProof'
  | 'InvalidHeaders'
  | 'InvalidLink'
  | 'InvalidSignature'
  | 'NoQuorum';

/** An offline receipt or a node's proof does not prove its transaction. */
export class ReceiptError extends BizraError {
  override name = 'ReceiptError';
  constructor(readonly reason: ReceiptReason, detail: string) {
    super(`${reason}: ${detail}`);
  }
}

/** The remedy for a damaged store or journal. */
export const REPAIR = 'repair it, because an older copy would repeat payments';

/** A journal is damaged, is used by another wallet, or belongs to another sender or chain. */
export class JournalError extends BizraError {
  override name = 'JournalError';
}

/** A store failed, is damaged, or belongs to another chain. */
export class StoreError extends BizraError {
  override name = 'StoreError';
}

/** The lowest nonce that a wallet cannot deliver. All later payments of its sender wait for it. */
export interface Blocker {
  nonce: bigint;
  /** The payment with this nonce. Undefined if the store has none. */
  id: string | undefined;
  /** The last rejection, or the name of the last error. */
  reason: string;
  detail: string;
}

export function describeBlocker({ nonce, id, reason, detail }: Blocker): string {
  return `waits for nonce ${nonce}${id === undefined ? '' : ` of payment "${id}"`} after ${reason}: ${detail}`;
}

/** The payment was not applied and never will be. */
export class NotApplied extends BizraError {
  override name = 'NotApplied';
  constructor(readonly reason: string, detail: string, options?: ErrorOptions) {
    super(`the payment was not applied (${reason}): ${detail}`, options);
  }
}

/** The payment may have been applied, or may be applied later. Call `pay` again with this `id`. */
export class OutcomeUnknown extends BizraError {
  override name = 'OutcomeUnknown';
  constructor(readonly id: string, cause: unknown, readonly blockedBy?: Blocker) {
    const why = messageOf(cause) + (blockedBy ? `; it ${describeBlocker(blockedBy)}` : '');
    super(`the outcome of payment "${id}" is unknown (${why}); call pay again with this id`, { cause });
  }
}

/** The `cause` of `OutcomeUnknown` if an exclusive sender's store may have lost payments. */
export class UnknownNonces extends BizraError {
  override name = 'UnknownNonces';
  constructor(readonly first: bigint, readonly last: bigint, store: string) {
    const accept = `run \`bizra tx accept-nonces --through ${last}\` or call \`acceptNonces(${last}n)\``;
    const remedy = `Compare the account's statement with your IDs, then ${accept} for the store ${store}`;
    super(`${describeUnknownNonces(first, last)} ${remedy}`);
  }
}

/**
 * The `cause` of `OutcomeUnknown` if the sender does not exist, or cannot pay a fee. The wallet may have been opened
 * for the wrong account, and the right one may have paid the ID.
 */
export class CannotSend extends BizraError {
  override name = 'CannotSend';
  constructor(detail: string) {
    super(`CannotSend: ${detail}`);
  }
}

export function describeUnknownNonces(first: bigint, last: bigint): string {
  const one = `nonce ${first}, which the store does not know`;
  const several = `nonces ${first} to ${last}, and the store does not know all of them`;
  const causes = 'It may have lost payments, or another program uses the key.';
  return `UnknownNonces: the sender has used ${first === last ? one : several}. ${causes}`;
}

/** The `id` belongs to a payment with other actions or another memo. That payment is not affected. */
export class PaymentConflict extends BizraError {
  override name = 'PaymentConflict';
  constructor(readonly id: string) {
    super(`payment "${id}" has another recipient, asset, amount or memo; use a new id for a new payment`);
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
