/**
 * The end of a story. The faults are over, so all work has to come to rest, and reads have to agree. Then an operator fixes every
 * mishap and retries what has failed, and all work has to end.
 */

import { TIMEOUT_MS } from '../app/outside.ts';
import { serviceOf } from '../app/pools.ts';
import { pipelinesOf, type Shop, VERSION_MAX } from '../app/program.ts';
import {
  acknowledged,
  CHILDREN,
  jumpedIn,
  type Line,
  possible,
  type Run,
  type RunViews,
  SCHEDULE_MS,
  SHORT_LIVED,
  type Survey,
  WORKFLOWS,
} from '../auditor/history.ts';
import { Violation } from '../contracts.ts';
import { look } from './cleanup-steps.ts';
import { consume } from './consumer.ts';
import { readComments } from './digest-steps.ts';
import { all, awaitEnding, fieldsOf, getRun, listRuns, readLines } from './reads.ts';
import type { Recorder } from './recorder.ts';

/** A caller needs up to ten minutes to notice that its request has vanished. */
const PATIENCE_MS = 15 * 60_000;
/** A group waits for the session of a dead member. */
const CONSUMER_PATIENCE_MS = 60_000;
const POLL_MS = 2000;
const HANDLERS = ['ledger', 'mirror'];
/** The files of all topics but the schedule's, which never rests. */
const TOPIC_FILES = /\/events\/(?!@|tick|__)[^/]+\/.*\.log$/;
const ZNODE_FILES = /\/version-2\/log\./;

export async function finish(recorder: Recorder): Promise<void> {
  const { mix } = recorder.world;
  await deployLatest(recorder);
  await resumeAll(recorder);
  let stopConsuming = (): void => {};
  const consuming =
    mix.kinds.includes('consume') && consume(recorder, 0, 10, new Promise((resolve) => (stopConsuming = resolve)));
  await waitForSchedule(recorder);
  await waitForExpiry(recorder);
  if (recorder.history.parks) await releaseAll(recorder);
  await survey(recorder, false);
  recorder.outside.repairAll();
  await retryAll(recorder);
  await survey(recorder, true);
  stopConsuming();
  await consuming;
}

/** A restore may have brought a pause back. */
export async function resumeAll(recorder: Recorder): Promise<void> {
  for (const pipeline of new Set(possible(recorder.history, 'pause').map((call) => String(call.pipeline))))
    await recorder.insist(0, { name: 'resume', pipeline, key: '', isPrefix: true, given: {} }, ({ app, nameOf }) =>
      app.resume(nameOf(pipeline)),
    );
}

/** An older release holds the runs of a newer one, and lacks its jobs. */
async function deployLatest({ world: { site }, history, versionMax }: Recorder): Promise<void> {
  const version = possible(history, 'start', { pipeline: 'report' }).length > 0 ? VERSION_MAX : versionMax;
  site.release = { ...site.release, version };
  for (const service of site.services)
    if (service.running?.host.release.version !== version) await service.restart('stop');
}

/** Without faults, every call has to resolve. */
export async function ask<Value>(recorder: Recorder, via: number, act: (shop: Shop) => Promise<Value>): Promise<Value> {
  const outcome = await recorder.reach(via, act);
  if (outcome?.type === 'returned') return outcome.value;
  throw new Violation(
    'once the faults end, calls succeed',
    outcome?.type === 'threw' ? String(outcome.error) : 'no process',
  );
}

function restingPipelines({ world }: Recorder): string[] {
  return pipelinesOf(world.mix, world.site.release.version).filter((pipeline) => pipeline !== 'tick');
}

function jumpedMs({ history }: Recorder): number {
  return jumpedIn(history, { began: 0, ended: Infinity });
}

async function waitUntil({ world }: Recorder, ms: number, isOver: () => boolean | Promise<boolean>): Promise<void> {
  const began = world.clock.nowMs;
  while (!(await isOver()) && world.clock.nowMs < began + ms)
    await world.clock.sleep(Math.max(POLL_MS, (world.clock.nowMs - began) / 10));
}

async function waitForSchedule(recorder: Recorder): Promise<void> {
  const { hasSchedule, attempts } = recorder.history;
  const since = recorder.stamp();
  const hasTicked = () => attempts.some(({ pipeline, began }) => pipeline === 'tick' && began > since);
  if (hasSchedule) await waitUntil(recorder, 4 * SCHEDULE_MS + jumpedMs(recorder), hasTicked);
}

async function waitForExpiry(recorder: Recorder): Promise<void> {
  for (const pipeline of restingPipelines(recorder).filter((one) => SHORT_LIVED.includes(one))) {
    const everything = { recorder, via: 0, pipeline, prefix: '' };
    const isEmpty = async () => (await look(everything)).value?.length === 0;
    await waitUntil(recorder, PATIENCE_MS + jumpedMs(recorder), isEmpty);
    await look(everything, true);
  }
}

export function release(recorder: Recorder, via: number): Promise<unknown> {
  return recorder.call(via, { name: 'redrive', pipeline: 'ledger', key: '', isPrefix: true, given: {} }, (shop) =>
    shop.ask('pipelines.release', { pipeline: shop.nameOf('ledger'), by: 'retry', everywhere: true }),
  );
}

/** A key with a parked event never comes to rest by itself. */
async function releaseAll(recorder: Recorder): Promise<void> {
  recorder.outside.repairAll();
  await waitUntil(recorder, TIMEOUT_MS, () =>
    recorder.outside.attempts.every(({ part, how }) => part !== 'handle' || how !== 'open'),
  );
  await recorder.world.clock.sleep(POLL_MS);
  await release(recorder, 0);
}

async function retryAll(recorder: Recorder): Promise<void> {
  for (const pipeline of restingPipelines(recorder).filter((one) => !['mirror', ...CHILDREN].includes(one))) {
    const everything = { pipeline, key: '', isPrefix: true, given: {} };
    if (pipeline === 'ledger')
      await recorder.call(0, { name: 'redrive', ...everything }, ({ app, nameOf }) => app.redrive(nameOf(pipeline)));
    else await recorder.call(0, { name: 'retry', ...everything }, (shop) => retryStuck(shop, pipeline));
  }
  if (recorder.surveys.at(-1)?.letters.some(({ pipeline }) => pipeline === 'digest'))
    await ask(recorder, 0, ({ app, nameOf }) => app.redrive(nameOf('digest')));
  // A retry of a parent continues its child. Only the child of an erased parent needs its own.
  if (possible(recorder.history, 'erase').length > 0)
    for (const pipeline of restingPipelines(recorder).filter((one) => CHILDREN.includes(one)))
      await ask(recorder, 0, (shop) => retryStuck(shop, pipeline));
}

export function retryStuck(shop: Shop, pipeline: string): Promise<number> {
  return shop.runs(pipeline).retry({ phase: WORKFLOWS.includes(pipeline) ? 'held' : 'failed' });
}

/** A run that older code has held continues by itself, within five minutes. So does one that waits for its child's key. */
function isAtRest({ phase, error = '' }: Run): boolean {
  return phase === 'held'
    ? !/and the code has|has another open run/.test(error)
    : ['done', 'failed', 'cancelled'].includes(phase);
}

/** What `status` and `list` show as waiting or running. */
async function unfinishedIn(shop: Shop, pipeline: string): Promise<string[]> {
  const { work, timers, tasks, stall } = await shop.app.statusOf(shop.nameOf(pipeline));
  const isHandler = HANDLERS.includes(pipeline);
  const counts = [
    work.waiting,
    work.delayed,
    work.running,
    work.uncountedPartitions,
    tasks?.ended,
    isHandler && timers,
  ];
  const runs = isHandler ? [] : await listRuns(shop, pipeline);
  return [
    ...(counts.some(Boolean) || stall ? [`${pipeline} has ${JSON.stringify({ work, timers, tasks, stall })}`] : []),
    ...runs.filter((run) => !isAtRest(run)).map(({ key, phase }) => `${pipeline} ${key} is ${phase}`),
  ];
}

async function unfinishedWork(recorder: Recorder): Promise<string[]> {
  const found: string[] = [];
  // Each process counts its own timers.
  for (const via of recorder.world.site.services.keys())
    for (const pipeline of restingPipelines(recorder))
      found.push(
        ...(await ask(recorder, serviceOf(recorder.world.mix, pipeline) ?? via, (shop) =>
          unfinishedIn(shop, pipeline),
        )),
      );
  return recorder.world.mix.site === 'kafka' ? [...found, ...(await misassigned(recorder))] : found;
}

/** A process that has dropped out of its group goes unnoticed while the other one does the work. */
async function misassigned(recorder: Recorder): Promise<string[]> {
  const found: string[] = [];
  for (const pipeline of restingPipelines(recorder)) {
    const shareOf = async ({ app, nameOf }: Shop) => (await app.statusOf(nameOf(pipeline))).partitions;
    const [one, other] = [await ask(recorder, 0, shareOf), await ask(recorder, 1, shareOf)];
    const isEven = one && other && one.own + other.own === one.all && Math.abs(one.own - other.own) <= 1;
    if (!isEven) found.push(`the processes have these partitions of ${pipeline}: ${JSON.stringify([one, other])}`);
  }
  return found;
}

function isConsumerBehind({ history, world }: Recorder): boolean {
  const consumed = history.attempts.filter(({ part }) => part === 'consume');
  const lacks = (id: string) => !consumed.some((one) => one.id === id && one.how === 'returned');
  const last = Math.max(...consumed.map(({ ended }) => ended), possible(history, 'consume').at(-1)?.began ?? 0);
  const isMissing = history.hasConsumer && acknowledged(history, 'post').some(({ given }) => lacks(given.id));
  return isMissing && world.clock.nowMs < last + CONSUMER_PATIENCE_MS;
}

/** Reads everything between two looks that find no work, with no call of the app in between. */
async function survey(recorder: Recorder, isRepaired: boolean): Promise<void> {
  const { attempts } = recorder.history;
  const activity = () => attempts.filter(({ pipeline }) => pipeline !== 'tick').length;
  let unfinished: string[] = [];
  let quietAt = -1;
  await waitUntil(recorder, PATIENCE_MS + jumpedMs(recorder), async () => {
    const [before, now] = [quietAt, activity()];
    unfinished = await unfinishedWork(recorder);
    quietAt = unfinished.length === 0 && !isConsumerBehind(recorder) ? now : -1;
    return quietAt >= 0 && before === activity();
  });
  let views = await readAll(recorder);
  // Upkeep may write at the same time, but not three times in a row.
  for (let again = 0; again < 2 && views.written > 0; again += 1) views = await readAll(recorder);
  recorder.surveys.push({ ...views, isRepaired, unfinished });
  recorder.world.note(`at rest: ${JSON.stringify(recorder.surveys.at(-1))}`);
}

async function readAll(recorder: Recorder): Promise<Omit<Survey, 'isRepaired' | 'unfinished'>> {
  const pipelines = restingPipelines(recorder);
  const [began, writtenBefore] = [recorder.stamp(), await writtenSoFar(recorder)];
  const runs: Record<string, RunViews> = {};
  for (const pipeline of pipelines.filter((one) => !HANDLERS.includes(one)))
    runs[pipeline] = await readRuns(recorder, pipeline);
  const ledger = pipelines.includes('ledger') ? await readLedger(recorder) : {};
  const mirror = pipelines.includes('mirror') ? await ask(recorder, 1, (shop) => listStates(shop, 'mirror')) : {};
  const letters = (await readLetters(recorder)).map(({ topic, event, cause }) => ({
    pipeline: topic,
    id: String(fieldsOf(fieldsOf(event).data).id ?? JSON.stringify(event)),
    cause: cause.message,
    eventId: String(fieldsOf(event).id),
  }));
  const comments = pipelines.includes('digest') ? await ask(recorder, 1, readComments) : {};
  await readUnusedKey(recorder, pipelines, `nobody/${began}`);
  const written = (await writtenSoFar(recorder)) - writtenBefore;
  return { began, ended: recorder.stamp(), runs, ledger, mirror, letters, comments, written };
}

/** Each pool lists those of its own pipelines. */
async function readLetters(recorder: Recorder) {
  const read = (via: number) => ask(recorder, via, ({ app }) => app.deadLetters());
  return [...(await read(1)), ...(recorder.world.mix.site === 'pools' ? await read(0) : [])];
}

/** A read that creates what it does not find writes only once for each key, so every try needs a new one. */
async function readUnusedKey(recorder: Recorder, pipelines: readonly string[], key: string): Promise<void> {
  for (const pipeline of pipelines) {
    const reads = HANDLERS.includes(pipeline)
      ? [(shop: Shop) => readLines(shop, pipeline, key)]
      : [(shop: Shop) => getRun(shop, pipeline, key), (shop: Shop) => awaitEnding(shop, pipeline, key, 0)];
    for (const read of reads) await ask<unknown>(recorder, 0, read);
  }
}

/** The bytes of local topics and znodes, and the events of any. */
async function writtenSoFar(recorder: Recorder): Promise<number> {
  let sum = 0;
  for (const [via, { computer }] of recorder.world.site.services.entries()) {
    const { topics } = await ask(recorder, via, async ({ app }) => (await app.status()).pipelines);
    sum += computer.disk.writtenBytes(TOPIC_FILES);
    if (!recorder.history.hasSchedule) sum += computer.disk.writtenBytes(ZNODE_FILES);
    for (const { name, published } of topics) if (!name.startsWith('tick')) sum += published;
  }
  return sum;
}

async function listStates({ app, nameOf }: Shop, pipeline: string): Promise<Record<string, readonly Line[]>> {
  const keys = await all(app.states<Line[]>(nameOf(pipeline)));
  return Object.fromEntries(keys.map(({ key, state }) => [key, state ?? []]));
}

/** Those that a story has used, also in a timeline that is lost, and those that a list has. */
function keysOf({ calls }: Recorder, pipeline: string, listed: readonly string[]): string[] {
  const used = calls.filter((call) => call.pipeline === pipeline && (call.name === 'post' || call.name === 'start'));
  return [...new Set([...used.map(({ key }) => key), ...listed])].sort();
}

async function readLedger(recorder: Recorder): Promise<Survey['ledger']> {
  const pipeline = 'ledger';
  const listed = await ask(recorder, 1, (shop) => listStates(shop, pipeline));
  const views: Record<string, Survey['ledger'][string]> = {};
  for (const key of keysOf(recorder, pipeline, Object.keys(listed))) {
    const lines = await ask(recorder, 0, (shop) => readLines(shop, pipeline, key));
    await recorder.call(1, { name: 'state', pipeline, key, given: {} }, (shop) => readLines(shop, pipeline, key));
    const entries = await ask(recorder, 0, ({ app, nameOf }) => all(app.entries<string>(nameOf(pipeline), key)));
    views[key] = { lines, listed: listed[key] ?? [], entries: entries.map(({ value }) => value) };
  }
  return views;
}

async function readRuns(recorder: Recorder, pipeline: string): Promise<RunViews> {
  const listed = await ask(recorder, 1, (shop) => listRuns(shop, pipeline));
  const counts = await ask(recorder, 0, (shop) => shop.runs(pipeline).counts({ by: 'phase' }));
  const got: RunViews['got'][number][] = [];
  const results: Record<string, RunViews['results'][string]> = {};
  for (const key of keysOf(
    recorder,
    pipeline,
    listed.map((run) => run.key),
  )) {
    const run = await ask(recorder, 0, (shop) => getRun(shop, pipeline, key));
    await recorder.call(1, { name: 'get', pipeline, key, given: {} }, (shop) => getRun(shop, pipeline, key));
    if (run !== undefined) got.push(run);
    results[key] = await ask(recorder, 1, (shop) => awaitEnding(shop, pipeline, key, 0));
  }
  return { got, listed, counts, results };
}
