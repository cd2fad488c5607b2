/** All that release 0.1.2 can leave of a definition, and what any build makes of it. */

import type { CloudEvent, EventInit, Runtime } from 'threadkeeper';
import type { Handler, Plugin, PluginHost } from 'threadkeeper/plugin';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { eventually } from '../../support/eventually.ts';
import { importEntry } from '../../support/releases.ts';
import { unchecked } from '../../support/unchecked.ts';
import { definitionsOf, type Sale, saleOf, sales, TABLES, type Table } from './shop.ts';

/** More than a conversion takes in one commit. */
const CROWD = 1100;
const KEEPERS = TABLES.map((table) => `${table}.handler`);
const LEFTOVER = /\.handler|\.merged|conversion$/;

export interface ShopSettings {
  /** Other names for some definitions. */
  readonly names?: Partial<Record<Table, string>>;
  /** The handler of `keep` fails for some keys, and never ends for the key `endless`. */
  readonly isFailing?: boolean;
  /** Default true. It would be most of a crowd's cost. */
  readonly hasTimeline?: boolean;
  readonly lines?: string[];
}

/** @param parks  only the handler of `keep` in release 0.1.2 can */
export function configOf(dataDir: string, names: ShopSettings['names'] = {}, { parks = false } = {}) {
  const entryOf = (table: Table) => ({
    name: names[table] ?? table,
    ...(table in names && { formerly: table }),
    handling: { retry: { attempts: 1 }, onPoison: table === 'totals' && parks ? 'park' : 'dead-letter' },
  });
  const ensemble = { dataDir, replicas: 1, clientPort: 0 };
  const settings = { propagator: 'log', strict: true, timeline: { keepMs: 3_600_000 } };
  return { ensemble, ...settings, topics: { sales: { partitions: 2 } }, pipelines: TABLES.map(entryOf) };
}

export async function openShop(root: string, dataDir: string, settings: ShopSettings = {}): Promise<Runtime> {
  const { names, isFailing = false, hasTimeline = true, lines = [] } = settings;
  const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const { pipelines, ...rest } = configOf(dataDir, names, { parks: isFailing });
  const definitions = (await definitionsOf(root, names)).map((one) => (isFailing ? failing(one) : one));
  const config: object = {
    ...rest,
    ...(!hasTimeline && { timeline: undefined }),
    pipelines: [...pipelines, ...definitions],
  };
  return await start({ config, cwd: dataDir, env: {}, log: (level, text) => lines.push(`${level} ${text}`) });
}

/** Release 0.1.2 gives a definition with `keep` a handler. */
function failing<Definition extends Plugin>(definition: Definition): Definition {
  const keys = ['totals parked', 'last broken', 'last discarded'];
  const wrapped = (recipe: { create(): Handler }) => {
    const { handle, ...rest } = recipe.create();
    const tryHandle = (event: CloudEvent, handling: never) => {
      if (keys.includes(`${definition.name} ${event.partitionkey}`)) throw new Error('it is broken');
      return event.partitionkey === 'endless' ? new Promise(() => {}) : handle?.(event, handling);
    };
    return { ...recipe, create: () => ({ ...rest, handle: tryHandle }) };
  };
  const apply = (host: PluginHost) => {
    const tap = (make: () => never) => host.hooks.handler.for(definition.name).tap(() => unchecked(wrapped(make())));
    return definition.apply(unchecked({ hooks: { ...host.hooks, handler: { for: () => ({ tap }) } } }));
  };
  return { ...definition, apply };
}

/** Each of these customers has a region of its own. */
function special(customer: string, second: number, amount: unknown): EventInit {
  return saleOf(customer, second, { region: customer, amount } as Sale);
}

function crowd(second: number): EventInit[] {
  return Array.from({ length: CROWD }, (_, at) => saleOf(`c${at}`, second + at, { region: 'crowd', amount: second }));
}

/** @param more  events for the backlog of `keep` */
export async function writeOldData(root: string, dataDir: string, more: readonly EventInit[] = []): Promise<void> {
  const first = await openShop(root, dataDir, { isFailing: true });
  await storeValues(first).finally(() => first.stop());
  const runtime = await openShop(root, dataDir, { isFailing: true, hasTimeline: false });
  await runtime.publish('sales', crowd(1000));
  for (const table of TABLES) await runtime.catchUp(table);
  for (const name of KEEPERS) await runtime.pause(name);
  const ranked = [special('ranked', 800, 2), special('deleted', 400, 2), special('set', 1, 2)];
  const deleting = [special('leaving', 700, 1), special('leaving', 710, null), special('leaving', 705, 2)];
  await runtime.publish('sales', [...sales(24, 200), ...crowd(3000), ...ranked, ...deleting, ...more]);
  for (const table of TABLES) await runtime.pipelines.keys.catchUp(table, {});

  // A pause would stop its merge too.
  const steps = runtime.pipelines.services.requests.sinks().find(({ intake }) => intake.pipeline === 'regions');
  const merged = () => runtime.pipelines.statusOf('regions').generated;
  const before = merged();
  steps?.pause();
  await runtime.publish('sales', sales(200, 250));
  await eventually(() => merged() === before + 50);
  for (const table of TABLES) await runtime.pause(table);
  await runtime.publish('sales', sales(250, 300));
  await runtime.stop();
}

async function storeValues(runtime: Runtime): Promise<void> {
  const broken = [1, 2].map((amount) => special('parked', amount, amount));
  broken.push(special('broken', 1, 5), special('discarded', 1, 6));
  const ranked = [special('ranked', 900, 1), special('deleted', 500, null), special('set', 600, 1)];
  await runtime.publish('sales', [...sales(0, 24), ...broken, ...ranked]);
  for (const table of TABLES) await runtime.catchUp(table);
  await runtime.setState('last', 'set', { state: 'any value replaces this' });
  await runtime.setState('totals', 'only set', { state: { by: 'hand' } });
  await runtime.pipelines.redrive({ pipeline: 'last.handler', filter: { key: 'discarded' }, discards: true });
  const many = Object.fromEntries(Array.from({ length: CROWD }, (_, at) => [`note-${at}`, at]));
  await runtime.setState('last', 'ranked', { entries: { ...many, large: 'x'.repeat(300_000) } });
  await runtime.setState('last', 'deleted', { entries: { reason: 'left' } });
  await runtime.setState('last', 'no value', { entries: { dropped: 1 } });
  await runtime.setState('last', 'no value', { entries: null });
  await runtime.setState('last', 'no value', { entries: { only: 2 } });
}

/** Lets it finish its backlog, sends values that lose against stored ranks, and redrives. @returns all that a program can read then */
export async function outcomeOf(runtime: Runtime, names: ShopSettings['names'] = {}) {
  const nameOf = (table: Table): string => names[table] ?? table;
  const catchUp = () => Promise.all(TABLES.map((table) => runtime.catchUp(nameOf(table))));
  const pipelines = (await runtime.status()).pipelines.pipelines.map(({ name }) => name);
  // In release 0.1.2, keep is a pipeline of its own.
  const keeperOf = (table: Table) => pipelines.find((one) => one === `${nameOf(table)}.handler`) ?? nameOf(table);
  const keeper = keeperOf('last');
  for (const name of pipelines) await runtime.resume(name);
  await catchUp();
  await runtime.pipelines.release({ pipeline: keeperOf('totals') });
  const older = [special('ranked', 850, 3), special('deleted', 450, 3), special('leaving', 708, 3)];
  await runtime.publish('sales', [...older, ...sales(300, 350)]);
  await catchUp();
  const { letters } = await runtime.pipelines.redrive({ pipeline: keeper, dryRun: true });
  const { redriven } = await runtime.pipelines.redrive({ pipeline: keeper, filter: { key: 'broken' } });
  await eventually(() => runtime.stateOf(nameOf('last'), 'broken'));
  const values: Record<string, unknown> = {};
  for (const table of TABLES)
    for await (const { key, state } of runtime.states(nameOf(table))) values[`${table} ${key}`] = state;
  const timeline = await runtime.timeline('set', { pipeline: nameOf('last') });
  const entries: Record<string, number> = {};
  for (const key of ['ranked', 'deleted', 'no value'])
    for await (const { name, value } of runtime.entries(nameOf('last'), key))
      if (name !== 'deleted') entries[`${key} ${name}`] = typeof value === 'string' ? value.length : Number(value);
  return {
    values,
    entries,
    letters: letters.map(({ event }) => propertiesOf(event).partitionkey).sort(),
    redriven,
    hasTimelineOfSet: JSON.stringify(timeline).includes('any value replaces this'),
  };
}

/** Waits until the topics and znodes are gone that only release 0.1.2 needs, and those of the conversion. */
export async function untilCleanedUp(runtime: Runtime): Promise<void> {
  const client = runtime.client();
  const parents = [
    'topics',
    'own-topics',
    'catalog',
    'groups',
    'pipelines',
    ...TABLES.map((one) => `pipelines/${one}`),
  ];
  const pathsIn = async (parent: string): Promise<string[]> => {
    const path = `/threadkeeper/${parent}`;
    const { children = [] } = (await client.exists(path)) ? await client.getChildren(path) : {};
    return children.map((child) => `${parent}/${child}`);
  };
  const isClean = async (): Promise<boolean> => {
    const left = (await Promise.all(parents.map(pathsIn))).flat().filter((path) => LEFTOVER.test(path));
    if (left.length > 0) throw new Error(`left: ${left.join(', ')}`);
    return true;
  };
  await eventually(isClean, { withinMs: 60_000, everyMs: 200 }).finally(() => client.close());
}
