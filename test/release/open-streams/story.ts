/** The last release leaves open state of every kind, and this build continues it. The judge is that release, on its own and without a break. */

import { isDeepStrictEqual } from 'node:util';
import type { CloudEvent } from 'threadkeeper';
import { builtRelease, THIS_CHECKOUT } from '../../support/releases.ts';
import { assert } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { type ShopOptions, ShopProcess } from '../definitions/shop-process.ts';
import { HISTORIES, MERGING, PIPELINES, TABLES, TOPICS } from './pipelines.ts';
import { LAST_ROUND, pricesOf, salesOf } from './sales.ts';

/** What a user can see, by what it is about. */
type Seen = Map<string, unknown[]>;
/** The settings of a process with this name. */
export type Place = (name: string) => object;

/** No machine crashes here, and syncs would take most of the time. */
export const ON_LOG: Place = () => ({
  ensemble: { forceSync: false },
  propagator: { use: 'log', options: { fsync: false } },
});
export const ENDINGS = ['stop', 'kill'] as const;

/** Little code gets hot here, so the optimizer and the collector's threads cost more than they save. */
const FLAGS = ['--no-opt', '--single-threaded-gc'];
const RELEASE = await builtRelease();
let expected: Promise<Seen> | undefined;

class Story {
  readonly seen: Seen = new Map();
  readonly #folder = makeTemporaryDirectory('open-streams');
  readonly #place: Place;
  readonly #shops: ShopProcess[] = [];

  constructor(place: Place) {
    this.#place = place;
  }

  async start(root: string, more: Partial<ShopOptions> = {}): Promise<ShopProcess> {
    const name = `worker-${this.#shops.length}`;
    const config = { ...this.#place(name), topics: TOPICS };
    // All have one folder, so each finds the copies of the state that the last has left.
    const options = { app: 'open-streams', cwd: this.#folder.path, config, ...more } as const;
    const shop = new ShopProcess(root, options, { execArgv: FLAGS });
    this.#shops.push(shop);
    await shop.call('start');
    return shop;
  }

  /** Starts this build until it has survived each step of the upgrade and of a conversion, each of which kills it once. */
  async startThroughKills(
    kills: 'survives' | 'survivesSplits' = 'survives',
    survives: string[] = [],
  ): Promise<ShopProcess> {
    for (;;) {
      try {
        const shop = await this.start(THIS_CHECKOUT, { [kills]: survives });
        if (kills === 'survivesSplits') for (const name of PIPELINES) await shop.call('resume', name);
        await catchUp(shop);
        assert.ok(survives.length > 0, 'nothing has killed it');
        return shop;
      } catch (error) {
        const step = /^killed at (.*)$/m.exec(String(error))?.[1];
        if (step === undefined) throw error;
        survives.push(step);
      }
    }
  }

  async noteTables(shop: ShopProcess, round: number): Promise<void> {
    await catchUp(shop);
    for (const table of [...TABLES, ...HISTORIES])
      for (const { key, ...row } of (await shop.call('states', table)) as { key: string; state: unknown }[]) {
        const history = HISTORIES.includes(table) ? ((await shop.call('historyOf', table, key)) as unknown[]) : [];
        this.seen.set(`${table}: key ${key} after round ${round}`, [row, ...history]);
      }
  }

  async finish(shop: ShopProcess): Promise<void> {
    await publish(shop, LAST_ROUND);
    await this.noteTables(shop, LAST_ROUND);
    for (const { id, type, partitionkey, time, partial, data } of (await shop.call('read', 'results')) as CloudEvent[])
      this.seen.getOrInsert(`${type}: results of ${partitionkey}`, []).push({ id, time, partial, data });
    for (const name of PIPELINES) assert.equal(await shop.call('deadLetters', name), [], `dead letters of ${name}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const shop of this.#shops) await shop.kill();
    this.#folder.remove();
  }
}

async function catchUp(shop: ShopProcess): Promise<void> {
  await Promise.all(PIPELINES.map((name) => shop.call('catchUp', name)));
}

/** The order of a merge depends on timing, unless all its events are stored. */
async function publish(shop: ShopProcess, round: number): Promise<void> {
  await shop.call('pause', MERGING);
  await store(shop, round);
  await shop.call('resume', MERGING);
}

async function store(shop: ShopProcess, round: number): Promise<void> {
  await shop.call('publish', 'prices', pricesOf(round));
  for (const topic of ['sales', 'spread']) await shop.call('publish', topic, salesOf(round));
}

async function playAlone(): Promise<Seen> {
  await using story = new Story(ON_LOG);
  const shop = await story.start(RELEASE);
  for (let round = 0; round < LAST_ROUND; round += 1) {
    await publish(shop, round);
    await (round === 0 ? catchUp(shop) : story.noteTables(shop, round));
  }
  await story.finish(shop);
  return story.seen;
}

/** Each ending comes in the middle of a round. The second one leaves state of both builds. */
export async function checkUpgrade(place: Place, ending: (typeof ENDINGS)[number]): Promise<void> {
  expected ??= playAlone();
  const wanted = await expected;
  await using story = new Story(place);
  const old = await story.start(RELEASE);
  await publish(old, 0);
  await catchUp(old);
  await publish(old, 1);
  await old[ending]();

  const first = await (ending === 'kill' ? story.startThroughKills() : story.start(THIS_CHECKOUT));
  await story.noteTables(first, 1);
  await publish(first, 2);
  await first[ending]();

  const second = await story.start(THIS_CHECKOUT);
  await story.noteTables(second, 2);
  await story.finish(second);
  assert.is(differences(wanted, story.seen).join('\n'), '');
}

/** The last release leaves groups of waiting values, and a backlog that splits them. */
export async function checkKilledSplits(place: Place): Promise<void> {
  expected ??= playAlone();
  const wanted = await expected;
  await using story = new Story(place);
  const old = await story.start(RELEASE);
  await publish(old, 0);
  await catchUp(old);
  for (const name of PIPELINES) await old.call('pause', name);
  await store(old, 1);
  await old.stop();

  const kinds: string[] = [];
  await (await story.startThroughKills('survivesSplits', kinds)).stop();
  assert.equal(kinds.filter((kind) => !kind.endsWith(' again')).sort(), ['join', 'lookup', 'process']);
  const shop = await story.start(THIS_CHECKOUT);
  await story.noteTables(shop, 1);
  await publish(shop, 2);
  await story.noteTables(shop, 2);
  await story.finish(shop);
  assert.is(differences(wanted, story.seen).join('\n'), '');
}

/** The first of each table or type of results. */
function differences(wanted: Seen, found: Seen): string[] {
  const lines = new Map<string, string>();
  for (const subject of new Set([...wanted.keys(), ...found.keys()])) {
    const [theirs = [], ours = []] = [wanted.get(subject), found.get(subject)];
    const at = [...theirs, null].findIndex((_, index) => !isDeepStrictEqual(theirs[index], ours[index]));
    if (at === -1) continue;
    const both = `  release: ${JSON.stringify(theirs[at])}\n  ours:    ${JSON.stringify(ours[at])}`;
    lines.getOrInsert(subject.split(':')[0] ?? '', `${subject}, number ${at + 1} of ${theirs.length}\n${both}`);
  }
  return [...lines.values()];
}
