/**
 * Contract tests for propagators, for any test runner. They check what pipelines rely on, and the built-in propagators
 * must pass them too. Each check starts its own in-memory runtime and uses its own topic.
 *
 * Optional methods (`prepare`, `progress`, `offsetsOf`, `scan`) are checked if they are present. The last check names the others.
 */

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import type { Delivery } from '../../core/events/contracts.ts';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { FencedError } from '../../core/events/results/failure.ts';
import type { Plugin } from '../../core/hooks/define.ts';
import type { Propagator, StepContext, Subscription, TransactionPart } from '../../core/hooks/steps.ts';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import { type Runtime, start } from '../app/index.ts';
import { clientZnodes } from '../events/shared/client-znodes.ts';
import { SYSTEM_SEAMS } from '../events/shared/seams.ts';
import { commitOnce } from '../events/shared/znodes.ts';
import { LATE, within } from '../kit/race-abort.ts';
import { retry } from '../kit/retry.ts';
import { checkOptions } from '../pipelines/base/plugins/check-options.ts';
import { completePropagator } from '../pipelines/base/plugins/complete-propagator.ts';
import { PluginLoader } from '../pipelines/base/plugins/plugin-loader.ts';
import { missingFeatures } from '../pipelines/base/plugins/propagator-features.ts';
import { publishWithRetries, Topic } from '../pipelines/base/topics/topic.ts';
import { type BrokerControl, duringOutage } from './broker-control.ts';

/** One check of a propagator. `run` rejects if it fails. */
export interface PropagatorCheck {
  /** Describes the expected behavior. Use it as the test's title. */
  readonly name: string;
  /** Rejects if the check fails. Takes a few seconds, or longer if the propagator waits for its broker. */
  readonly run: () => Promise<void>;
}

/** The propagator that `propagatorChecks` tests, as in the configuration. */
export interface CheckedPropagator {
  /** As in the configuration: a built-in name, a package, or the path or URL of a module. */
  readonly use: string | Plugin;
  /** As in the configuration. Default: none. */
  readonly options?: unknown;
  /** Adds the checks of an outage. Default: they are left out. */
  readonly broker?: BrokerControl | undefined;
}

/**
 * Returns the contract tests for a propagator. A test of an optional method passes if the method is absent, so the last one prints
 * which features the propagator lacks, and which methods they need.
 *
 * @example
 * const [first] = propagatorChecks({ use: 'memory', options: { partitions: 2 } });
 * first?.name; // → 'events arrive as they were published, once'
 * await first?.run();
 */
export function propagatorChecks(propagator: CheckedPropagator): readonly PropagatorCheck[] {
  checkOptionNames('propagatorChecks', propagator, ['use', 'options', 'broker']);
  const outages = propagator.broker && outageChecks(propagator.broker);
  const checks = { ...CHECKS, ...outages, 'prints the features that it lacks': printMissingFeatures };
  return Object.entries(checks).map(([name, check]) => ({ name, run: () => withBench(propagator, check) }));
}

async function printMissingFeatures({ open }: Bench): Promise<void> {
  const propagator = completePropagator(await open());
  const subscription = propagator.subscribe('checks', 'start');
  const missing = missingFeatures({ propagator, subscription });
  await subscription.close();
  if (missing.length > 0) console.log(['The propagator lacks these features:', ...missing].join('\n- '));
}

const NEVER = new AbortController().signal;
const PULL_MAX = 100;
const PAUSE_MS = 50;
const OUTAGE_MS = 1000;
/** How long a propagator may take to reconnect, or to close without its broker. */
const PATIENCE_MS = 60_000;
const SILENT = { info: () => undefined, warn: () => undefined };
const DATA: readonly unknown[] = [{ a: [1, null] }, 'text', '', 0, false, null];

type Check = (bench: Bench) => Promise<void>;

/** The checks, by title. */
export const CHECKS: Readonly<Record<string, Check>> = {
  'events arrive as they were published, once': async ({ open }) => {
    const topic = await open();
    const group = topic.subscribe('checks', 'start');
    const { data: _, ...bare } = eventOf(0);
    const events = [
      ...DATA.map((data, index) => ({ ...eventOf(index), data })),
      { ...bare, id: 'none' },
      { ...bare, id: 'bytes', datacontenttype: 'image/png', data_base64: 'AP+ACg==' },
      { ...bare, id: 'text', datacontenttype: 'text/plain', data: 'grün', subject: 'Köln, 100 %' },
      { ...bare, id: 'extensions', level: 3, urgent: false, text: '3' },
    ];
    await publish(topic, events);
    const deliveries = await takeUntilLast(topic, group);
    // Without symbols: an event may carry its record under one.
    const arrived = deliveries.map(({ event }) => Object.fromEntries(Object.entries(event)) as CloudEvent);
    assert.deepEqual(arrived.sort(byId), [...events].sort(byId));
  },

  'a key belongs to one partition, and its events are in order': async ({ open }) => {
    const topic = await open();
    const group = topic.subscribe('checks', 'start');
    const events = Array.from({ length: 60 }, (_, index) => ({ ...eventOf(index), partitionkey: `key ${index % 7}` }));
    await publish(topic, events.slice(0, 30));
    await publish(topic, events.slice(30));
    const deliveries = await takeUntilLast(topic, group);
    for (const key of new Set(events.map(({ partitionkey }) => partitionkey))) {
      const ofKey = deliveries.filter((delivery) => delivery.key === key);
      const expected = events.filter(({ partitionkey }) => partitionkey === key).map(({ id }) => id);
      assert.deepEqual(
        ofKey.map(({ event }) => event.id),
        expected,
      );
      assert.equal(new Set(ofKey.map(({ partition }) => partition)).size, 1);
    }
    for (const partition of new Set(deliveries.map((delivery) => delivery.partition))) {
      const offsets = deliveries.filter((one) => one.partition === partition).map(({ offset }) => offset);
      assert.deepEqual(
        offsets,
        [...new Set(offsets)].sort((a, b) => a - b),
      );
    }
  },

  'a pull brings as many events as it asks for, or fewer': async ({ open }) => {
    const topic = await open();
    const group = topic.subscribe('checks', 'start');
    await publish(topic, eventsOf(10));
    for (let taken = 0; taken < 10;) {
      const pulled = await group.pull(3);
      assert.ok(pulled !== null && pulled.length >= 1 && pulled.length <= 3);
      taken += pulled.length;
    }
  },

  'every group gets every event': async ({ open }) => {
    const topic = await open();
    const groups = [topic.subscribe('one', 'start'), topic.subscribe('two', 'start')];
    await publish(topic, eventsOf(20));
    await publish(topic, [LAST]);
    for (const group of groups) assert.deepEqual(idsOf(await takeCount(group, 21)).length, 21);
  },

  'members of a group share the partitions and no event counts twice, or the second is refused': async (bench) => {
    const topic = await bench.open();
    const groups = [topic.subscribe('checks', 'start')];
    try {
      groups.push(topic.subscribe('checks', 'start'));
    } catch {
      return;
    }
    await assertShared(topic, groups, bench);
  },

  'a closed subscription ends its pull with null, and any later one': async ({ open }) => {
    const topic = await open();
    const group = topic.subscribe('checks', 'start');
    const pull = group.pull(1);
    await group.close();
    assert.equal(await pull, null);
    assert.equal(await group.pull(1), null);
    await group.close();
  },

  'publishing with an aborted signal takes nothing': async ({ open }) => {
    const topic = await open();
    const group = topic.subscribe('checks', 'start');
    const reason = new Error('given up');
    await assert.rejects(topic.publish(eventsOf(1), AbortSignal.abort(reason)), reason);
    assert.deepEqual(idsOf(await takeUntilLast(topic, group)), []);
  },

  'at least once: what was settled does not come again, and the rest does': async ({ open }) => {
    const topic = await open();
    if (topic.guarantee !== 'at-least-once') return;
    const group = topic.subscribe('checks', 'start');
    await publish(topic, eventsOf(20));
    const deliveries = await takeCount(group, 20);
    const settled = deliveries.filter((_, index) => index % 3 !== 1);
    await group.settle(settled);
    await group.close();
    await topic.close();
    const rest = deliveries.filter((one) => !settled.includes(one));
    await assertReturned(await open(), rest);
  },

  'prepare: events are there when the transaction is, and never when it is not': async ({ open, commit }) => {
    const topic = await open();
    if (topic.prepare === undefined) return;
    const group = topic.subscribe('checks', 'start');
    (await topic.prepare([{ ...eventOf(0), id: 'aborted' }], NEVER)).aborted();
    await commit(await topic.prepare(eventsOf(5), NEVER));
    assert.deepEqual(idsOf(await takeUntilLast(topic, group)).sort(), idsOfEvents(eventsOf(5)));
  },

  'prepare: nobody needs to say that the transaction was applied, if the process ends': async ({ open, apply }) => {
    const topic = await open();
    if (topic.prepare === undefined) return;
    const ending = new AbortController();
    await apply(await topic.prepare(eventsOf(5), ending.signal));
    ending.abort(new Error('the pipeline closes'));
    await topic.close();
    const again = await open();
    const group = again.subscribe('checks', 'start');
    assert.deepEqual(idsOf(await takeUntilLast(again, group)).sort(), idsOfEvents(eventsOf(5)));
  },

  'progress: offsets move with the transaction, and once': async ({ open, commit }) => {
    const topic = await open();
    const group = topic.subscribe('checks', 'start');
    if (group.progress === undefined) return;
    await publish(topic, eventsOf(10));
    const deliveries = await takeCount(group, 10);
    const settled = deliveries.slice(3, 7);
    (await group.progress(deliveries.slice(0, 2))).aborted();
    await commit(await group.progress(settled));
    await assert.rejects(async () => await group.progress?.(settled), FencedError);
    await group.close();
    await topic.close();
    const rest = deliveries.filter((one) => !settled.includes(one));
    await assertReturned(await open(), rest);
  },

  'offsetsOf: the end is after all stored events, and is reached once they are pulled': async ({ open }) => {
    const topic = await open();
    const group = topic.subscribe('checks', 'start');
    if (group.offsetsOf === undefined) return;
    await publish(topic, eventsOf(10));
    for (const { partition, offset } of await takeCount(group, 10)) {
      const { unsettled, next, end } = await group.offsetsOf(partition);
      assert.ok(offset < next && offset < end, `offset ${offset} was pulled, but next is ${next}, and the end ${end}`);
      assert.ok(unsettled <= offset || topic.guarantee === 'at-most-once', `offset ${offset} is not settled`);
    }
  },

  'scan: shows all events, and moves no offset': async ({ open }) => {
    const topic = await open();
    if (topic.scan === undefined) return;
    await publish(topic, eventsOf(20));
    const seen: CloudEvent[] = [];
    for await (const events of topic.scan(NEVER)) seen.push(...events);
    assert.deepEqual(idsOfEvents(seen).sort(), idsOfEvents(eventsOf(20)));
    assert.equal((await takeUntilLast(topic, topic.subscribe('checks', 'start'))).length, 20);
  },
};

function outageChecks(broker: BrokerControl): Readonly<Record<string, Check>> {
  const [before, during] = [eventsOf(10), eventsOf(20).slice(10)];
  return {
    'outage: publishing and pulling resume, and no event is missing': async ({ open }) => {
      const topic = await open();
      const group = topic.subscribe('checks', 'start');
      await publish(topic, before);
      await assertArrived(topic, group, async (signal) => {
        const { publishing } = await duringOutage(broker, async () => {
          const publishing = publishPatiently(topic, during, signal);
          publishing.catch(() => {}); // awaited below
          await SYSTEM_SEAMS.clock.wait(OUTAGE_MS, signal);
          return { publishing };
        });
        await inTime(publishing, 'publish has not resumed');
        return [...before, ...during];
      });
    },

    'outage: what publish has accepted arrives, also if the process stops before the broker is back': async ({
      open,
    }) => {
      const topic = await open();
      await publish(topic, before);
      const accepted = await duringOutage(broker, async () => {
        const publishing = topic.publish(during, AbortSignal.timeout(OUTAGE_MS)).then(
          () => during,
          () => [],
        );
        await inTime(publishing, 'publish has not ended on its aborted signal');
        await inTime(topic.close(), 'close has not ended without the broker');
        return await publishing;
      });
      const again = await open();
      await assertArrived(again, again.subscribe('checks', 'start'), async () => [...before, ...accepted]);
    },
  };
}

/**
 * Pulls while `act` runs, and until all that was published has come. Events may repeat.
 * @param act  returns the events that `publish` has accepted
 */
async function assertArrived(
  topic: Propagator,
  group: Subscription,
  act: (signal: AbortSignal) => Promise<readonly CloudEvent[]>,
): Promise<void> {
  const ending = new AbortController();
  const { signal } = ending;
  const pulling = pullPatiently(group, signal);
  pulling.catch(() => {}); // awaited below, unless `act` fails first
  try {
    const accepted = await act(signal);
    await inTime(publishPatiently(topic, [LAST], signal), 'publish has not resumed');
    const arrived = await inTime(pulling, 'pull has not resumed');
    const { length } = accepted.filter(({ id }) => !arrived.includes(id));
    if (topic.guarantee === 'at-least-once')
      assert.ok(
        length === 0,
        `publish has accepted ${accepted.length} events, and the outage has lost ${length} of them`,
      );
  } finally {
    ending.abort(new Error('the check has ended'));
  }
}

/** The ids of the events up to `LAST`. Like a pipeline, it pulls again after any error. */
async function pullPatiently(group: Subscription, signal: AbortSignal): Promise<readonly string[]> {
  const ids: string[] = [];
  while (!ids.includes(LAST.id)) {
    const pulled = await retry(() => group.pull(PULL_MAX), { time: SYSTEM_SEAMS, signal, passes: () => true });
    ids.push(...idsOf(pulled ?? assert.fail('the subscription closed')));
  }
  return ids;
}

/** Repeats a publish after the same errors as a pipeline. */
async function publishPatiently(topic: Propagator, events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
  const context = { topic: new Topic('checks', topic), seams: { ...SYSTEM_SEAMS, log: SILENT } };
  await publishWithRetries(events, context, signal).catch((cause: unknown) => {
    throw new Error(`in an outage, publish must wait or throw an UnavailableError, but it threw ${cause}`, { cause });
  });
}

async function inTime<Result>(work: Promise<Result>, otherwise: string): Promise<Result> {
  const outcome = await within(PATIENCE_MS, work);
  assert.ok(outcome !== LATE, `${otherwise} after ${PATIENCE_MS} ms`);
  return outcome;
}

/** Checks that a reopened topic redelivers exactly these deliveries. */
async function assertReturned(topic: Propagator, deliveries: readonly Delivery[]): Promise<void> {
  const returned = await takeUntilLast(topic, topic.subscribe('checks', 'start'));
  assert.deepEqual(idsOf(returned).sort(), idsOf(deliveries).sort());
}

/** Publishes until each member has got something, and all of it has been settled, while partitions move. */
async function assertShared(topic: Propagator, groups: readonly Subscription[], { commit }: Bench): Promise<void> {
  const settled: string[] = [];
  const idle = new Set(groups);
  const work = async (group: Subscription): Promise<void> => {
    for (let pulled = await group.pull(5); pulled !== null; pulled = await group.pull(5)) {
      try {
        if (group.progress === undefined) await group.settle(pulled);
        else await commit(await group.progress(pulled));
      } catch (error) {
        // They have moved, and are delivered there.
        if (error instanceof FencedError) continue;
        throw error;
      }
      settled.push(...idsOf(pulled));
      idle.delete(group);
    }
  };
  const working = Promise.all(groups.map(work));
  const published: string[] = [];
  while (idle.size > 0 || settled.length < published.length) {
    if (idle.size > 0) {
      const events = Array.from({ length: 30 }, (_, index) => eventOf(published.length + index));
      await publish(
        topic,
        events.map((event, index) => ({ ...event, partitionkey: `key ${index}` })),
      );
      published.push(...idsOfEvents(events));
    }
    await Promise.race([working, SYSTEM_SEAMS.clock.wait(PAUSE_MS, NEVER)]);
  }
  await Promise.all(groups.map((group) => group.close()));
  await working;
  assert.deepEqual(settled.sort(), published.sort());
}

/** Published after other events, it shows that they have all been delivered. */
const LAST: CloudEvent = { specversion: '1.0', id: 'last', source: '/checks', type: 'last', partitionkey: 'key' };

function eventOf(index: number): CloudEvent {
  const id = String(index).padStart(6, '0');
  return { specversion: '1.0', id, source: '/checks', type: 'check', partitionkey: 'key', data: index };
}

function eventsOf(count: number): readonly CloudEvent[] {
  return Array.from({ length: count }, (_, index) => eventOf(index));
}

async function publish(topic: Propagator, events: readonly CloudEvent[]): Promise<void> {
  await topic.publish(events, NEVER);
}

async function takeCount(group: Subscription, count: number): Promise<readonly Delivery[]> {
  const taken: Delivery[] = [];
  while (taken.length < count) taken.push(...((await group.pull(PULL_MAX)) ?? assert.fail('the subscription closed')));
  return taken;
}

/** All deliveries of all partitions: the last event of each key shows that there are no more. */
async function takeUntilLast(topic: Propagator, group: Subscription): Promise<readonly Delivery[]> {
  const keys = Array.from({ length: 7 }, (_, index) => `key ${index}`);
  const last = [LAST, ...keys.map((key) => ({ ...LAST, id: `last ${key}`, partitionkey: key }))];
  await publish(topic, last);
  const taken: Delivery[] = [];
  const isLast = ({ event }: Delivery): boolean => event.type === LAST.type;
  while (taken.filter(isLast).length < last.length) taken.push(...(await takeCount(group, 1)));
  return taken.filter((delivery) => !isLast(delivery));
}

function idsOf(deliveries: readonly Delivery[]): string[] {
  return deliveries.map(({ event }) => event.id);
}

function idsOfEvents(events: readonly CloudEvent[]): string[] {
  return events.map(({ id }) => id);
}

function byId(a: CloudEvent, b: CloudEvent): number {
  return a.id < b.id ? -1 : 1;
}

export interface Bench {
  /** The same topic each time, as after a restart. */
  readonly open: () => Promise<Propagator>;
  /** Applies a part in a ZooKeeper transaction. */
  readonly apply: (part: TransactionPart) => Promise<void>;
  /** What the runtime does with a part: applies it, and says so. */
  readonly commit: (part: TransactionPart) => Promise<void>;
}

/** For checks of one propagator alone. */
export async function withBench(propagator: CheckedPropagator, check: Check): Promise<void> {
  const runtime = await start({
    config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, pipelines: [] },
    log: () => undefined,
  });
  const ending = new AbortController();
  const opened: Propagator[] = [];
  try {
    const znodes = clientZnodes(() => runtime.client());
    const context = contextIn(runtime, ending.signal);
    const open = async (): Promise<Propagator> => {
      const topic = await make(propagator, context);
      opened.push(topic);
      return topic;
    };
    const apply = async ({ ops }: TransactionPart): Promise<void> => {
      const outcome = await commitOnce(znodes, ops, (call) => call());
      assert.equal(outcome, 'committed', 'the versions of a part hold until it is concluded');
    };
    const commit = async (part: TransactionPart): Promise<void> => {
      await apply(part);
      part.committed();
    };
    await check({ open, apply, commit });
  } finally {
    for (const topic of opened) await topic.close();
    ending.abort(new Error('the check has ended'));
    await runtime.close();
  }
}

function contextIn(runtime: Runtime, signal: AbortSignal): StepContext {
  const znodes = clientZnodes(() => runtime.client());
  return {
    pipeline: 'checks',
    topic: `checks-${randomUUID()}`,
    directory: process.cwd(),
    log: SILENT,
    clock: SYSTEM_SEAMS.clock,
    signal,
    checkpoint: null,
    eventLog: {
      topic: async (...asked) => await (await runtime.eventLog()).topic(...asked),
      reader: async (topic) => await (await runtime.eventLog()).reader(topic),
    },
    brokerGroups: async () => {
      const { openBrokerGroups } = await import('../events/topics.ts');
      return openBrokerGroups(znodes, SYSTEM_SEAMS, signal);
    },
  };
}

async function make({ use, options }: CheckedPropagator, context: StepContext): Promise<Propagator> {
  const { directory, log } = context;
  const loader = new PluginLoader({ directory, thread: 'main', log, report: (error) => log.warn(error.message) });
  const table = loader.hooks.propagator;
  const name = await loader.loadStep(table, use);
  const recipe = name === null ? null : table.recipeOf(name);
  if (recipe === null) throw new RangeError(`there is no propagator ${String(use)}`);
  return await recipe.create(await checkOptions(recipe, options, { origin: 'the test', key: 'options' }), context);
}
