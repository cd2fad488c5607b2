/** An older worker and a hand-written runtime cannot store a decision about many runs. So they get a request for each run. */

import { within } from '../../runs/await-result.ts';
import { COMMANDS, type Conditions } from '../../runs/commands.ts';
import type { Decision } from '../../runs/queue.ts';
import { conditionsOf, type Selection } from '../../runs/selected.ts';
import type { BasicRuns } from './basic-runs.ts';

const COMMANDS_AT_ONCE = 200;
/** Bounds the memory of commands that wait for their responses. */
const OPEN_BATCHES_MAX = 50;
/** After this time without a batch's responses, we ask whether it is handled. */
const RESPONSE_WAIT_MS = 500;
const COMMAND_TIMEOUT_MS = 3_600_000;

type Selected = readonly [key: string, Conditions];

export async function commandEach(basic: BasicRuns, decision: Decision): Promise<number> {
  const selected = decision.filter.phase === undefined ? byLabels(basic, decision) : byPhase(basic, decision);
  const ends = await basic.runtime.catchUp(basic.pipeline);
  const send = ([key, conditions]: Selected) =>
    basic.request(key, COMMANDS[decision.command], { ...conditions, ends }, { timeoutMs: COMMAND_TIMEOUT_MS });
  let count = 0;
  // A batch that has failed stays in here, so the next wait throws its error.
  const open = new Set<Promise<void>>();
  for await (const batch of inBatches(selected)) {
    const responded = Promise.all(batch.map(send)).then((replies) => {
      count += replies.filter(Boolean).length;
      open.delete(responded);
    });
    open.add(responded);
    await untilHandled(basic, Promise.all(open));
    if (open.size === OPEN_BATCHES_MAX) await Promise.race(open);
  }
  await Promise.all(open);
  return count;
}

/** With `backup.acknowledge`, responses wait for the backup. During its outage, the next batch must take effect all the same. */
async function untilHandled({ runtime, pipeline }: BasicRuns, responses: Promise<unknown[]>): Promise<void> {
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

async function* byPhase(basic: BasicRuns, { prefix, filter }: Selection): AsyncIterable<Selected> {
  for await (const { key, run } of basic.list('phase', { ...filter, prefix }))
    yield [key, conditionsOf(filter, run.status)];
}

async function* byLabels({ runtime, pipeline }: BasicRuns, selection: Selection): AsyncIterable<Selected> {
  const { prefix, filter } = selection;
  for (const where of selection.where)
    for await (const { key } of runtime.states(pipeline, { prefix, where, raw: true }))
      yield [key, conditionsOf(filter, where.status)];
}
