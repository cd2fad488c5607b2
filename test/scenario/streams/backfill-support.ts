/** What the tests of backfills share. */

import type { PipelineDefinition, Stream } from '../../../plugins/streams/index.ts';
import { loadConfig } from '../../../runtime/app/config/load.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { start } from '../../support/start-runtime.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { unchecked } from '../../support/unchecked.ts';

/** A real app on the event log, to which a test deploys one definition after the other. */
export class Site {
  readonly directory = makeTemporaryDirectory('backfill');
  readonly lines: string[] = [];
  #runtime: Runtime | undefined;
  #count = 0;

  async deploy(definition: PipelineDefinition, more: object = {}): Promise<Runtime> {
    await this.#runtime?.close();
    this.#runtime = await start({
      cwd: this.directory.path,
      config: unchecked(this.#configOf(definition, more)),
      log: (_, text) => this.lines.push(text),
    });
    return this.#runtime;
  }

  /** Deploys without a restart. */
  async reload(definition: PipelineDefinition, more: object = {}): Promise<void> {
    const inline = this.#configOf(definition, more);
    const { config: wanted } = await loadConfig({ inline, env: {}, cwd: this.directory.path });
    await this.#runtime?.pipelines.reload({ wanted });
  }

  #configOf(definition: PipelineDefinition, more: object) {
    const ensemble = { replicas: 1, clientPort: null, dataDir: this.dataDir, forceSync: false };
    return { ensemble, propagator: 'log', topics: { numbers: { partitions: 2 } }, pipelines: [definition], ...more };
  }

  get dataDir(): string {
    return `${this.directory.path}/data-${this.#count}`;
  }

  /** The next deploy begins with no data. */
  async close(): Promise<void> {
    await this.#runtime?.close();
    this.#runtime = undefined;
    this.#count += 1;
    this.lines.length = 0;
  }
}

export async function valuesOf(app: Pick<Runtime, 'states'>, table: string): Promise<Record<string, unknown>> {
  const values: Record<string, unknown> = {};
  for await (const { key, state } of app.states(table)) values[key] = state;
  return values;
}

export async function removeUpTo(app: Runtime, offsets: readonly number[]): Promise<void> {
  const topic = await (await app.eventLog()).openTopic('numbers');
  for (const [partition, offset] of offsets.entries()) await topic.partition(partition).removeBefore(offset);
}

/** Behind this step, no backfill starts by itself. So a test can see what a deploy leaves until then. */
export function afterCall<Value>(values: Stream<Value>): Stream<Value> {
  return unchecked(values.mapAsync(async (value) => unchecked<object>(value)));
}

/** A service whose calls wait while it is closed. */
export class Service {
  calls = 0;
  waiting = 0;
  #opened: Promise<void> = Promise.resolve();
  open = (): void => {};

  close(): void {
    this.#opened = new Promise((resolve) => (this.open = resolve));
  }

  readonly call = async (value: number): Promise<number> => {
    this.calls += 1;
    this.waiting += 1;
    await this.#opened;
    this.waiting -= 1;
    return value;
  };
}
