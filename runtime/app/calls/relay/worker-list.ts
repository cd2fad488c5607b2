/** Finds the processes that run a pipeline. It reads the ensemble only on demand, and callers share a read. */

import { setTimeout as pause } from 'node:timers/promises';
import { type CatalogEntry, hasName } from '../../../../core/events/plan/catalog.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { hasEnded, type ProcessFacts } from '../../services/health/process-facts.ts';

/** How long a list is used again, and the shortest time between two reads. */
const AGE_MS = { max: 5000, min: 100 };

interface Listed {
  /** Without this process. */
  readonly processes: readonly ProcessFacts[];
  readonly entries: readonly CatalogEntry[];
}

export interface Worker {
  readonly process: ProcessFacts;
  /** Its name for the pipeline, which differs while a deploy renames that. */
  readonly pipeline: string;
}

export interface Pool {
  readonly workers: readonly Worker[];
  /** Whether the app has the pipeline on Kafka, even if no process runs it now. */
  readonly isInCatalog: boolean;
}

export class WorkerList {
  readonly #read: () => Promise<Listed>;
  readonly #reads = new SerialQueue();
  /** A read that has not begun. */
  #next: Promise<Listed> | null = null;
  #last: { readonly listed: Listed; readonly atMs: number } | null = null;

  constructor(read: () => Promise<Listed>) {
    this.#read = read;
  }

  /** @param age  `current` reflects all that happened before the call */
  async poolOf(pipeline: string, age: 'recent' | 'current'): Promise<Pool> {
    const { processes, entries } = await this.#listed(age);
    const entry = entries.find((one) => hasName(one, pipeline));
    const isWanted = (name: string): boolean => name === pipeline || (entry !== undefined && hasName(entry, name));
    const workers = processes.flatMap((process) => {
      const name = process.pipelines?.find(isWanted);
      return name === undefined ? [] : { process, pipeline: name };
    });
    return { workers, isInCatalog: entry?.place?.propagator === 'kafka' };
  }

  /** Those that a process runs, or that have their place on Kafka. Each has one name, also while a deploy renames it. */
  async pipelines(): Promise<readonly string[]> {
    const { processes, entries } = await this.#listed('current');
    const running = processes.flatMap(({ pipelines = [] }) => pipelines);
    const named = running.map((name) => entries.find((entry) => hasName(entry, name))?.name ?? name);
    return [
      ...new Set([...named, ...entries.flatMap(({ name, place }) => (place?.propagator === 'kafka' ? name : []))]),
    ];
  }

  /** A few processes that together run all the wanted pipelines. */
  async covering(isWanted: (pipeline: string) => boolean): Promise<readonly ProcessFacts[]> {
    const covered = new Set<string>();
    const chosen: ProcessFacts[] = [];
    for (const process of (await this.#listed('current')).processes) {
      const added = (process.pipelines ?? []).filter((name) => isWanted(name) && !covered.has(name));
      if (added.length === 0) continue;
      chosen.push(process);
      for (const name of added) covered.add(name);
    }
    return chosen;
  }

  async #listed(age: 'recent' | 'current'): Promise<Listed> {
    if (age === 'recent' && this.#last !== null && this.#ageMs < AGE_MS.max) return this.#last.listed;
    this.#next ??= this.#reads.run(() => this.#renew());
    return await this.#next;
  }

  async #renew(): Promise<Listed> {
    const earlyMs = AGE_MS.min - this.#ageMs;
    if (earlyMs > 0) await pause(earlyMs);
    this.#next = null;
    const { processes, entries } = await this.#read();
    // The oldest comes first, because a new process may still be loading its keys.
    const alive = processes.filter((one) => !hasEnded(one)).sort((a, b) => a.startedAt.localeCompare(b.startedAt));
    this.#last = { listed: { processes: alive, entries }, atMs: monotonicMs() };
    return this.#last.listed;
  }

  get #ageMs(): number {
    return monotonicMs() - (this.#last?.atMs ?? -Infinity);
  }
}
