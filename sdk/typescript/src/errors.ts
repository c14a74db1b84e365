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
    detail: string,
    /** The delay that the `Retry-After` header requests, or 0. */
    readonly retryAfterMs = 0,
  ) {
    super(`${reason}: ${detail}`);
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

/** An offline receipt does not prove its transaction. */
export class ReceiptError extends BizraError {
  override name = 'ReceiptError';
  constructor(readonly reason: ReceiptReason, detail: string) {
    super(`${reason}: ${detail}`);
  }
}

/** A journal is damaged, or belongs to another sender or chain. */
export class JournalError extends BizraError {
  override name = 'JournalError';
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
  constructor(readonly id: string, cause: unknown) {
    super(`the outcome of payment "${id}" is unknown (${messageOf(cause)}); call pay again with this id`, { cause });
  }
}

/** The `id` belongs to a payment with another recipient, asset, amount or memo. That payment is not affected. */
export class PaymentConflict extends BizraError {
  override name = 'PaymentConflict';
  constructor(readonly id: string) {
    super(`payment "${id}" has another recipient, asset, amount or memo; use a new id for a new payment`);
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
