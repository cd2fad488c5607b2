/**
 * Tasks, requests between keys, entries and labels, whatever is killed. Jobs go to the handlers of support/plugins/task-work.ts while
 * a plan of kills is carried out. Then all processes are killed, and a new runtime compares what is stored with tasks-model.ts.
 */

import { appendFileSync, createReadStream, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { planOf, type Workload } from '../support/plugins/keyed-work.ts';
import { kindOf, type Step } from '../support/plugins/task-work.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { planKills } from './kill-plan.ts';
import {
  killOrReport,
  LOOK_EVERY_MS,
  type Mishap,
  overKafka,
  overLog,
  type Place,
  type Site,
  STUCK_MS,
  untilProgress,
} from './sites.ts';
import { auditError } from './stall-report.ts';
import { TasksModel } from './tasks-model.ts';

/** A line of `calls`, before the backup and after its restore. */
const RESTORE = 'restore';
const FAULTS_MAX = 20;

interface TasksOptions<Kind extends Mishap> extends Workload {
  readonly over: 'log' | 'kafka';
  readonly kills: Readonly<Record<Kind, number>>;
  /** Called after each kill, with the jobs that were committed before it and the tasks that were open. */
  readonly onKill?: (kind: string, jobs: number, open: number) => void;
}

export async function tasksRun<Kind extends Mishap>({ over, kills, onKill, ...workload }: TasksOptions<Kind>) {
  const { seed, events } = workload;
  const directory = makeTemporaryDirectory('tasks');
  const calls = join(directory.path, 'calls');
  const allow = (jobs: number): void => writeFileSync(join(directory.path, 'allowed'), String(jobs));
  let site: Site | null = null;
  try {
    const program = { configAt: (place: Place) => configOf(place, workload), names: ['one', 'two'] };
    site = await (over === 'log' ? overLog : overKafka)(directory.path, program);
    allow(0);
    await site.start();
    for (const kill of planKills({ seed, events, counts: kills })) {
      allow(kill.allowedEvents);
      const { jobs, pending } = await untilProgress(site, ({ jobs }) => jobs >= kill.atEvents);
      await delay(kill.pauseMs);
      if (kill.kind === 'restore') appendFileSync(calls, `\n${RESTORE}`);
      await killOrReport(site, kill);
      if (kill.kind === 'restore') appendFileSync(calls, `\n${RESTORE}`);
      onKill?.(kill.kind, jobs, pending);
    }
    allow(events);
    await untilProgress(site, ({ jobs, pending }) => jobs >= events && pending <= 0);
    await site.killProcesses();
    const model = new TasksModel();
    const faults = await audit(site, workload, directory.path, model);
    await readCalls(calls, model);
    for (let n = 1; n <= events; n += 1)
      for (const fault of model.faultsOf(n)) faults.push(`task ${n} (${kindOf(n)}) ${fault}`);
    return { faults: faults.slice(0, FAULTS_MAX), counts: model.counts };
  } finally {
    await site?.close();
    directory.remove();
  }
}

function configOf({ ensemble, propagator }: Place, workload: Workload) {
  const retry = { attempts: 50, delayMs: 5, maxDelayMs: 20 };
  // A stop interrupts the running tasks, so that the deleted store has had some.
  const handler = { use: 'task-work', threads: 2, retry, stopTimeoutMs: 50 };
  return {
    ensemble,
    propagator,
    plugins: [testPlugin('keyed-work'), testPlugin('task-work')],
    pipelines: [
      { name: 'work', topic: 'jobs', generator: { use: 'keyed-jobs', options: workload }, handler },
      { name: 'child', topic: 'asked', handler: { use: 'task-child', threads: 0, retry } },
      { name: 'journal', topic: 'journal' },
    ],
  };
}

async function readCalls(file: string, model: TasksModel): Promise<void> {
  let mayBeUndone = false;
  for await (const line of createInterface(createReadStream(file))) {
    if (line === RESTORE) mayBeUndone = !mayBeUndone;
    // A kill may have cut the line.
    else if (line.endsWith('}')) model.takeCall({ ...JSON.parse(line), mayBeUndone });
  }
}

/** Gives the model the journal. @returns how the store differs from it */
async function audit(site: Site, workload: Workload, cwd: string, model: TasksModel): Promise<string[]> {
  const keys = new Set(Array.from({ length: workload.events }, (_, n) => planOf(n + 1, workload).key));
  const use = defineHandler({
    name: 'checking',
    create: () => ({ handle: ({ partitionkey = '', data }) => model.takeStep(partitionkey, data as Step) }),
  });
  const config = configOf(site, workload);
  const pipelines = [...config.pipelines, { name: 'check', topic: 'journal', handler: { use, threads: 0 } }];
  const lines: string[] = [];
  const runtime = await start({ config: { ...config, pipelines }, cwd, log: (_, text) => void lines.push(text) });
  try {
    await runtime.publish(
      'jobs',
      [...keys].map((partitionkey) => ({ type: 'audit', partitionkey, data: { n: 0 } })),
    );
    const withinMs = STUCK_MS + workload.events;
    await eventually(() => model.audited.size === keys.size, { withinMs, everyMs: LOOK_EVERY_MS }).catch(async () => {
      throw await auditError(`${model.audited.size} of ${keys.size} keys were audited`, runtime, lines);
    });
    return await collect(storeFaults(runtime, model));
  } finally {
    await runtime.close();
  }
}

async function* storeFaults(runtime: Runtime, model: TasksModel): AsyncIterable<string> {
  const counts = await runtime.countStates('work', { by: 'last' });
  if (!isDeepStrictEqual({ ...counts }, model.labelCounts))
    yield `the labels count ${JSON.stringify(counts)}, not ${JSON.stringify(model.labelCounts)}`;
  for (const [key, { entries }] of model.keys) {
    const stored = await collect(runtime.entries('work', key));
    if (!isDeepStrictEqual(Object.fromEntries(stored.map(({ name, value }) => [name, value])), entries))
      yield `the entries of ${key} are not the model's`;
    for await (const { name } of runtime.tasks('work', key)) yield `${key} still has the task ${name}`;
  }
}
