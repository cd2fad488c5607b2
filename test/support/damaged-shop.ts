/** A small application with state, its data and a backup of it, for tests that damage them and follow our advice. */

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from '../../core/hooks/index.ts';
import { LINKS_PREFIX } from '../../runtime/app/data/directory/folder.ts';
import type { Configuration, Runtime } from '../../runtime/app/index.ts';
import { eventually } from './eventually.ts';
import { start } from './start-runtime.ts';
import { assert } from './suite.ts';
import type { Ended } from './threadkeeper-process.ts';
import { typeCommand } from './typed-commands.ts';

export const SEGMENT = '00000000000000000000.log';
const PATIENT = { timeoutMs: 120_000 };

const keep = defineHandler({
  name: 'keep',
  state: true,
  create: () => ({ handle: ({ type, data }, { state }) => (type === 'set' ? { state: data } : { reply: state }) }),
});

export interface Layout {
  readonly replicas: number;
  readonly hasLogDir?: boolean;
}

export class Shop {
  /** Has `data`, `logs` and `nightly`. */
  readonly root: string;
  layout: Layout = { replicas: 1 };
  #runtime: Runtime | null = null;

  constructor(root: string) {
    this.root = root;
  }

  get runtime(): Runtime {
    assert.ok(this.#runtime, 'it does not run');
    return this.#runtime;
  }

  at(path: string): string {
    return join(this.root, path);
  }

  /**
   * Begins with sound data: ada is `current` after `outdated`, bob is `newer` after `older`, and cy is `last`. `nightly` is a backup
   * of all that. `sound` is a copy of `data`.
   */
  async reset(layout: Layout): Promise<void> {
    await this.stop();
    this.layout = layout;
    const kept = `${this.root}.${layout.replicas}.${layout.hasLogDir}`;
    rmSync(this.root, { recursive: true, force: true });
    if (existsSync(kept)) return cpSync(kept, this.root, { recursive: true });
    await this.start();
    for (const [key, value] of Object.entries({
      ada: ['outdated', 'current'],
      bob: ['older', 'newer'],
      cy: ['last'],
    })) {
      for (const one of value) await this.set(key, one);
    }
    assert.is((await this.ask('backup', this.at('nightly'))).exitCode, 0);
    // The process removes the backup's links after the command has ended, and the copies below must not race with that.
    await eventually(() => !hasBackupLinks(this.root));
    // A quorum is enough for a write; here each replica is to have the state's topic.
    const hasTopic = (id: number): boolean =>
      readFileSync(this.at(this.historyFile(`${layout.hasLogDir ? 'logs' : 'data'}/${id}`, 'log.'))).includes(
        'keep.state',
      );
    if (layout.replicas > 1)
      await eventually(() => Array.from({ length: layout.replicas }, (_, at) => at + 1).every(hasTopic));
    await this.stop();
    this.copy('data', 'sound');
    cpSync(this.root, kept, { recursive: true });
  }

  get ensemble() {
    const { replicas, hasLogDir } = this.layout;
    return { replicas, clientPort: 0, dataDir: this.at('data'), dataLogDir: hasLogDir ? this.at('logs') : null };
  }

  async start(ensemble: object = {}, more: NonNullable<Configuration['pipelines']> = []): Promise<void> {
    const pipeline = { name: 'keep', topic: 'in', propagator: { use: 'log' }, handler: { use: keep, threads: 0 } };
    const config = { ensemble: { ...this.ensemble, ...ensemble }, pipelines: [pipeline, ...more] };
    this.#runtime = await start({ config, log: () => undefined });
  }

  async stop(): Promise<void> {
    await this.#runtime?.close();
    this.#runtime = null;
  }

  async set(partitionkey: string, data: unknown): Promise<void> {
    await this.runtime.request('in', { type: 'set', partitionkey, data }, PATIENT);
  }

  /** Through the handler, so it shows that the pipeline runs. */
  get(partitionkey: string): Promise<unknown> {
    return this.runtime.request('in', { type: 'get', partitionkey }, PATIENT);
  }

  type(...args: string[]): Promise<Ended> {
    return typeCommand(args, { cwd: join(this.root, '..') });
  }

  /** Types a command for the running process. */
  ask(...args: string[]): Promise<Ended> {
    return this.type(...args, '--client-port', String(this.runtime.clientPorts[0]));
  }

  verify(folder = 'data'): Promise<Ended> {
    const logs = folder === 'data' && this.layout.hasLogDir ? ['--log-dir', this.at('logs')] : [];
    return this.type('verify', this.at(folder), ...logs);
  }

  /** Changes one bit: in a text where it stands first, or in a byte. */
  flip(path: string, place: string | number): void {
    const bytes = readFileSync(this.at(path));
    const at = typeof place === 'number' ? place : bytes.indexOf(place);
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
    writeFileSync(this.at(path), bytes);
  }

  /** The first file of a replica whose name begins like this. */
  historyFile(replica: string, prefix: 'log.' | 'snapshot.'): string {
    const folder = join(replica, 'version-2');
    const [name] = readdirSync(this.at(folder))
      .filter((one) => one.startsWith(prefix))
      .sort();
    return join(folder, name ?? prefix);
  }

  remove(...paths: string[]): void {
    for (const path of paths) rmSync(this.at(path), { recursive: true });
  }

  /** Replaces what is there. */
  copy(from: string, to: string): void {
    rmSync(this.at(to), { recursive: true, force: true });
    cpSync(this.at(from), this.at(to), { recursive: true });
  }
}

/** It does not enter such a folder, which may vanish meanwhile. */
function hasBackupLinks(folder: string): boolean {
  const folders = readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  return folders.some(({ name }) => name.startsWith(LINKS_PREFIX) || hasBackupLinks(join(folder, name)));
}
