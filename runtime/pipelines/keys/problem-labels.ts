/** Calls the hook `problem` after a commit that gives a key the label `problem`, or changes that label's value. */

import type { StateView } from '../../../core/events/entries/state-view.ts';
import { PROBLEM_LABEL } from '../../../core/events/labels/labels.ts';
import { labelsTextOf, parseKeyRecord } from '../../../core/events/state/key-record.ts';
import type { HookTable, KeyProblem } from '../../../core/hooks/plugin-hooks.ts';
import type { PipelineStore } from '../base/state/pipeline-store.ts';
import { addressOf, type Commit, type CommitPart } from '../event-path/commit/commit.ts';

/** This part compares a result with the key's latest record. So list it before `keyRecords`, which replaces that record. */
export function problemLabels(
  pipeline: string,
  { keys, mirror }: Pick<PipelineStore, 'keys' | 'mirror'>,
  hook: HookTable['problem'],
  view: StateView | undefined,
): CommitPart {
  const problems = new WeakMap<Commit, KeyProblem>();
  return {
    countOf: () => 0,
    addRecords: () => {},
    onAdded(commit) {
      const cause = hook.isUsed() ? causeIn(commit.record) : undefined;
      if (cause === undefined) return;
      const { key } = addressOf(commit.events);
      if (cause === causeIn(mirror.attempt(() => keys.latest(key)))) return;
      const error = view?.runs?.problemOf(parseKeyRecord(commit.record ?? null).state, key);
      problems.set(commit, { pipeline, key, cause, ...(error && { error }) });
    },
    onCommitted(commit) {
      const problem = problems.get(commit);
      // Not within the commit, because a tap may call the runtime.
      if (problem !== undefined) queueMicrotask(() => hook.call(problem));
    },
  };
}

function causeIn(record: string | null = null): string | undefined {
  return JSON.parse(labelsTextOf(record) || '{}')[PROBLEM_LABEL];
}
