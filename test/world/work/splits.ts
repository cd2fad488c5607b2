/**
 * A short job runs before its start is stored, and one commit then has both its start and its end (docs/api/threadkeeper.plugin.md#tasksetting). Whatever
 * comes in between has to split that pass. It lasts only a moment, so other steps rarely meet it. This one aims at it.
 */

import type { Ping } from '../app/runs.ts';
import { HOLD_MS } from '../auditor/history.ts';
import type { Service, StepKinds } from '../contracts.ts';
import { operatorOf } from '../operations/operator.ts';
import { cancelRun, EVERY_KEY, erase, inPause } from './commands.ts';
import { callStep } from './picks.ts';
import type { Recorder } from './recorder.ts';
import { awaitResult } from './work-steps.ts';

const pipeline = 'ping';
/** Another step may keep the job from beginning. The cause then comes anyway. */
const PATIENCE_MS = 3000;
const BREAK_MS = 100;

interface Point {
  /** How long the job runs. */
  readonly waitMs: number;
  /** The cause comes `afterMs` after this. */
  readonly from: 'call' | 'response' | 'beginning';
  readonly afterMs: number;
}

/** A cause needs a few milliseconds to arrive, so some points lie that much before their aim. */
export const POINTS = {
  sent: { waitMs: 5, from: 'call', afterMs: 0 },
  acknowledged: { waitMs: 5, from: 'response', afterMs: 0 },
  begun: { waitMs: 20, from: 'beginning', afterMs: 0 },
  running: { waitMs: 400, from: 'beginning', afterMs: 200 },
  returning: { waitMs: 20, from: 'beginning', afterMs: 16 },
  returned: { waitMs: 0, from: 'beginning', afterMs: 0 },
  'end-of-hold': { waitMs: HOLD_MS + 200, from: 'beginning', afterMs: HOLD_MS - 2 },
} as const satisfies Record<string, Point>;

interface Aim {
  readonly recorder: Recorder;
  readonly via: number;
  readonly key: string;
  readonly partitions: number;
}

interface Cause {
  /** What the job itself does, so long after it has begun. */
  inJob?(afterMs: number): Partial<Ping>;
  strike?(aim: Aim): Promise<unknown>;
}

function start({ recorder, via, key }: Aim, given: Ping): Promise<unknown> {
  return recorder.repeat(via, { name: 'start', pipeline, key, given }, (shop) =>
    shop.runs(pipeline).start(given, { key, id: given.id }),
  );
}

function pause({ recorder, via }: Aim, only: 'tasks' | undefined): Promise<void> {
  return inPause(recorder, via, { pipeline, only }, () => recorder.world.clock.sleep(BREAK_MS));
}

function restart({ recorder, via }: Aim, how: 'stop' | 'kill'): Promise<void> {
  const { services } = recorder.world.site;
  return (services[via % services.length] as Service).restart(how);
}

/** The step `grow` checks the refusals. */
function grow({ recorder, via, partitions }: Aim): Promise<unknown> {
  operatorOf(recorder.world).hasGrown = true;
  return recorder.reach(via, ({ ask }) => ask('events.grow', { topic: pipeline, partitions }));
}

/** On the event log, a seek takes a pipeline's partitions away, and gives them back. The starts that it repeats have known ids. */
async function rebalance({ recorder, via }: Aim): Promise<void> {
  if (recorder.history.onKafkaSince < Infinity) return;
  await recorder.call(via, { name: 'seek', pipeline, ...EVERY_KEY, given: { to: 'start' } }, ({ ask, nameOf }) =>
    ask('events.seek', { topic: pipeline, group: nameOf(pipeline), to: 'start', keepState: true }),
  );
}

export const CAUSES = {
  return: { inJob: (waitMs) => ({ waitMs }) },
  throw: { inJob: (waitMs) => ({ waitMs, mishap: 'throws' }) },
  write: { inJob: (afterMs) => ({ saves: { by: 'write', afterMs } }) },
  checkpoint: { inJob: (afterMs) => ({ saves: { by: 'checkpoint', afterMs } }) },
  start: { strike: (aim) => start(aim, { id: aim.recorder.newId(), waitMs: 0, mishap: 'none' }) },
  cancel: { strike: ({ recorder, via, key }) => cancelRun(recorder, via, pipeline, key, true) },
  pause: { strike: (aim) => pause(aim, undefined) },
  'pause-tasks': { strike: (aim) => pause(aim, 'tasks') },
  erase: { strike: ({ recorder, via, key }) => erase(recorder, via, { key, isPrefix: false }) },
  growth: { strike: grow },
  rebalance: { strike: rebalance },
  stop: { strike: (aim) => restart(aim, 'stop') },
  kill: { strike: (aim) => restart(aim, 'kill') },
} as const satisfies Record<string, Cause>;

const namesOf = <Table extends object>(table: Table) => Object.keys(table) as (keyof Table)[];

export const SPLITS: StepKinds = {
  split: callStep({
    type: 'operation',
    weight: 4,
    pick: (chance) => ({
      point: chance.pick(namesOf(POINTS)),
      cause: chance.pick(namesOf(CAUSES)),
      lagMs: chance.pick([0, chance.below(50), chance.below(1000), chance.below(5000)]) / 1000,
      partitions: chance.between(2, 6),
    }),
    async play({ point, cause, lagMs, partitions }, recorder, via) {
      const { clock } = recorder.world;
      const { waitMs, from, afterMs } = POINTS[point];
      const { inJob, strike }: Cause = CAUSES[cause];
      const id = recorder.newId();
      const aim = { recorder, via, partitions, key: `acme/ping-${id.replaceAll('=', '')}.` };
      const beginning = recorder.outside.untilBegun(id);
      const response = start(aim, { id, waitMs, mishap: 'none', ...inJob?.(afterMs + lagMs) });
      const result = response.then(() => awaitResult(recorder, via, pipeline, aim.key));
      await Promise.race([{ call: null, response, beginning }[from], clock.sleep(PATIENCE_MS)]);
      await clock.sleep(afterMs + lagMs);
      await Promise.all([strike?.(aim), result]);
    },
  }),
};
