// Resends finished payments that a chain lacks after it was restored from a backup. Their outcomes do not change.

import type { Blocker } from '../errors.js';
import type { Account } from '../responses.js';
import { reopened, versionAt, type SignedRecord, type Version } from '../store/store.js';
import { mapConcurrently } from '../tasks.js';
import type { Context } from './context.js';
import { decide, isPast, responseOf } from './decide.js';
import { Resigner } from './resigner.js';
import { blockerOf, situationOf } from './round.js';

export interface Replay {
  isDone: boolean;
  hasProgress: boolean;
  blocker: Blocker | undefined;
}

/** Replays one batch of records, from the nonce of the sender's `account`. */
export async function replay(context: Context, account: Account): Promise<Replay> {
  const { node, store, keyring, logger } = context;
  const [limit, resigner] = [node.batchSize, new Resigner(context)];
  const page = await store.fromNonce(keyring.sender.hex, account.nonce, limit);
  const records = page.filter(({ open }) => !open);
  if (records.length > 0) logger.info(`resending ${records.length} finished payments from nonce ${account.nonce}`);
  const results = await node.submit(records.flatMap(versionsToSend));
  const resultsOf = (record: SignedRecord) => versionsToSend(record).map((version) => results.get(version));
  const lacking = records.filter((record) => !resultsOf(record).map(responseOf).some(isPast));

  const steps = await mapConcurrently(lacking, async (record) => {
    const [{ outcome }, version] = [record, versionsToSend(record).at(-1)];
    if (!version) return outcome?.reason === undefined ? reopened(record) : resigner.cancel(record, outcome.reason);
    const response = responseOf(results.get(version));
    const draft = await resigner.redraft(record, version, response);
    const step = decide([response], { isFirst: false, ...situationOf(version, draft) });
    return step === 'Renew' && draft ? resigner.renew(record, version, response, draft) : undefined;
  });
  const changes = steps.filter((record) => record !== undefined);
  if (changes.length > 0) await store.update(changes);

  const [first] = lacking;
  return {
    isDone: records.length === 0 || (!first && page.length < limit),
    hasProgress: changes.length > 0 || first !== records[0],
    blocker: missingNonce(account, page) ?? (first && blockerOf(first, resultsOf(first).at(-1))),
  };
}

/** The applied version goes before a renewed one, so that the payment keeps its transaction ID if it can. */
function versionsToSend(record: SignedRecord): Version[] {
  const { versions, outcome } = record;
  if (!outcome) return [];
  if (outcome.reason !== undefined) return versions.filter(({ cancels }) => cancels !== undefined).slice(-1);
  const newest = versions.filter(({ cancels }) => cancels === undefined).slice(-1);
  return [...new Set([versionAt(record, outcome.version ?? 0), ...newest])];
}

function missingNonce({ nextNonce: nonce }: Account, page: readonly SignedRecord[]): Blocker | undefined {
  const next = page.find((record) => record.nonce >= nonce);
  if (!next || next.nonce === nonce) return undefined;
  const detail = `the node and the store lack this nonce; send any transfer with "bizra-node tx send --nonce ${nonce}"`;
  return { nonce, id: undefined, reason: 'NonceTooHigh', detail };
}
