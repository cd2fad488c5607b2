/**
 * The paused pipelines of all processes, in a znode, so that a pause also survives restarts. While this process writes a change, it
 * ignores the znode, which still has the old state.
 */

import type { Client } from '../../client/client.ts';
import { contend, persist } from '../../client/recipes/persist.ts';
import type { Pipelines } from '../../events/pipeline/pipelines.ts';

export const PAUSED_PATH = '/threadkeeper/paused';

type PausablePipelines = Pick<Pipelines, 'status' | 'pause' | 'resume' | 'storedNameOf'>;

export class SharedPauses {
  readonly #client: () => Client;
  #paused: ReadonlySet<string> = new Set();
  #writes = 0;

  /** @param client  returns the client of the current session; throws without one */
  constructor(client: () => Client) {
    this.#client = client;
  }

  /** Pauses and resumes pipelines here like everywhere. */
  apply(pipelines: PausablePipelines): void {
    if (this.#writes > 0) return;
    for (const { name, state } of pipelines.status().pipelines) {
      if (this.#paused.has(pipelines.storedNameOf(name)) && state !== 'paused') pipelines.pause(name);
      if (!this.#paused.has(pipelines.storedNameOf(name)) && state === 'paused') pipelines.resume(name);
    }
  }

  /** Applies the data of the znode. */
  follow(data: Uint8Array | null, pipelines: PausablePipelines): void {
    if (this.#writes > 0) return;
    this.#paused = namesIn(data);
    this.apply(pipelines);
  }

  /** A pipeline was paused or resumed here. Resolves once the other processes will follow. */
  async change(pipeline: string, isPaused: boolean): Promise<void> {
    if (this.#paused.has(pipeline) === isPaused) return;
    this.#paused = changed(this.#paused, pipeline, isPaused);
    this.#writes += 1;
    try {
      await this.#write(pipeline, isPaused);
    } finally {
      this.#writes -= 1;
    }
  }

  async #write(pipeline: string, isPaused: boolean): Promise<void> {
    const client = this.#client();
    await contend(client, async () => {
      const { data, stat } = await persist(client, () => client.getData(PAUSED_PATH));
      const paused = JSON.stringify([...changed(namesIn(data), pipeline, isPaused)].sort());
      await persist(client, () => client.setData(PAUSED_PATH, paused, { version: stat.version }));
    });
  }
}

function changed(paused: ReadonlySet<string>, pipeline: string, isPaused: boolean): ReadonlySet<string> {
  return new Set(isPaused ? [...paused, pipeline] : [...paused].filter((name) => name !== pipeline));
}

/** Empty if the data are not a list. */
function namesIn(data: Uint8Array | null): ReadonlySet<string> {
  try {
    const names: unknown = JSON.parse(Buffer.from(data ?? []).toString('utf8'));
    return new Set(Array.isArray(names) ? names.map(String) : []);
  } catch {
    return new Set();
  }
}
