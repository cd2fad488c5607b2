/** `states$`: whatever happens to the keys, and whenever it happens, a subscriber's table ends equal to the store. */

import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { finalize, lastValueFrom, type Observable } from 'rxjs';
import { defineApp, type Runtime, type StateUpdate, type StateUpdatesOptions, start } from 'threadkeeper';
import { connectRuntime } from 'threadkeeper/client';
import { defineHandler } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { stateUpdatesOf } from '../../runtime/app/calls/operations/state-updates.ts';
import { Prng } from '../simulation/prng.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/state updates');

type Place = Pick<Runtime, 'states' | 'states$' | 'setState' | 'erase' | 'publish' | 'catchUp'>;

/** Three pages of a listing, and two for a prefix. */
const KEYS = Array.from({ length: 540 }, (_, n) => `${n % 2 === 0 ? 'east' : 'west'}/${n}`);
const BUSY_KEYS = KEYS.filter((_, n) => n % 25 === 0);
const ONLINE = { status: 'online' };
const SELECTIONS: readonly StateUpdatesOptions[] = [{}, { prefix: 'east/' }, { where: ONLINE }];
const PATIENT = { log: (): void => {}, connectTimeoutMs: 3_600_000 };
const directory = makeTemporaryDirectory('state-updates');
const opened: { close(): Promise<unknown> }[] = [];
/** Each state is a higher number than all before it. */
let lastState = 0;

const use = defineHandler({
  name: 'device',
  state: true,
  labels: true,
  create: () => ({ handle: () => ({ state: 0, labels: ONLINE }) }),
});
const pipelines = [{ name: 'devices', topic: 'readings', handler: { use, threads: 0 } }];

function configOf(name: string, ensemble: object = {}) {
  const dataDir = join(directory.path, name);
  const propagator = { use: 'log', options: { partitions: 2 } };
  return { ensemble: { clientPort: 0, replicas: 1, dataDir, ...ensemble }, propagator, pipelines };
}

function kept<Open extends (typeof opened)[number]>(open: Open): Open {
  opened.unshift(open);
  return open;
}

t.after.each(async () => {
  for (const open of opened.splice(0)) await open.close();
});
t.after(() => directory.remove());

/** A subscriber's copy of the keys. It notes each update that breaks a promise. */
class Table {
  readonly rows = new Map<string, unknown>();
  readonly faults: string[] = [];
  readonly selection: StateUpdatesOptions;
  caughtUp = 0;
  readonly #highest = new Map<string, number>();

  constructor(selection: StateUpdatesOptions, observe: (options: StateUpdatesOptions) => Observable<StateUpdate>) {
    this.selection = selection;
    observe({ ...selection, onCaughtUp: () => this.caughtUp++ }).subscribe({
      next: (update) => this.#take(update),
      error: (error) => this.faults.push(String(error)),
    });
  }

  #take({ key, state }: StateUpdate): void {
    if (state === undefined) {
      if (!this.rows.delete(key)) this.faults.push(`${key} is removed, but was not there`);
      return;
    }
    if (Number(state) <= (this.#highest.get(key) ?? -1)) this.faults.push(`${key} goes back to ${state}`);
    this.#highest.set(key, Number(state));
    this.rows.set(key, state);
  }

  async untilEqualTo(place: Place, what: string): Promise<void> {
    const entries = await collect(place.states('devices', this.selection));
    const stored = new Map(entries.flatMap(({ key, state }) => (state === undefined ? [] : [[key, state]])));
    await eventually(() => this.faults.length > 0 || (this.caughtUp > 0 && isDeepStrictEqual(this.rows, stored)));
    assert.equal([this.faults, this.caughtUp], [[], 1], what);
  }
}

function tablesAt(place: Place): Table[] {
  return SELECTIONS.map((selection) => new Table(selection, (options) => place.states$('devices', options)));
}

async function fill(place: Place): Promise<void> {
  const readings = KEYS.map((partitionkey) => ({ type: 'reading', partitionkey }));
  await place.publish('readings', readings);
  await place.catchUp('devices');
}

/** Erases one key, and changes or deletes several others meanwhile. */
async function changeSome(place: Place, prng: Prng): Promise<void> {
  const [erased = '', ...others] = new Set(Array.from({ length: 12 }, () => prng.pick(BUSY_KEYS)));
  const change = (key: string) => {
    const labels = prng.chance(0.6) ? ONLINE : null;
    return place.setState('devices', key, { state: prng.chance(0.25) ? null : ++lastState, labels });
  };
  await Promise.all([place.erase(erased), ...others.map(change)]);
}

t('it emits the keys, calls onCaughtUp, and then emits only what changes in its selection', async () => {
  const app = kept(await testTopology({ pipelines }));
  for (const key of ['east/2', 'east/1', 'west/1']) await app.setState('devices', key, { state: 1, labels: ONLINE });
  await app.setState('devices', 'east/3', { labels: ONLINE });
  const seen: string[] = [];
  app.states$('devices', { prefix: 'east/', where: ONLINE, onCaughtUp: () => seen.push('caught up') }).subscribe({
    next: ({ key, state }) => seen.push(`${key} ${state}`),
    complete: () => seen.push('end'),
  });
  await eventually(() => seen.includes('caught up'));
  assert.equal(seen.splice(0), ['east/1 1', 'east/2 1', 'caught up']);
  await app.setState('devices', 'west/1', { state: 2 });
  await app.setState('devices', 'east/1', { labels: { ...ONLINE, room: 'hall' } });
  await app.setState('devices', 'east/1', { labels: null });
  await app.setState('devices', 'east/1', { state: 2 });
  await app.setState('devices', 'east/1', { labels: ONLINE });
  await app.erase('east/2');
  await app.close();
  assert.equal(seen, ['east/1 undefined', 'east/1 2', 'east/2 undefined', 'end']);
});

t('wrong arguments are refused, and an error of onCaughtUp reaches the subscriber', async () => {
  const app = kept(await testTopology({ pipelines }));
  assert.throws(() => app.states$('missing'), /no pipeline missing/);
  assert.throws(() => app.states$('devices', { prefix: 5 as never }), /expected a string as the prefix/);
  assert.throws(() => app.states$('devices', { where: { status: undefined as never } }), /where: expected/);
  const onCaughtUp = (): never => {
    throw new Error('cannot draw');
  };
  await assert.rejects(lastValueFrom(app.states$('devices', { onCaughtUp })), /cannot draw/);
});

t('keys that are changed, deleted and erased between the pages of the listing end as the store has them', async () => {
  const runtime = kept(await start({ config: configOf('pages'), log: PATIENT.log }));
  await fill(runtime);
  for (const [seed, selection] of SELECTIONS.entries()) {
    const prng = new Prng(seed + 1);
    const statesBefore = lastState;
    // The listing waits for this slow reader after each page.
    const outlet = { onPosition: () => {}, untilTaken: () => changeSome(runtime, prng) };
    const table = new Table(selection, ({ prefix = '', where = {}, onCaughtUp }) =>
      stateUpdatesOf(runtime.pipelines.keys.statesFeed('devices', { prefix, where }, outlet), onCaughtUp),
    );
    await eventually(() => table.caughtUp + table.faults.length > 0);
    assert.ok(lastState > statesBefore);
    await table.untilEqualTo(runtime, `seed ${seed + 1}`);
  }
});

t('subscribers that start amid changes keep a true table through two takeovers', async () => {
  const joinNext = async () => kept(await joinRuntime({ config: configOf('takeover'), ...PATIENT }));
  let owner = await joinNext();
  await fill(owner);
  for (const seed of [11, 12]) {
    const prng = new Prng(seed);
    const guest = await joinNext();
    const tables: Table[] = [];
    const takeoverRound = prng.below(2);
    for (let round = 0; round < 3; round += 1) {
      tables.push(...tablesAt(guest));
      await Promise.all([changeSome(guest, prng), round === takeoverRound && owner.stop()]);
    }
    for (const table of tables) await table.untilEqualTo(guest, `seed ${seed}`);
    owner = guest;
  }
});

t('after a reconnect, a subscriber gets exactly what has changed while it was away', async () => {
  const [port = 0] = await findFreePorts(1);
  const startWith = async (more: object) => kept(await start({ config: configOf('away', more), log: PATIENT.log }));
  const first = await startWith({ ui: { port } });
  await fill(first);
  const tables = tablesAt(kept(await connectRuntime(`http://127.0.0.1:${port}`, PATIENT)));
  for (const table of tables) await table.untilEqualTo(first, 'before');
  await first.close();
  const unreachable = await startWith({});
  await changeSome(unreachable, new Prng(21));
  await unreachable.close();
  const last = await startWith({ ui: { port } });
  for (const table of tables) await table.untilEqualTo(last, 'after');
});

t('a reload that changes how states are shown updates the table', async () => {
  const runtime = kept(await start({ config: configOf('reload'), log: PATIENT.log }));
  await runtime.setState('devices', 'east/1', { state: 1, labels: ONLINE });
  const tables = tablesAt(runtime);
  for (const table of tables) await table.untilEqualTo(runtime, 'before');
  const view = { show: (state: unknown) => Number(state) + 1, store: (state: unknown) => ({ state }) };
  const next = defineHandler({ name: 'viewed', state: true, labels: true, view, create: () => ({ handle: () => {} }) });
  const { config } = runtime.pipelines;
  const changed = config.pipelines.map((one) => ({
    ...one,
    handler: one.handler && { ...one.handler, use: next.name, inline: next },
  }));
  await runtime.pipelines.reload({ wanted: { ...config, pipelines: changed } });
  for (const table of tables) await table.untilEqualTo(runtime, 'after');
  assert.is(tables[0]?.rows.get('east/1'), 2);
});

function countFeeds({ pipelines: { keys } }: Runtime): { open: number } {
  const feeds = { open: 0 };
  const statesFeed = keys.statesFeed.bind(keys);
  keys.statesFeed = (...given) => {
    feeds.open += 1;
    return statesFeed(...given).pipe(finalize(() => feeds.open--));
  };
  return feeds;
}

t('on Kafka, a worker and a web process keep a true table when another worker leaves', async () => {
  const { log } = PATIENT;
  const [kafkaPort = 0] = await findFreePorts(1);
  const server = kept(
    await start({ config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } }, log }),
  );
  const propagator = { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 2 } };
  const ensemble = { connect: server.connectString, name: 'home', storeDir: join(directory.path, 'stores') };
  const config = { ensemble, propagator, pipelines };
  const leaving = kept(await start({ config, log }));
  await fill(leaving);
  const feeds = countFeeds(leaving);
  const web = kept(defineApp({ config, pipelines: false, cwd: join(directory.path, 'web'), ...PATIENT }));
  const tables = tablesAt(web);
  for (const table of tables) await table.untilEqualTo(leaving, 'before');
  tables.push(...tablesAt(web));
  for (const table of tables) await table.untilEqualTo(leaving, 'later');
  await eventually(() => feeds.open === SELECTIONS.length);
  const staying = kept(await start({ config, log }));
  const prng = new Prng(31);
  tables.push(...tablesAt(staying));
  await changeSome(leaving, prng);
  await leaving.close();
  await changeSome(staying, prng);
  for (const table of tables) await table.untilEqualTo(staying, 'after');
});

t.run();
