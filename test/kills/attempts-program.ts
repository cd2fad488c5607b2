/** Starts each kind of call of attempt-handlers.ts, and notes the result that counts. A second process finishes what the first has left. */

import { firstValueFrom, retry } from 'rxjs';
import { runsOf } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/start/define-app/define-app.ts';
import { eventually } from '../support/eventually.ts';
import {
  event,
  job,
  type Kind,
  note,
  notesOf,
  PATIENCE,
  plan,
  step,
  task,
  timer,
  untilAllRun,
  work,
} from './attempt-handlers.ts';

const { way, kinds, threads, timeoutMs } = plan;
const isFirstProcess = notesOf('event') === '';
const stopsEarly = isFirstProcess && way === 'is aborted';
const stopTimeoutMs = stopsEarly ? 100 : 30_000;
/** If a task had to wait for its handler's timeout, the test would never end. For a job, this would override its own. */
const HOUR = 3_600_000;
const TIMEOUTS = { event: timeoutMs, timer: timeoutMs, task: HOUR, job: undefined, step: HOUR };

const app = defineApp({
  handlers: [event, timer, task, job, step],
  log: (level, text) => level === 'info' || note('log', text),
  config: {
    ensemble: { dataDir: 'data' },
    topics: { consume: {} },
    pipelines: Object.entries(TIMEOUTS).map(([name, ms]) => ({ name, handler: { timeoutMs: ms, stopTimeoutMs } })),
  },
});
const runs = { job: runsOf(app, job), step: runsOf(app, step) };

function start(kind: Kind): Promise<unknown> {
  return app.publish(kind, { type: 'start', partitionkey: 'k' });
}

function resultOf(kind: Kind): Promise<unknown> {
  if (kind === 'job' || kind === 'step') return runs[kind].result('k');
  if (kind !== 'consume') return eventually(() => app.stateOf(kind, 'k'), PATIENCE);
  return firstValueFrom(consumed$().pipe(retry(1)));
}

function consumed$() {
  return app.consume('consume', { group: 'g', from: 'start', stopTimeoutMs }, (_, call) => work('consume', call));
}

async function play(kind: Kind): Promise<void> {
  if (isFirstProcess) await start(kind);
  note(kind, String(await resultOf(kind)));
}

if (stopsEarly) {
  await Promise.all(kinds.map(start));
  if (kinds.includes('consume')) consumed$().subscribe();
  await untilAllRun();
} else if (way === 'blocks its thread' && threads === 0) {
  // One at a time, or a block would use up the time of the others.
  for (const kind of kinds) await play(kind);
} else await Promise.all(kinds.map(play));
await app.stop();
