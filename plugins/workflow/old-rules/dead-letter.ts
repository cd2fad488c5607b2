/** Without a `version`, a run that cannot continue is not held. Its next timer becomes a dead letter, whose redrive continues it. */

import { NonRetryableError } from '../../../core/hooks/index.ts';
import { labelOf } from '../../runs/run-state.ts';
import type { CachedRun } from '../replay/cache.ts';
import { Send } from '../steps/send.ts';
import { noteDeadLetter, releaseRun } from '../stored/transitions.ts';

export function stuckText({ error }: { readonly error: string }): string {
  return `${error}. Redrive its dead letter to continue`;
}

/**
 * Lets a redriven timer continue a stuck run.
 * @throws NonRetryableError if the run has no dead letter yet, so that this timer becomes one
 */
export function passTimer(cached: CachedRun): void {
  const { head } = cached.run;
  if (head.stuck === undefined) return;
  if (!head.stuck.hasLetter) throw new NonRetryableError(stuckText(head.stuck));
  continueAfterLetter(cached);
}

/** A retry does the same as a redrive of the run's dead letter. */
export function continueAfterLetter(cached: CachedRun): void {
  releaseRun(cached.run.head);
  cached.replay = null;
}

export async function noteDeadTimer(cached: CachedRun, error: string): Promise<void> {
  const { run } = cached;
  if (!run.head.stuck && !run.head.undoing) await reportUnsent(cached, error).catch(() => {});
  noteDeadLetter(run.head, error);
  for (const record of run.steps.values()) {
    if (record.undo?.status !== 'failed') continue;
    record.undo.status = 'stuck';
    run.save(record);
  }
}

/** Names the first event that the refused turn would have sent. */
async function reportUnsent(cached: CachedRun, error: string): Promise<void> {
  const replay = await cached.replayed();
  await replay.settleUntilEnd();
  const sent = [...replay.unrecorded].filter((request) => request instanceof Send);
  const [first] = sent;
  if (first === undefined) return;
  if (first.kind === 'emit') cached.run.begin(first, { error });
  const what = `${labelOf(first)} to topic ${first.topicName}${sent.length > 1 ? ', or one after it,' : ''}`;
  cached.services.warn(
    'refused',
    `${what} is not committed: ${error}. The run continues when you redrive its dead letter`,
  );
}
