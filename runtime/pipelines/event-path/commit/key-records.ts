/** The part of a commit that writes its key's state and timers, and removes its events from the index. */

import type { StartGate } from '../../base/memory/start-gate.ts';
import { type PipelineStore, removalOf } from '../../base/state/pipeline-store.ts';
import { addressOf, type CommitPart, recordOf } from './commit.ts';

export function keyRecords(
  { keys, kind }: Pick<PipelineStore, 'keys' | 'kind'>,
  gate: Pick<StartGate, 'onRecord'>,
): CommitPart {
  return {
    countOf(commit) {
      let count = recordOf(commit) === undefined ? 0 : 1;
      for (const { stored } of commit.events) if (stored !== null) count += 1;
      return count;
    },
    addRecords(commit, draft) {
      for (const { stored } of commit.events) if (stored !== null && kind === 'durable') draft.add(removalOf(stored));
      const text = recordOf(commit);
      if (text === undefined) return;
      const { partition, key } = addressOf(commit.events);
      draft.add({ type: 'key', partition, key, text });
    },
    onAdded(commit) {
      const text = commit.result.trip ?? recordOf(commit);
      if (text === undefined || commit.events[0]?.isDiscarded !== false) return;
      const { key } = addressOf(commit.events);
      keys.stage(key, text);
      gate.onRecord(key, recordOf(commit) ?? null, commit.result.stateBytes);
    },
    onCommitted(commit) {
      if (recordOf(commit) !== undefined) keys.settle(addressOf(commit.events).key);
    },
    onUndone({ events }) {
      if (events.length > 0) keys.discard(addressOf(events).key);
    },
  };
}
