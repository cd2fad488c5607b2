/** What the tests of backfills share. */

import type { PipelineDefinition } from '../../../plugins/streams/index.ts';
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
    const ensemble = { replicas: 1, clientPort: null, dataDir: this.dataDir, forceSync: false };
    const config = {
      ensemble,
      propagator: 'log',
      topics: { numbers: { partitions: 2 } },
      pipelines: [definition],
      ...more,
    };
    this.#runtime = await start({
      cwd: this.directory.path,
      config: unchecked(config),
      log: (_, text) => this.lines.push(text),
    });
    return this.#runtime;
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
