/** Starts a run, reads it and sends it an event, for the web page and the command line. Each request calls a handle. */

import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { StartRules } from '../../../../core/events/entries/run-kind.ts';
import { matches } from '../../../../core/events/results/redrive.ts';
import { EventDataError } from '../../../../core/hooks/index.ts';
import { pluginMessageOf } from '../../../../core/kit/errors.ts';
import { flag, json, number, object, optional, text, written } from '../../../../core/kit/fields.ts';
import { isShownRefusal } from '../../../../plugins/runs/refused-start.ts';
import { keyFor } from '../../../../plugins/runs/repeatable.ts';
import { hasEnded, type RunPhase, type WorkflowRun } from '../../../../plugins/runs/run-state.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { OperatorRuns } from './listed-runs.ts';

/** How long a sender waits for the run to take its event. */
const TAKEN = { withinMs: 5000, everyMs: 50 };

export interface StartResponse {
  readonly key: string;
  /** The run that is in the way. If set, nothing has begun. */
  readonly existing?: { readonly phase: RunPhase | undefined; readonly isOpen: boolean; readonly canReplace: boolean };
}

/** A repeat with the same `id` counts once. `event` may lack its `data`, which a schema tells apart from null. */
const START = {
  pipeline: text(),
  id: text(),
  key: optional(text()),
  event: written({ data: json() }),
  replace: flag(false),
};

const RUN = { pipeline: text(), key: text() };
/** With `wait`, the event is sent only if the run is still in that `waitFor`. */
const SEND = {
  ...RUN,
  type: text(),
  id: optional(text()),
  event: START.event,
  wait: optional(object({ nth: optional(number()), startedAtMs: number() })),
};

export const RUN_CALL_REQUESTS = {
  /** Unlike a handle, it leaves a key's earlier run alone, and says that it has one. */
  'runs.start': answered('change', START, async (params, { host }): Promise<StartResponse> => {
    const { pipeline, id, event, replace } = params;
    const key = params.key ?? keyFor(id);
    const { runs, rules } = await handleOf(host, pipeline);

    const before = otherRun(await runs.get(key), id, rules);
    if (before !== undefined && !(replace && before.canReplace)) return { key, existing: before };
    // Another start may come between the read and ours. Its run then stays as it is, and the second read finds it.
    await runs
      .start(event.data, { key, id, ...(rules.isJob && { ifOpen: 'ignore' }) })
      .catch(explaining('nothing was started, because the input'));
    const existing = otherRun(await runs.get(key), id, rules);
    return { key, ...(existing && { existing }) };
  }),
  'runs.get': answered('read', RUN, async ({ pipeline, key }, { host }) => {
    const { runs } = await handleOf(host, pipeline);
    return { run: await runs.get(key) };
  }),
  'runs.send': answered('change', SEND, async ({ pipeline, key, type, id, event, wait }, { host }) => {
    const { runs } = await handleOf(host, pipeline);
    // With an id, it may be the repeat of an event that the run has read.
    const run = id === null ? await runs.get(key) : undefined;
    if (run !== undefined && hasEnded(run) && !isShownRefusal(run))
      throw new RangeError(`nothing was sent, because the run of key ${JSON.stringify(key)} is ${run.status}`);
    const isWait = (step: WorkflowRun['steps'][number]): boolean =>
      step.name === type && (step.nth ?? null) === wait?.nth && step.startedAtMs === wait.startedAtMs;
    if (wait !== null && (run ?? (await runs.get(key)))?.steps.find(isWait)?.status !== 'pending')
      throw new RangeError(`nothing was sent, because the run of key ${JSON.stringify(key)} has left that wait`);
    const sent = { pipeline, key, id: id ?? randomUUID() };
    await runs.send(key, type, event.data, { id: sent.id }).catch(explaining('nothing was sent, because the data'));
    const isWaiting = async () => (await runs.get(key))?.steps.find(isWait)?.status === 'pending';
    if (wait === null || (await isTaken(host, sent, isWaiting))) return { pipeline, key };
    const why = "It may be paused, held or busy, or the data may not fit the wait's match";
    return {
      pipeline,
      key,
      warnings: [`the event is stored, but the run of key ${JSON.stringify(key)} still waits. ${why}`],
    };
  }),
} satisfies AdminRequestGroup<Runtime>;

async function handleOf(host: Runtime, pipeline: string) {
  const { topic } = await host.statusOf(pipeline);
  const rules = new OperatorRuns(host, { pipeline }).kind?.startRules;
  if (!rules) throw new RangeError(`pipeline ${pipeline} has no runs: its handler is not a workflow or a job`);
  const { RunsHandle } = await import('../../../../plugins/runs/runs-of.ts');
  const runs = new RunsHandle(host, { startOn: rules.startOn, runs: rules }, { pipeline, topic });
  return { runs, rules };
}

/**
 * Only the run knows a schema that is passed to `waitFor`. The sender gets its refusal, so nobody has to repair the dead letter.
 * @throws RangeError if the run has refused the event
 */
async function isTaken(
  host: Runtime,
  { pipeline, key, id }: Record<'pipeline' | 'key' | 'id', string>,
  isWaiting: () => Promise<boolean>,
): Promise<boolean> {
  const endMs = monotonicMs() + TAKEN.withinMs;
  while (await isWaiting()) {
    const letter = (await host.deadLetters(pipeline)).find((one) => matches({ key, id }, one));
    if (letter !== undefined) {
      await host.pipelines.maintenance.redrive({ pipeline, filter: { key, id }, discards: true });
      throw new RangeError(`the run has refused the event, and still waits: ${pluginMessageOf(letter.cause)}`);
    }
    if (monotonicMs() > endMs) return false;
    await pause(TAKEN.everyMs);
  }
  return true;
}

/** A form has no topic. Each fault gets a line. */
function explaining(lead: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof EventDataError)) throw error;
    throw new RangeError([`${lead} does not match its schema:`, ...error.faults].join('\n'));
  };
}

function otherRun(run: WorkflowRun | undefined, id: string, { restarts }: StartRules): StartResponse['existing'] {
  if (run === undefined || isShownRefusal(run) || run.event?.id === id) return undefined;
  return { phase: run.phase, isOpen: !hasEnded(run), canReplace: restarts && hasEnded(run) };
}
