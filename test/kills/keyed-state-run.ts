/**
 * State and timers, exactly once, whatever is killed: seeded jobs go to a handler on pool threads (support/plugins/keyed-work.ts)
 * while threads, replicas and processes are killed by a plan. Then all processes are killed, and a new runtime sends each key an
 * audit, which shows the stored state. A sequential model checks the journal of every step, and the replies to the requests that
 * were sent meanwhile.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start, type TimelineEntry } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { testPlugin } from '../support/pipelines.ts';
import { type JournalEntry, planOf, type Workload } from '../support/plugins/keyed-work.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { KeyedStateModel } from './keyed-state-model.ts';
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

const PIPELINE = 'work';

interface Load {
  readonly workload: Workload;
  /** Where it takes requests over HTTP. */
  readonly requestPort: number;
}

export interface KeyedStateOptions extends Workload {
  readonly over: 'log' | 'kafka';
  readonly kills: Readonly<Record<Exclude<Mishap, 'reload'>, number>>;
  /** Called after each kill. */
  readonly onKill?: (kind: string, jobs: number) => void;
}

export interface KeyedStateReport {
  /** None: everything is exact. */
  readonly faults: readonly string[];
  readonly kills: number;
  readonly seconds: number;
  /** Timers that fired, timers that were cancelled or replaced, and jobs that were delayed. */
  readonly fired: number;
  readonly cancelled: number;
  readonly delayed: number;
  /** Requests that got a reply. */
  readonly replies: number;
}

export async function keyedStateRun(options: KeyedStateOptions): Promise<KeyedStateReport> {
  const { seed, events, keys, over, kills, onKill } = options;
  const workload = { seed, events, keys };
  const directory = makeTemporaryDirectory('keyed-state');
  const allow = (jobs: number): void => writeFileSync(join(directory.path, 'allowed'), String(jobs));
  const plan = planKills({ seed, events, counts: kills });
  const [requestPort = 0] = await findFreePorts(1);
  const asking = new AbortController();
  let site: Site | null = null;
  try {
    site = await (over === 'log' ? overLog : overKafka)(directory.path, {
      configAt: (place) => configOf(place, { workload, requestPort }),
      names: ['one', 'two', 'three'],
    });
    allow(0);
    await site.start();
    const startMs = performance.now();
    const replies = new Map<number, unknown>();
    const replying = keepAsking(requestPort, workload, replies, asking.signal);
    for (const [index, kill] of plan.entries()) {
      // Enough that the kill meets running handlers, and too few to reach the one after the next.
      const allowed = plan[index + 1]?.atEvents ?? events;
      allow(allowed);
      // Over Kafka, a key's events keep their order through a growth only if the pipeline has caught up.
      const atEvents = over === 'kafka' && kill.kind === 'grow' ? allowed : kill.atEvents;
      const { jobs } = await untilProgress(site, ({ jobs }) => jobs >= atEvents);
      await delay(kill.pauseMs);
      const repliedBefore = new Set(replies.keys());
      await killOrReport(site, kill);
      // A restore undoes what was committed after its backup.
      if (kill.kind === 'restore') {
        for (const n of replies.keys()) if (!repliedBefore.has(n)) replies.delete(n);
      }
      onKill?.(kill.kind, jobs);
    }
    allow(events);
    await untilProgress(site, ({ jobs, pending }) => jobs >= events && pending <= 0);
    const seconds = Math.round((performance.now() - startMs) / 1000);
    await site.killProcesses();
    asking.abort();
    await replying;
    const model = await audit(site, workload, directory.path);
    return { faults: model.faults(replies), kills: plan.length, seconds, replies: replies.size, ...model.counts };
  } finally {
    asking.abort();
    await site?.close();
    directory.remove();
  }
}

/** @param load  null: no generators */
function configOf({ ensemble, propagator }: Place, load: Load | null) {
  // An event whose thread is killed has had an attempt, and is not to blame.
  const retry = { attempts: 50, delayMs: 5, maxDelayMs: 50 };
  const generator = load === null ? {} : { generator: { use: 'keyed-jobs', options: load.workload } };
  // Of several processes one gets the port, and another one takes it after a kill.
  const options = {
    port: load?.requestPort,
    key: 'data.key',
    reply: true,
    replyFrom: PIPELINE,
    replyTimeoutMs: 10_000,
  };
  const asking =
    load === null ? [] : [{ name: 'asking', topic: 'jobs', propagator, generator: { use: 'http', options } }];
  const handler = { use: 'keyed-work', threads: 2, timeoutMs: 1000, retry };
  return {
    ensemble,
    plugins: [testPlugin('keyed-work')],
    timeline: { keepMs: 86_400_000 },
    pipelines: [
      { name: PIPELINE, topic: 'jobs', propagator, ...generator, handler },
      { name: 'journal', topic: 'journal', propagator },
      ...asking,
    ],
  };
}

/** Sends each request once, to a key that has jobs. Adds the replies that arrive to `replies`, by request. */
async function keepAsking(
  port: number,
  workload: Workload,
  replies: Map<number, unknown>,
  signal: AbortSignal,
): Promise<void> {
  const ask = async (n: number): Promise<void> => {
    const { key } = planOf(1 + (-n % workload.events), workload);
    const [headers, body] = [{ 'content-type': 'application/json' }, JSON.stringify({ n, key })];
    const response = await fetch(`http://127.0.0.1:${port}/`, { method: 'POST', headers, body });
    const text = await response.text();
    // After 503 and 504 the request may be committed or not. Other failures match no state, so the model reports them.
    if (response.status !== 503 && response.status !== 504)
      replies.set(n, response.status === 200 ? JSON.parse(text) : text);
  };
  const open = new Set<Promise<unknown>>();
  for (let n = -1; !signal.aborted; n -= 1) {
    // A kill cuts the connection.
    const asked: Promise<unknown> = ask(n)
      .catch(() => {})
      .then(() => open.delete(asked));
    open.add(asked);
    await delay(LOOK_EVERY_MS);
  }
  await Promise.all(open);
}

async function wholeTimeline(runtime: Runtime, key: string, pipeline: string | undefined): Promise<TimelineEntry[]> {
  const entries: TimelineEntry[] = [];
  for (;;) {
    const page = await runtime.timeline(key, { pipeline, limit: 1000, before: entries[0]?.cursor });
    if (page.length === 0) return entries;
    entries.unshift(...page);
  }
}

async function audit(site: Site, workload: Workload, directory: string): Promise<KeyedStateModel> {
  const model = new KeyedStateModel(workload);
  const keys = new Set<string>();
  for (let n = 1; n <= workload.events; n += 1) keys.add(planOf(n, workload).key);
  const checking = defineHandler({
    name: 'checking',
    create: () => ({
      handle: ({ id, partitionkey = '', data }) => void model.take(partitionkey, data as JournalEntry, id),
    }),
  });
  const config = configOf(site, null);
  const check = {
    name: 'check',
    topic: 'journal',
    propagator: site.propagator,
    handler: { use: checking, threads: 0 },
  };
  const lines: string[] = [];
  const runtime = await start({
    config: { ...config, pipelines: [...config.pipelines, check] },
    cwd: directory,
    log: (level, text) => void lines.push(`${new Date().toISOString()} ${level} ${text}`),
  });
  try {
    await runtime.publish(
      'jobs',
      [...keys].map((key) => ({ type: 'audit', partitionkey: key, data: { n: 0 } })),
    );
    const withinMs = STUCK_MS + workload.events;
    await eventually(() => model.audited.size === keys.size, { withinMs, everyMs: LOOK_EVERY_MS }).catch(async () => {
      throw await auditError(`${model.audited.size} of ${keys.size} keys were audited`, runtime, lines);
    });
    for (const key of keys) model.checkTimeline(key, await wholeTimeline(runtime, key, config.pipelines[0]?.name));
    return model;
  } finally {
    await runtime.close();
  }
}
