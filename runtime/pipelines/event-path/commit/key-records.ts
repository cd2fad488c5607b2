/** The part of a commit that writes its key's state and timers, and removes its events from the index. */

import type { RoomCheck } from '../../../../core/events/operators/kept-batch.ts';
import { keyBytes } from '../../../../core/events/state/key-store.ts';
import type { StartGate } from '../../base/memory/start-gate.ts';
import { type PipelineStore, removalOf } from '../../base/state/pipeline-store.ts';
import type { StoreView } from '../intake/intake.ts';
import { addressOf, type CommitPart } from './commit.ts';

export function keyRecords(
  { keys, kind }: Pick<PipelineStore, 'keys' | 'kind'>,
  gate: Pick<StartGate, 'onRecord'>,
): CommitPart {
  return {
    countOf(commit) {
      let count = commit.record === undefined ? 0 : 1;
      for (const { stored } of commit.events) if (stored !== null) count += 1;
      return count;
    },
    addRecords(commit, draft) {
      for (const { stored } of commit.events) if (stored !== null && kind === 'durable') draft.add(removalOf(stored));
      const text = commit.record;
      if (text === undefined) return;
      const { partition, key } = addressOf(commit.events);
      draft.add({ type: 'key', partition, key, text });
    },
    onAdded(commit) {
      const text = commit.result.trip ?? commit.record;
      if (text === undefined || commit.events[0]?.isDiscarded !== false) return;
      const { key } = addressOf(commit.events);
      keys.stage(key, text);
      gate.onRecord(key, commit.record ?? null, commit.result.stateBytes);
    },
    onCommitted(commit) {
      if (commit.record !== undefined) keys.settle(addressOf(commit.events).key);
    },
    onUndone({ events }) {
      if (events.length > 0) keys.discard(addressOf(events).key);
    },
  };
}

/** For the key records of one commit. Null for a store on disk, which always has room. */
export function roomCheckOf(view: StoreView): RoomCheck | null {
  const { mirror, keys } = view.store;
  if (mirror.isOnDisk) return null;
  let room = view.storeRoom;
  return (key, text) => {
    const growth = mirror.attempt(() => keyBytes(key, text) - keyBytes(key, keys.committed(key))) ?? 0;
    if (growth > 0 && growth > room)
      throw new RangeError(`state and waiting events have reached ${view.storeLimit}: raise it, or delete state`);
    room -= growth;
  };
}
