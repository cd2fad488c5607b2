/**
 * Cancels and retries the runs that a selection matches. The worker stores a cancel or a retry as one decision (E470). An older
 * worker and a hand-written runtime cannot, so they get a request for each run.
 */

import type { CancelOptions, RetryRunOptions, RunSelection } from '../../runs/arguments.ts';
import { within } from '../../runs/await-result.ts';
import { COMMANDS, type Conditions } from '../../runs/commands.ts';
import { filterRuns } from '../../runs/lists.ts';
import type { RunQueries, RunsRuntime } from '../../runs/queue.ts';
import { newId } from '../../runs/repeatable.ts';
import { conditionsOf, labelsOf, type Selection } from '../../runs/selected.ts';
import { isUnknownCall } from './complete-calls.ts';

const COMMANDS_AT_ONCE = 200;
/** Bounds the memory of commands that wait for their responses. */
const OPEN_BATCHES_MAX = 50;
/** After this time without a batch's responses, we ask whether it is handled. */
const RESPONSE_WAIT_MS = 500;
const COMMAND_TIMEOUT_MS = 3_600_000;

interface Deciding extends RunsRuntime {
  commandRuns?(pipeline: string, decision: Selection & Record<'id' | 'command', string>): Promise<number>;
}

type Selected = readonly [key: string, Conditions];

/**
 * Each run checks the selection's conditions again when it gets the command.
 * @param usual  the statuses to look at, unless the selection has a status or a phase
 * @returns how many runs have acted
 */
export async function commandAll(
  queries: RunQueries,
  type: string,
  which: RunSelection & CancelOptions & RetryRunOptions & Pick<Conditions, 'endsBackoff'>,
  usual: readonly string[],
): Promise<number> {
  const runtime: Deciding = queries.runtime;
  const command = type === COMMANDS.retry ? 'retry' : 'cancel';
  const { prefix = '', ...filter } = which;
  const named = labelsOf(which);
  const selection = { prefix, filter, where: named ? [named] : usual.map((status) => usualLabels(command, status)) };
  try {
    if (runtime.commandRuns) return await runtime.commandRuns(queries.pipeline, { ...selection, command, id: newId() });
  } catch (error) {
    if (!isUnknownCall(error)) throw error;
  }
  return await commandEach(
    queries,
    type,
    which.phase === undefined ? byLabels(queries, selection) : byPhase(queries, which),
  );
}

/** Unless you name their status, runs that have given up on purpose are not retried. */
function usualLabels(command: 'cancel' | 'retry', status: string): Selection['where'][number] {
  return command === 'retry' && status !== 'running' ? { status, problem: true } : { status };
}

async function commandEach(queries: RunQueries, type: string, selected: AsyncIterable<Selected>): Promise<number> {
  const ends = await queries.runtime.catchUp(queries.pipeline);
  const send = ([key, conditions]: Selected) =>
    queries.request(key, type, { ...conditions, ends }, { timeoutMs: COMMAND_TIMEOUT_MS });
  let count = 0;
  // A batch that has failed stays in here, so the next wait throws its error.
  const open = new Set<Promise<void>>();
  for await (const batch of inBatches(selected)) {
    const responded = Promise.all(batch.map(send)).then((replies) => {
      count += replies.filter(Boolean).length;
      open.delete(responded);
    });
    open.add(responded);
    await untilHandled(queries, Promise.all(open));
    if (open.size === OPEN_BATCHES_MAX) await Promise.race(open);
  }
  await Promise.all(open);
  return count;
}

/** With `backup.acknowledge`, responses wait for the backup. During its outage, the next batch must take effect all the same. */
async function untilHandled({ runtime, pipeline }: RunQueries, responses: Promise<unknown[]>): Promise<void> {
  if (await within(RESPONSE_WAIT_MS, undefined, () => responses)) return;
  await Promise.race([responses, runtime.catchUp(pipeline).catch(() => responses)]);
}

async function* inBatches(selected: AsyncIterable<Selected>): AsyncIterable<readonly Selected[]> {
  const batch: Selected[] = [];
  for await (const one of selected) {
    batch.push(one);
    if (batch.length === COMMANDS_AT_ONCE) yield batch.splice(0);
  }
  yield batch;
}

async function* byPhase(queries: RunQueries, which: RunSelection & CancelOptions): AsyncIterable<Selected> {
  const { prefix, status, phase } = which;
  for await (const { key, run } of filterRuns(queries, 'phase', { prefix, status, phase }))
    yield [key, conditionsOf(which, run.status)];
}

async function* byLabels({ runtime, pipeline }: RunQueries, selection: Selection): AsyncIterable<Selected> {
  const { prefix, filter } = selection;
  for (const where of selection.where)
    for await (const { key } of runtime.states(pipeline, { prefix, where, raw: true }))
      yield [key, conditionsOf(filter, where.status)];
}
