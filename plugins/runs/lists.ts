/** A handle's `list`. The worker finds the runs in its indexes (E403). With an older worker, we read all candidates and filter them here. */

import { fromNewWorker, ifKnown } from '../compat/runs/complete-calls.ts';
import type { ListOptions, RunSelection } from './arguments.ts';
import type { RunQueries, RunsRuntime } from './queue.ts';
import type { RunPhase, WorkflowRun } from './run-state.ts';
import { labelsOf } from './selected.ts';

/** Most callers take only the first few runs, so pages grow with what a caller has taken. */
const PAGE = { first: 24, max: 256 } as const;

interface KeyAndRun {
  readonly key: string;
  readonly run: WorkflowRun;
}

interface Listing extends RunsRuntime {
  peekRuns?(request: object): Promise<{ readonly entries: readonly KeyAndRun[]; readonly next: string | null }>;
}

export async function* listRuns(queries: RunQueries, { reverse, ...which }: ListOptions): AsyncIterable<KeyAndRun> {
  const runtime: Listing = queries.runtime;
  const { prefix = '', status, phase } = which;
  let after = which.after || undefined;
  for (let taken = 0; ; ) {
    const limit = Math.min(Math.max(PAGE.first, taken), PAGE.max);
    const call = runtime.peekRuns?.({ pipeline: queries.pipeline, prefix, after, status, phase, reverse, limit });
    const page = await (reverse ? fromNewWorker('list({ reverse: true })', call) : ifKnown(call));
    if (page === undefined) return yield* filterRuns(queries, 'run', { ...which, after });
    yield* page.entries;
    if (page.next === null) return;
    taken += page.entries.length;
    after = page.next;
  }
}

/** For an older worker, or a hand-written runtime. */
export async function* filterRuns(
  queries: RunQueries,
  shown: 'run' | 'phase',
  { status, phase, ...range }: RunSelection & Pick<ListOptions, 'after'>,
): AsyncIterable<KeyAndRun> {
  for await (const one of queries.runs(shown, { ...range, where: labelsOf({ status, phase }) })) {
    if (phase === undefined || phaseOf(one.run) === phase) yield one;
  }
}

export function phaseOf({ status, phase }: WorkflowRun): RunPhase {
  if (phase !== undefined) return phase;
  if (status !== 'running' && status !== 'not-started') return status;
  throw new RangeError("the worker's release does not know the phases of open runs: select them by status");
}
