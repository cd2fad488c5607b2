/**
 * Where stories run. The test kit is quick, and has a clock that they can move, so it takes all of them. A real app has disks, threads and
 * Kafka, but takes only the stories that need no clock.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { App as DefinedApp, Runtime } from 'threadkeeper';
import type { EventInit } from 'threadkeeper/plugin';
import {
  MapZnodes,
  startTestEnsemble,
  type TestEnsemble,
  type TestTopology,
  testTopology,
  VirtualClock,
} from 'threadkeeper/testing';
import { start } from '../../support/start-runtime.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { unchecked } from '../../support/unchecked.ts';
import { definitionOf, NAME, OUTPUT } from './definition.ts';
import { pipelineOf } from './operators.ts';
import type { App, Stage } from './play.ts';
import { msOf, type Story, type Table } from './story.ts';

function topicsOf({ partitions, retentionMs, isCompacted }: Story) {
  const propagator = { use: 'log', options: { segmentMs: 5000 } };
  return {
    hits: { partitions, retentionMs, propagator },
    rows: { partitions, cleanup: isCompacted ? 'compact' : 'delete', propagator },
    [OUTPUT]: { partitions: 1 },
  };
}

export class KitStage implements Stage {
  readonly #story: Story;
  readonly #clock = new VirtualClock(msOf(0));
  readonly #znodes = new MapZnodes();
  #topology: TestTopology | undefined;

  constructor(story: Story) {
    this.#story = story;
    // In a test, a value from the future moves the clock. So the product has to take this clock for a real one.
    if (story.moves.some(({ second, events }) => events.some((event) => event.second > second)))
      Object.defineProperty(this.#clock, 'isVirtual', { value: false });
  }

  get app(): TestTopology {
    if (this.#topology === undefined) throw new Error('nothing is deployed');
    return this.#topology;
  }

  async deploy(tables: readonly Table[]): Promise<void> {
    await this.#topology?.close();
    this.#topology = undefined;
    const own = this.#story.isConfigured ? { pipelines: tables.map(pipelineOf) } : { handlers: [definitionOf(tables)] };
    this.#topology = await testTopology({
      ...own,
      topics: topicsOf(this.#story),
      clock: this.#clock,
      znodes: this.#znodes,
      realWaitMs: 0,
    });
  }

  async runTo(second: number): Promise<void> {
    await this.app.advance(msOf(second) - this.#clock.now());
  }

  async publish(topic: string, events: readonly EventInit[], sentMs?: number): Promise<void> {
    const lagMs = sentMs === undefined ? 0 : this.#clock.now() - sentMs;
    if (lagMs > 0) this.#clock.set(this.#clock.now() - lagMs);
    await this.app.publish(topic, events);
    if (lagMs > 0) this.#clock.set(this.#clock.now() + lagMs);
  }

  async deadLetters() {
    return this.app.deadLetters(NAME);
  }

  async signs() {
    return this.app.status().pipelines.find(({ name }) => name === NAME)?.signs;
  }

  outputs(): number {
    return this.app.events(OUTPUT).length;
  }

  async close(): Promise<void> {
    await this.#topology?.close();
    this.#topology = undefined;
  }
}

/** The kit with its stores in files. It costs less than a real app, and takes the stories that need a clock too. */
export class DiskStage extends KitStage {
  readonly #directory = makeTemporaryDirectory('tables');

  override async deploy(tables: readonly Table[]): Promise<void> {
    process.env.TK_TEST_STORE_DIRECTORY = this.#directory.path;
    await super.deploy(tables).finally(() => delete process.env.TK_TEST_STORE_DIRECTORY);
  }

  override async close(): Promise<void> {
    await super.close();
    this.#directory.remove();
  }
}

export const SITES = ['log', 'threads', 'ownThread', 'kafka'] as const;

export type Site = (typeof SITES)[number];

type RealApp = App & Pick<Runtime, 'publish' | 'deadLetters' | 'status'>;

const DEFINITION_URL = JSON.stringify(new URL('./definition.js', import.meta.url));

export class AppStage implements Stage {
  readonly #story: Story;
  readonly #site: Site;
  readonly #directory = makeTemporaryDirectory('tables');
  #running: { readonly app: RealApp; stop(): Promise<unknown> } | undefined;
  #broker: TestEnsemble | undefined;
  #deploys = 0;

  constructor(story: Story, site: Site) {
    this.#story = story;
    this.#site = site;
  }

  get app(): RealApp {
    if (this.#running === undefined) throw new Error('nothing is deployed');
    return this.#running.app;
  }

  async deploy(tables: readonly Table[]): Promise<void> {
    await this.#running?.stop();
    const { partitions } = this.#story;
    const config = {
      ensemble: { replicas: 1, clientPort: null, dataDir: join(this.#directory.path, 'data'), forceSync: false },
      propagator: await this.#propagator(),
      topics: { hits: { partitions }, rows: { partitions }, [OUTPUT]: { partitions: 1 } },
    };
    const { isConfigured } = this.#story;
    if (this.#site === 'ownThread' && !isConfigured) return await this.#startOnOwnThread(tables, config);
    const onThreads = () => this.#write(`export default definitionOf(${JSON.stringify(tables)}, { threads: 2 });`);
    const configured = () => tables.map((one) => ({ ...pipelineOf(one), threads: this.#site === 'threads' ? 2 : 0 }));
    const pipelines = isConfigured ? configured() : [this.#site === 'threads' ? onThreads() : definitionOf(tables)];
    const app = await start({ cwd: this.#directory.path, config: unchecked({ ...config, pipelines }), log() {} });
    this.#running = { app, stop: () => app.close() };
  }

  async #startOnOwnThread(tables: readonly Table[], config: object): Promise<void> {
    const file = this.#write(`import { defineApp } from ${JSON.stringify(import.meta.resolve('threadkeeper'))};
      const [handlers, config] = [[definitionOf(${JSON.stringify(tables)})], ${JSON.stringify(config)}];
      export const app = defineApp({ handlers, config, log() {}, ownThread: import.meta.url });`);
    const { app }: { app: DefinedApp } = await import(pathToFileURL(file).href);
    this.#running = { app, stop: () => app.stop() };
    await app.start();
  }

  async #propagator(): Promise<object> {
    if (this.#site !== 'kafka') return { use: 'log', options: { fsync: false } };
    this.#broker ??= await startTestEnsemble({ replicas: 1, topics: { seed: {} } });
    return { use: 'kafka', options: { brokers: this.#broker.kafka.bootstrapServers, create: true } };
  }

  /** @returns the path of a new module, which has `definitionOf` */
  #write(text: string): string {
    const file = join(this.#directory.path, `definition-${++this.#deploys}.mjs`);
    writeFileSync(file, `import { definitionOf } from ${DEFINITION_URL};\n${text}`);
    return file;
  }

  /** The story's times are long past, so `advanceTime` moves the definition's clock. */
  async runTo(): Promise<void> {}

  async publish(topic: string, events: readonly EventInit[]): Promise<void> {
    await this.app.publish(topic, events);
  }

  deadLetters() {
    return this.app.deadLetters(NAME);
  }

  async signs() {
    return (await this.app.status()).pipelines?.pipelines.find(({ name }) => name === NAME)?.signs;
  }

  outputs(): null {
    return null;
  }

  async close(): Promise<void> {
    await this.#running?.stop();
    await this.#broker?.close();
    this.#directory.remove();
  }
}
