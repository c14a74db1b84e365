// `@bizra/sdk`: runs in Node.js and in browsers.

export { COIN, SUPPLY_MAX } from './actions.js';
export { Address } from './address.js';
export { formatAmount, parseAmount } from './amounts.js';
export { fromHex, toHex } from './bytes.js';
export { Client } from './client.js';
export { verifySignature } from './ed25519.js';
export {
  ApiError,
  BizraError,
  CannotSend,
  ConnectionError,
  DecodeError,
  FormatError,
  HistoryChanged,
  JournalError,
  NotApplied,
  OutcomeUnknown,
  PaymentConflict,
  ReceiptError,
  SignerError,
  StoreError,
  UnknownNonces,
} from './errors.js';
export { FAILURES } from './receipt/failures.js';
export { formatValidatorList, parseValidatorList, validatorsFromGenesis } from './receipt/validators.js';
export { advanceValidators, verifyReceipt } from './receipt/verify.js';
export { formatWithUnit } from './reports.js';
export { secretKeySigner } from './signer.js';
export { headAfter, tagLink } from './tag.js';
export {
  decodeMessage,
  decodeTransaction,
  hasValidSignature,
  memoText,
  prepareAtomic,
  signTransaction,
  signTransfer,
  transferMessage,
} from './transaction.js';
export { Verifier } from './verifier.js';
export { Wallet } from './wallet/wallet.js';

export type { Action, AssetDefinition, KeyList, Powers, Roles } from './actions.js';
export type { BatchOptions, BatchResult } from './batch.js';
export type { AtomicRequest, ReadOptions, ReportOptions, StateOptions } from './client.js';
export type { Blocker, DecodeReason, ReceiptReason } from './errors.js';
export type { EventOptions, LedgerEvent } from './events.js';
export type { ClientOptions, RequestOptions } from './http.js';
export type { ProvenOutcome } from './receipt/outcomes.js';
export type { Validator, ValidatorList } from './receipt/validators.js';
export type { VerifiedReceipt } from './receipt/verify.js';
export type { Change, Changes, Gap, ListedHolding, Movement, Period, Statement, Unit } from './reports.js';
export type { Account, AccountKeys, Asset, Chain, Holding, Receipt } from './responses.js';
export type { Signer } from './signer.js';
export type { Journal, JournalEntry } from './store/journal.js';
export type { Store } from './store/store.js';
export type { TagLink } from './tag.js';
export type { AtomicFields, Memo, Transaction, Transfer, TransferFields, UnsignedTransaction } from './transaction.js';
export type { Logger } from './wallet/context.js';
export type { Sponsor } from './wallet/keyring.js';
export type { ExecuteRequest, PaymentRequest } from './wallet/request.js';
export type { OpenPayment, PaymentStatus } from './wallet/status.js';
export type { WalletOptions } from './wallet/wallet.js';
