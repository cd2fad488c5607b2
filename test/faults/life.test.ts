/**
 * An application lives for years: it is renamed, removed, brought back, grown and moved to other topics, by reloads, restarts and kills,
 * under load and with `strict`. A refusal must name a fix, which the test applies. After each change, every event and timer has taken
 * effect exactly once, on the state that the key's earlier events left.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Configuration } from 'threadkeeper';
import { messageOf } from '../../core/kit/errors.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import type { LifeCalls } from '../kills/life-process.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import type { LedgerLine, LifeEvent } from '../support/plugins/life-ledger.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('faults/life', { timeoutMs: 600_000 });

const KEYS = ['ada', 'bob', 'cy', 'dee', 'eve', 'fay', 'gus'];
const CHANGES = [
  'rename',
  'rename',
  'renameBack',
  'removeForAWhile',
  'forget',
  'grow',
  'changeTopic',
  'changeTopic',
] as const;

class Application {
  readonly #child: ChildProcess = fork(fileURLToPath(new URL('../kills/life-process.js', import.meta.url)));
  readonly #exit = once(this.#child, 'exit');
  readonly #pending = new Map<number, (response: { value?: unknown; error?: string }) => void>();
  #calls = 0;

  constructor() {
    this.#child.on('message', (response: { id: number }) => this.#pending.get(response.id)?.(propertiesOf(response)));
  }

  async call<Name extends keyof LifeCalls>(name: Name, ...args: Parameters<LifeCalls[Name]>): Promise<unknown> {
    const id = this.#calls++;
    const response = new Promise<{ value?: unknown; error?: string }>((resolve) => this.#pending.set(id, resolve));
    this.#child.send({ id, name, args }, () => {});
    const { value, error } = await Promise.race([response, this.#exit.then(() => ({ value: null, error: 'killed' }))]);
    if (error !== undefined) throw new Error(error);
    return value;
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exit;
  }
}

/** What the test varies in the configuration. */
interface Shape {
  /** Null: the pipeline is removed. */
  readonly name: string | null;
  readonly formerly?: string | undefined;
  readonly topic: string;
  readonly partitions: number;
  readonly strict: boolean;
  readonly life: number;
}

class Life {
  readonly story: string[] = [];
  readonly #random: () => number;
  readonly #dataDir: string;
  #app = new Application();
  #shape: Shape = { name: 'p0', topic: 't0', partitions: 2, strict: true, life: 0 };
  /** Since the pipeline was last forgotten. */
  #names = ['p0'];
  #topics = ['t0'];
  #ids = 0;
  #loading: Promise<void> | null = null;

  constructor(seed: number, dataDir: string) {
    this.#random = seededChance(seed);
    this.#dataDir = dataDir;
  }

  async play(): Promise<void> {
    await this.#app.call('start', this.#config(this.#shape), true);
    for (const { change } of CHANGES.map((one) => ({ change: one, at: this.#random() })).sort((a, b) => a.at - b.at)) {
      this.story.push(change);
      await this.#startLoad();
      await this[change]();
      await this.#settle();
    }
  }

  async end(): Promise<void> {
    await this.#stopLoad();
    await this.#app.kill();
  }

  /** Half of the renames forget `formerly`, and take it from the refusal. */
  async rename(): Promise<void> {
    const name = `p${this.story.length}`;
    const formerly = this.#pick([this.#shape.name ?? '', undefined]);
    this.#names.push(name);
    await this.#change({ ...this.#shape, name, formerly });
    if (this.#random() < 0.5) await this.#change({ ...this.#shape, formerly: undefined });
  }

  async renameBack(): Promise<void> {
    await this.#change({ ...this.#shape, name: this.#pick(this.#names), formerly: undefined });
  }

  async removeForAWhile(): Promise<void> {
    const shape = this.#shape;
    await this.#change({ ...shape, name: null, strict: false });
    await this.#publish();
    await this.#change(shape);
  }

  /** The next pipeline of that name knows nothing, and reads its topic from the start. */
  async forget(): Promise<void> {
    const { name, topic, life } = this.#shape;
    await this.#settle();
    await this.#change({ ...this.#shape, name: null });
    // Growth has moved keys, so a group that reads the topic again would get a key's events from two partitions.
    const next = this.story.includes('grow') ? `${topic}-again` : topic;
    [this.#names, this.#topics] = [[name ?? ''], [next]];
    await this.#change({ ...this.#shape, name, formerly: undefined, topic: next, life: life + 1 });
  }

  async grow(): Promise<void> {
    const { topic, partitions } = this.#shape;
    const refusal = await this.#app.call('grow', topic, partitions + 1).then(() => null, messageOf);
    if (refusal !== null) {
      this.story.push(`  ${refusal}`);
      assert.match(refusal, /wait until it has none|let it read them first|try again/);
      await this.#settle();
      await this.#publish('clear');
      await this.#settle();
      await this.#app.call('grow', topic, partitions + 1);
    }
    this.#shape = { ...this.#shape, partitions: partitions + 1 };
    await this.#restart(this.#shape);
    await this.#publish();
  }

  /** Publishers switch first, as in any deploy: nothing can know of events that come to the old topic later. */
  async changeTopic(): Promise<void> {
    await this.#stopLoad();
    await this.#publish();
    await this.#change({ ...this.#shape, topic: `t${this.story.length}`, partitions: this.#pick([1, 2, 5]) });
    this.#topics.push(this.#shape.topic);
    await this.#publish();
  }

  async #change(wanted: Shape, attempt = 1): Promise<void> {
    const way = this.#pick(['reload', 'reload', 'restart', 'killed reload'] as const);
    this.story.push(`  ${way} ${JSON.stringify(wanted)}`);
    try {
      if (way === 'reload') await this.#app.call('apply', this.#config(wanted));
      if (way === 'killed reload') {
        this.#app.call('apply', this.#config(wanted)).catch(() => {});
        await delay(this.#random() * 150);
      }
      if (way !== 'reload') await this.#restart(wanted, way === 'restart' ? this.#pick(['stop', 'kill']) : 'kill');
      this.#shape = wanted;
    } catch (error) {
      this.story.push(`  refused: ${messageOf(error)}`);
      if (attempt === 5) throw error;
      if (way !== 'reload') await this.#restart(this.#shape, 'kill');
      await this.#change(await this.#fixed(wanted, messageOf(error)), attempt + 1);
    }
  }

  /** Does what the refusal says. */
  async #fixed(wanted: Shape, refusal: string): Promise<Shape> {
    const [, formerly] = /set "formerly": "(\w+)" before/.exec(refusal) ?? [];
    if (formerly !== undefined) return { ...wanted, formerly };
    const [, partitions] = /Use a topic with "partitions": (\d+)/.exec(refusal) ?? [];
    if (partitions !== undefined) return { ...wanted, partitions: Number(partitions) };
    const [, removed] = /is missing.* "threadkeeper events forget (\w+)"/.exec(refusal) ?? [];
    if (removed === undefined || wanted.name !== null) {
      assert.match(refusal, /Change it back until it has finished/);
      await this.#settle();
    } else {
      await this.#restart(wanted, 'stop', false);
      await this.#app.call('forget', removed);
      await this.#restart(wanted);
      this.#shape = wanted;
    }
    return wanted;
  }

  async #restart(shape: Shape, how: 'stop' | 'kill' = 'kill', pipelines = true): Promise<void> {
    if (how === 'stop') await this.#app.call('stop');
    await this.#app.kill();
    this.#app = new Application();
    await this.#app.call('start', this.#config(shape), pipelines);
  }

  #config({ name, formerly, topic, partitions, strict, life }: Shape): Configuration {
    const handler = { use: testPlugin('life-ledger'), options: { life }, threads: 0, concurrency: 4 };
    return {
      strict,
      ensemble: { replicas: 1, clientPort: 0, dataDir: this.#dataDir },
      propagator: 'log',
      topics: { ledger: {}, [topic]: { partitions } },
      pipelines: name === null ? [] : [{ name, formerly, topic, handler }],
    };
  }

  /** One event for each key. */
  async #publish(does?: LifeEvent['does']): Promise<void> {
    const events = KEYS.map((partitionkey) => {
      const id = this.#ids++;
      return { type: 'life', partitionkey, data: { id, does: does ?? (id % 5 === 0 ? 'remind' : 'count') } };
    });
    await this.#app.call('publish', this.#shape.topic, events);
  }

  /** A publish may fail while the application is down: the topics show which events exist. */
  async #startLoad(): Promise<void> {
    await this.#publish();
    const load = async (): Promise<void> => {
      do await Promise.all([this.#publish().catch(() => {}), delay(20)]);
      while (this.#loading !== null);
    };
    this.#loading = load();
  }

  async #stopLoad(): Promise<void> {
    const loading = this.#loading;
    this.#loading = null;
    await loading;
  }

  /** Stops the load, waits for all effects, and checks them. */
  async #settle(): Promise<void> {
    await this.#stopLoad();
    const read = async <Data>(topic: string): Promise<readonly Data[]> =>
      unchecked(await this.#app.call('read', topic));
    const events = (await Promise.all(this.#topics.map(read<LifeEvent>))).flat();
    const expected = events.flatMap(({ id, does }) => [`${id} ${does}`, ...(does === 'remind' ? [`${id} fire`] : [])]);
    let lines: readonly LedgerLine[] = [];
    const isComplete = async (): Promise<boolean> => {
      lines = (await read<LedgerLine>('ledger')).filter(({ life }) => life === this.#shape.life);
      const seen = new Set(lines.map(({ id, does }) => `${id} ${does}`));
      return expected.every((effect) => seen.has(effect));
    };
    await eventually(isComplete, { everyMs: 100 });
    assert.equal(lines.map(({ id, does }) => `${id} ${does}`).sort(), expected.sort());
    const counts = new Map<string, number>();
    for (const { key, id, does, count } of lines.filter((line) => line.does !== 'fire')) {
      assert.is(count, (counts.get(key) ?? 0) + 1, `the state of ${key} at event ${id}`);
      counts.set(key, does === 'clear' ? 0 : count);
    }
  }

  #pick<Choice>(choices: readonly [Choice, ...Choice[]] | readonly Choice[]): Choice {
    return choices[Math.floor(this.#random() * choices.length)] as Choice;
  }
}

for (const seed of seedsToPlay(1)) {
  t(`each change is refused with a fix, or every event takes effect exactly once (SEED=${seed})`, async () => {
    const directory = makeTemporaryDirectory('life');
    const life = new Life(seed, directory.path);
    try {
      await life.play();
    } catch (error) {
      console.log(life.story.join('\n'));
      throw error;
    } finally {
      await life.end();
      directory.remove();
    }
  });
}

t.run();
