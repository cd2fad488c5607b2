/** Lets release 0.1.4 leave a `<name>.merged` with several partitions, state and unread events, and checks what this build makes of it. */

import { join } from 'node:path';
import type { App } from 'threadkeeper';
import { eventually } from '../../support/eventually.ts';
import { builtRelease, commandFile, RELEASES, THIS_CHECKOUT } from '../../support/releases.ts';
import { assert } from '../../support/suite.ts';
import { runThreadkeeper } from '../../support/threadkeeper-process.ts';
import { type ShopOptions, ShopProcess } from './shop-process.ts';

const PROGRAM = join(import.meta.dirname, 'merged-program.js');
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
const FIRST_MS = Date.UTC(2026, 0, 1);
/** The old release has handled the events before the first number, and copied those before the second. */
const [HANDLED, COPIED, END] = [150, 1500, 1600];
/** Their entries are too many for one commit of the move. */
const RARE_KEYS = numbers(0, 600).map((at) => `rare-${at}`);
const PATIENCE = { withinMs: 120_000, everyMs: 100 };
const IN_MOVE = 'a part of the state has moved';
/** In their order. */
const STEPS = [
  'the data has format',
  IN_MOVE,
  'is in one partition now',
  'it adds 900.',
  'topic totals.merged is deleted',
];

export class MergedCopy {
  readonly #options: ShopOptions;
  readonly #started: ShopProcess[] = [];
  readonly #rareKeys: readonly string[];
  readonly #steps: readonly string[];

  /** @param killsInMove  that takes many more keys, and one more start */
  constructor(options: ShopOptions, { killsInMove = true } = {}) {
    this.#options = options;
    this.#rareKeys = killsInMove ? RARE_KEYS : [];
    this.#steps = STEPS.filter((step) => killsInMove || step !== IN_MOVE);
  }

  async open(age: 'old' | 'new', { hasTap = false, killedAt = '', name = 'totals' } = {}): Promise<ShopProcess> {
    const root = age === 'old' ? await builtRelease(RELEASES['0.1.4']) : THIS_CHECKOUT;
    const options = { ...this.#options, ...(killedAt !== '' && { killedAt }) };
    const app = new ShopProcess(root, options, {
      program: PROGRAM,
      env: { DEFINITION: name, ...(hasTap && { SPY: '1' }) },
    });
    this.#started.push(app);
    return app;
  }

  async command(app: ShopProcess, line: string, age: 'old' | 'new' = 'old'): Promise<void> {
    const main = commandFile(age === 'old' ? await builtRelease(RELEASES['0.1.4']) : THIS_CHECKOUT);
    const { exitCode, stderr } = await runThreadkeeper(line.split(' '), { main, cwd: this.#options.cwd });
    assert.is(exitCode, 0, stderr + app.output);
  }

  /** @returns the old process, whose steps stand still */
  async write(): Promise<ShopProcess> {
    const old = await this.open('old', { hasTap: true });
    await old.call('start');
    await this.command(old, `events grow totals.merged --partitions 3 --pid ${old.pid}`);
    await sendRare(old, this.#rareKeys, 0);
    await send(old, 0, HANDLED);
    await old.call('catchUp', 'totals');
    await old.call('pauseSteps' as keyof App);
    await send(old, HANDLED, COPIED);
    await eventually(
      async () => (await old.status()).pipelines.pipelines[0]?.generated === this.#rareKeys.length + COPIED,
      PATIENCE,
    );
    return old;
  }

  /** Each start but the last is killed at a later step. */
  async upgradeWithKills(): Promise<void> {
    for (const killedAt of this.#steps) {
      const app = await this.open('new', { killedAt });
      await app.call('start').catch((error: unknown) => assert.match(app.output, 'killed at', String(error)));
      await app.ended;
      assert.match(app.output, `killed at`);
      // The kill before it has left a part of the move to this start.
      if (killedAt === 'is in one partition now') assert.match(app.output, /entries moved: [1-9]/);
    }
    const app = await this.open('new');
    await sendRare(app, this.#rareKeys, COPIED);
    await send(app, COPIED, END);
    // It closes all windows.
    await app.call('publish', 'left', { ...eventOf(2 * END), partitionkey: 'last' });
    await app.call('publish', 'right', { ...eventOf(2 * END), partitionkey: 'last' });
    await app.call('catchUp', 'totals');
    for (const key of this.#rareKeys) assert.is(await app.call('stateOf', 'totals', key), 2, key);
    for (const key of KEYS) {
      const values = numbers(0, END).filter((value) => eventOf(value).partitionkey === key);
      const total = values.reduce((sum, value) => sum + value);
      assert.is(await app.call('stateOf', 'totals', key), total, app.output);
      const counted = async () => {
        const windows = (await app.call('historyOf', 'totals/windows', key, { limit: 1000 })) as { count: number }[];
        assert.equal([windows.length, windows.reduce((sum, { count }) => sum + count, 0)], [END / 40, values.length]);
        return true;
      };
      await eventually(counted, { withinMs: 20_000, everyMs: 200 });
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#started.map((app) => app.kill()));
  }
}

function numbers(first: number, end: number): number[] {
  return Array.from({ length: end - first }, (_, at) => first + at);
}

/** Forty of them fill a window. */
function eventOf(value: number) {
  const time = new Date(FIRST_MS + 250 * value).toISOString();
  return { type: 'number', partitionkey: KEYS[value % KEYS.length], time, data: value };
}

/** Adds 1 to each rare key, at the time of this value. */
async function sendRare(app: ShopProcess, keys: readonly string[], value: number): Promise<void> {
  if (keys.length === 0) return;
  await app.call(
    'publish',
    'left',
    keys.map((partitionkey) => ({ ...eventOf(value), partitionkey, data: 1 })),
  );
}

/** Only one input gets events, so that their order does not depend on when the merge looks. */
async function send(app: ShopProcess, first: number, end: number): Promise<void> {
  await app.call('publish', 'left', numbers(first, end).map(eventOf));
}
