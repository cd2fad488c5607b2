/**
 * Keeps a task's request from starting once its caller has withdrawn it (E331).
 *
 * The request's event has a `withdrawid`, and the caller emits an event with the same value as `withdraws`. That event waits behind the
 * request, so its commit also leaves a note in the caller's store, where the other pipeline looks before each attempt.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { addressInId } from '../../../../core/events/task-requests/task-reply.ts';
import { addressOf, type CommitPart } from '../../event-path/commit/commit.ts';
import type { RequestPeers } from './request-peers.ts';

const KEEP_MS = 90 * 86_400_000;
const ID_MAX = 128;

export const WITHDRAWALS: CommitPart = {
  countOf: ({ result }) => result.events?.filter(({ event }) => event.withdraws !== undefined).length ?? 0,
  addRecords(commit, draft) {
    if (!commit.result.events?.length) return;
    for (const { event } of commit.result.events) {
      if (event.withdraws === undefined) continue;
      const partition =
        (commit.type === 'records' ? commit.partition : undefined) ?? addressOf(commit.events).partition;
      const expiresMs = Math.ceil(draft.nowMs + KEEP_MS);
      draft.add({ type: 'note', partition, name: noteNameOf(event.withdraws), text: '', expiresMs });
    }
  },
};

/** Returns undefined while the caller's store is loading. */
export type IsWithdrawn = (delivery: Delivery) => boolean | undefined;

/**
 * Returns a check of whether a request's caller has withdrawn it.
 *
 * For a handler with tasks, only redriven requests are checked. Such a handler gets the cancel in time, and needs to see the request
 * to understand the cancel. But a redriven request arrives after its cancel.
 * @param onLoaded  called when it is worth asking again
 */
export function withdrawalCheck(
  peers: Pick<RequestPeers, 'all' | 'otherPools'>,
  checked: 'all' | 'redriven',
  onLoaded: () => void,
): IsWithdrawn {
  const loading = new WeakSet<object>();
  return ({ event, replyId = '' }) => {
    if (checked === 'redriven' && event.redriveof === undefined) return false;
    const name = event.withdrawid === undefined ? undefined : addressInId(replyId)?.caller;
    if (name === undefined) return false;
    const caller = peers.all().find(({ intake }) => intake.pipeline === name) ?? peers.otherPools?.peerOf(name);
    if (caller === undefined) return false;
    const { store } = caller.intake;
    caller.replies.follow();
    const isWithdrawn = store.mirror.attempt(() => store.noteOf(noteNameOf(event.withdrawid)) !== null);
    if (isWithdrawn !== undefined) return isWithdrawn;
    if (!loading.has(store)) store.mirror.whenReady(() => loading.delete(store)).then(onLoaded, onLoaded);
    loading.add(store);
    return undefined;
  };
}

function noteNameOf(id: unknown): string {
  return `withdrawn/${String(id).slice(0, ID_MAX)}`;
}
