/** Each value, in each place that stores one, comes back equal or in its JSON form, or is refused with its path. */

import { inspect, isDeepStrictEqual } from 'node:util';
import { defineGenerator, defineOperator, defineZnode } from '../../core/hooks/index.ts';
import { messageOf } from '../../core/kit/errors.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { runsOf } from '../../plugins/workflow/index.ts';
import { type App, defineApp, type RuntimeOperations } from '../../runtime/app/index.ts';
import { testTopology } from '../../runtime/app/testing.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { type Fate, make, type Sample, VALUES } from './odd-values.ts';
import { flow, job, keyed, stream } from './storing-places.ts';

const t = suite('scenario/stored values', { timeoutMs: 240_000 });
const SEED = Number(process.env.SEED ?? 1);
const ANYTHING = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const handlers = [keyed, job, flow, stream];
const topics = { out: {} };

type Caller = RuntimeOperations & Pick<App, 'set' | 'read'>;
/** @returns what comes back. It rejects if the value is refused */
type Place = (to: Caller, key: string, sample: Sample) => Promise<unknown>;

/** @param lostMax  how many of the lost values to take. A real app syncs each refusal to disk */
function samplesOf(seed: number, lostMax = Infinity): Sample[] {
  const random = seededChance(seed);
  const step = () => (random() < 0.4 ? 0 : `n${Math.floor(random() * 10)}`);
  return Object.entries(VALUES).flatMap(([fate, makers]) => {
    const names = Object.keys(makers);
    const isTaken = (name: string) => fate !== 'lost' || name.includes('private') || random() < lostMax / names.length;
    return names.filter(isTaken).map((name) => {
      const path = ['cart', ...Array.from({ length: Math.floor(random() * 4) }, step)] as const;
      return { fate: fate as Fate, name, path };
    });
  });
}

const ask = (to: Caller, type: string, partitionkey: string, data: unknown) =>
  to.request('keyed', { type, partitionkey, data });

async function published(to: Caller, key: string): Promise<unknown> {
  const [event] = await Array.fromAsync(to.read('out', { key }));
  return event?.data;
}

const replied =
  (type: string): Place =>
  async (to, key, sample) => {
    const { value, error } = propertiesOf(await ask(to, type, key, sample));
    if (error !== undefined) throw new Error(String(error));
    return value;
  };

async function resultOfJob(to: Caller, key: string, data: unknown): Promise<unknown> {
  await runsOf(to, job).start(data, { key });
  return await runsOf(to, job).result(key);
}

/** A result that is refused holds its run. */
async function resultOfFlow(to: Caller, key: string, data: unknown): Promise<unknown> {
  const runs = runsOf(to, flow);
  await runs.start(data, { key });
  await eventually(async () => (await runs.get(key))?.status !== 'running');
  const { status, result, error } = propertiesOf(await runs.get(key));
  if (status !== 'done') throw new Error(String(error));
  return result;
}

const streamed =
  (read: (to: Caller, key: string) => Promise<unknown>): Place =>
  async (to, key, data) => {
    await to.publish('samples', { type: 'sample', partitionkey: key, data });
    await to.catchUp('stream');
    const letter = (await to.deadLetters('stream')).find(({ event }) => propertiesOf(event).partitionkey === key);
    if (letter !== undefined) throw new Error(letter.cause.message);
    return await read(to, key);
  };

/** In these places the caller passes the value. */
const CALLS: Readonly<Record<string, Place>> = {
  async publish(to, key, sample) {
    await to.publish('out', { type: 'a', partitionkey: key, data: make(sample) });
    return await published(to, key);
  },
  request: (to, key, sample) => ask(to, 'echo', key, make(sample)),
  'job data': (to, key, sample) => resultOfJob(to, key, make(sample)),
  async 'large job data'(to, key, sample) {
    const result = await resultOfJob(to, key, { ...propertiesOf(make(sample)), padding: 'x'.repeat(9000) });
    const { padding: _, ...value } = propertiesOf(result);
    return value;
  },
  async send(to, key, sample) {
    await runsOf(to, flow).send(key, 'mail', make(sample));
    return await resultOfFlow(to, key, null);
  },
  znode: (to, _, sample) => to.set(defineZnode(`/${crypto.randomUUID()}`, ANYTHING), make(sample)),
  async 'state of setState'(to, key, sample) {
    await to.setState('keyed', key, { state: make(sample) });
    return await to.stateOf('keyed', key);
  },
  async 'entry of setState'(to, key, sample) {
    await to.setState('keyed', key, { entries: { a: make(sample) } });
    return await ask(to, 'read entry', key, null);
  },
};

/** In these a handler makes it. */
const RESULTS: Readonly<Record<string, Place>> = {
  reply: (to, key, sample) => ask(to, 'reply', key, sample),
  emit: (to, key, sample) => ask(to, 'emit', key, sample).then(() => published(to, key)),
  state: (to, key, sample) => ask(to, 'state', key, sample).then(() => to.stateOf('keyed', key)),
  entry: (to, key, sample) => ask(to, 'entry', key, sample).then(() => ask(to, 'read entry', key, null)),
  timer: replied('timer'),
  'task data': replied('task data'),
  'task result': replied('task result'),
  'task checkpoint': replied('task checkpoint'),
  'job result': resultOfJob,
  'step result': resultOfFlow,
  'workflow result': resultOfFlow,
  'workflow emit': (to, key, sample) => resultOfFlow(to, key, sample).then(() => published(to, key)),
  'stream to': streamed(published),
  'stream keep': streamed((to, key) => to.stateOf('stream/keep', key)),
  'stream scan': streamed((to, key) => to.stateOf('stream/scan', key)),
  'stream process': streamed((to, key) => to.stateOf('stream/process', key)),
};

/** These places take only plain data. */
const STATES = /^(state|entry|operator|stream (keep|scan|process))/;

/** @returns what is wrong, or nothing */
async function faultsOf(place: string, sample: Sample, coming: Promise<unknown>): Promise<string[]> {
  const isTaken = sample.fate === 'plain' || (sample.fate !== 'lost' && !STATES.test(place));
  const [outcome] = await Promise.allSettled([coming]);
  const fault = (text: string) => [`${place}, ${sample.name}: ${text}`];
  if (outcome.status === 'rejected') {
    const message = messageOf(outcome.reason);
    return !isTaken && message.includes(sample.path.join('.')) ? [] : fault(message);
  }
  const isRight = isTaken && isDeepStrictEqual(outcome.value, JSON.parse(JSON.stringify(make(sample))));
  return isRight ? [] : fault(`came back as ${JSON.stringify(outcome.value)}`);
}

/** @param atOnce  how many calls may overlap. In the test kit, each moves the clock for all */
async function check(to: Caller, places: Readonly<Record<string, Place>>, samples: readonly Sample[], atOnce = 50) {
  const faults: string[] = [];
  for (const [place, put] of Object.entries(places))
    for (let at = 0; at < samples.length; at += atOnce) {
      const some = samples.slice(at, at + atOnce);
      const found = some.map((sample) => faultsOf(place, sample, put(to, `${place} ${crypto.randomUUID()}`, sample)));
      faults.push(...(await Promise.all(found)).flat());
    }
  assert.equal(faults, [], `with SEED=${SEED}`);
}

const closers: (() => unknown)[] = [];
t.after.each(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function opened<One extends { close(): unknown }>(one: One): One {
  closers.push(() => one.close());
  return one;
}

async function newEnsemble() {
  const directory = makeTemporaryDirectory('stored-values');
  closers.push(directory.remove);
  const [port = 0] = await findFreePorts(1);
  return { dataDir: directory.path, replicas: 1, clientPort: null, ui: { port, password: 'a long secret' } };
}

const QUIET = { handlers, env: {}, signals: false, log() {} } as const;

t('in the test kit', async () => {
  await check(opened(await testTopology({ handlers, topics })), { ...CALLS, ...RESULTS }, samplesOf(SEED), 1);
});

t('in an app whose handlers run on threads, and from a remote process', async () => {
  const ensemble = await newEnsemble();
  const app = opened(defineApp({ ...QUIET, config: { ensemble, topics } }));
  await check(app, { ...CALLS, ...RESULTS }, samplesOf(SEED + 1, 8));
  const remote = { url: `http://127.0.0.1:${ensemble.ui.port}`, password: ensemble.ui.password };
  await check(opened(defineApp({ ...QUIET, remote })), CALLS, samplesOf(SEED + 2, 8));
});

t('in an app on its own thread', async () => {
  process.env.STORING_DIR = (await newEnsemble()).dataDir;
  closers.push(() => delete process.env.STORING_DIR);
  const app = opened((await import('./storing-app.ts')).app);
  await check(app, { ...CALLS, ...RESULTS }, samplesOf(SEED + 3, 8));
});

t("in the state of a user's operator", async () => {
  const use = defineOperator({
    name: 'own',
    create: () => ({
      apply({ data, partitionkey = '' }, { state }) {
        state.put(partitionkey, make(data as Sample));
        return [];
      },
    }),
  });
  const pipelines = [{ name: 'own', topic: 'samples', operators: [{ use }] }];
  const topology = opened(await testTopology({ propagator: 'log', pipelines }));
  const faults: string[] = [];
  for (const sample of samplesOf(SEED)) {
    await topology.publish('samples', { type: 'sample', partitionkey: sample.name, data: sample });
    const letter = topology.deadLetters().find(({ event }) => propertiesOf(event).partitionkey === sample.name);
    const stored = letter ? Promise.reject(letter.cause.message) : JSON.parse(JSON.stringify(make(sample)));
    faults.push(...(await faultsOf('operator', sample, stored)));
  }
  assert.equal(faults, []);
});

t("in a generator's checkpoint", async () => {
  const samples = samplesOf(SEED, 8);
  const pipelines = samples.map((sample, at) => {
    const use = defineGenerator({
      name: `source${at}`,
      async *generate() {
        yield { events: [], checkpoint: make(sample) };
      },
    });
    return { name: `p${at}`, topic: `p${at}`, generator: { use } };
  });
  const topology = opened(await testTopology({ propagator: 'log', pipelines }));
  const checkpointOf = async (at: number): Promise<unknown> => {
    const text = topology.znodes.text(`/threadkeeper/pipelines/p${at}/checkpoint`);
    if (text) return JSON.parse(text);
    throw new Error(topology.lines.find((line) => line.includes(`source${at} `)));
  };
  const faults = await Promise.all(samples.map((sample, at) => faultsOf('checkpoint', sample, checkpointOf(at))));
  assert.equal(faults.flat(), []);
});

t('a value that waits in a join keeps its Date, Instant or ZonedDateTime, also through a restart', async () => {
  const times = samplesOf(SEED).filter(({ fate }) => fate === 'time');
  const seen: unknown[] = [];
  const pairs = definePipeline('pairs', (from) =>
    from('left')
      .map((sample) => make(sample as Sample))
      .join(from('right'), { withinMs: 60_000 })
      .map(({ left }) => seen.push(left))
      .to('out'),
  );
  const before = await testTopology({ handlers: [pairs], topics });
  const events = times.map((data) => ({ type: 'a', partitionkey: data.name, data }));
  await before.publish('left', events);
  await before.advance(1000);
  await before.close();
  const after = opened(await testTopology({ handlers: [pairs], topics, znodes: before.znodes, clock: before.clock }));
  await after.publish('right', events);
  await after.advance(10_000);
  const shown = (values: unknown[]) =>
    values.map((one) => inspect(one, { depth: null }) + JSON.stringify(one)).toSorted();
  assert.equal(shown(seen), shown(times.map(make)));
});

t.run();
