/** The app's digests. Only comments start them. Each reads a few, sends its mail, and ends in one of the ways in which a run can end. */

import type { StepCall } from 'threadkeeper/workflow';
import { READ_SUFFIX } from '../auditor/history.ts';
import { RETRY, TIMEOUT_MS } from './outside.ts';
import type { Parts } from './program.ts';

/** How long a wait, a step and an undo take. */
export const DIGEST_STEP_MS = 40;
export const DIGEST_ENDINGS = ['return', 'return early', 'fail', 'new round'] as const;

type Digest = { readonly reads: number; readonly ending: (typeof DIGEST_ENDINGS)[number] };

export function defineDigest({ host, named }: Parts) {
  const work = ({ signal }: StepCall) => host.thread.sleep(DIGEST_STEP_MS, signal);
  return host.library.workflow.defineWorkflow({
    ...named('digest'),
    version: 1,
    restart: true,
    // No jump of the clock may expire what the auditor reads.
    keepMs: 3650 * 86_400_000,
    retry: { ...RETRY, attempts: 100, timeoutMs: TIMEOUT_MS },
    async run({ data }, { key, step, sleep, waitFor, emit, continueAsNew }) {
      // The cast is safe: only this app starts its runs.
      const { reads, ending } = data as Digest;
      for (let count = 0; count < reads; count += 1) {
        const comment = await waitFor('comment', { timeoutMs: DIGEST_STEP_MS });
        // An emit shares the commit of its wait. A key without a run keeps these events, so the record needs no further pipeline.
        if (comment) emit('read', 'digest', { type: 'read', partitionkey: key + READ_SUFFIX, data: comment.data });
      }
      const mail = step('mail', work, { undo: (_, call) => work(call) });
      await (ending === 'return early' ? sleep('a moment', DIGEST_STEP_MS / 4) : mail);
      if (ending === 'fail') throw new host.library.plugin.NonRetryableError('declined');
      return ending === 'new round' ? continueAsNew({ reads, ending: 'return' }) : null;
    },
  });
}
