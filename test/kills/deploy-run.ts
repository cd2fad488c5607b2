/**
 * A rolling deploy of three processes onto empty disks, behind a history of ended jobs. Long jobs run all the time, and a short one starts
 * four times per second. A job may begin again only after its own process has stopped (E356, E357).
 */

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { RunCounts } from '../../plugins/workflow/index.ts';
import type { PipelineStatus } from '../../runtime/pipelines/base/pipeline-status.ts';
import { eventually } from '../support/eventually.ts';
import type { Work } from './deploy-app.ts';
import { type FleetOptions, type FleetProcess, GrowingFleet } from './growing-fleet.ts';

const PROCESSES = 3;
const PARTITIONS = 6;
const HISTORY_BATCH = 1000;
const SHORT_EVERY_MS = 250;
/** How many long jobs run at any time. */
const LONG_JOBS = 24;
const PATIENCE = { withinMs: 600_000, everyMs: 250 };

const range = (length: number, name: (at: number) => string): string[] => Array.from({ length }, (_, at) => name(at));

interface DeployOptions extends Pick<FleetOptions, 'servers'> {
  readonly endedJobs: number;
  readonly longMs: number;
  readonly onProgress?: (text: string) => void;
}

/** @returns what went wrong */
export function deployRun(options: DeployOptions): Promise<readonly string[]> {
  const handler = { concurrency: 200, timeoutMs: 10 * options.longMs, stopTimeoutMs: Math.floor(options.longMs / 6) };
  return GrowingFleet.use({ ...options, app: 'deploy', partitions: PARTITIONS, handler }, async (fleet) => {
    const faults = await new DeployRun(fleet, options).play().catch((error: unknown) => [String(error)]);
    const logs = fleet.all.map(({ output, endedBy }, at) => `process ${at} (${endedBy}):\n${output.slice(-2500)}`);
    return faults.length === 0 ? [] : [...faults.slice(0, 20), ...logs];
  });
}

class DeployRun {
  readonly #fleet: GrowingFleet;
  readonly #options: DeployOptions;
  /** In wall time: when each job was started, and when each process got its SIGTERM. */
  readonly #sentMs = new Map<string, number>();
  readonly #stoppedMs = new Map<FleetProcess, number>();
  /** The processor time of a start without a history. */
  #startCpuMs = 0;
  #isDeploying = true;
  #sending: Promise<unknown> = Promise.resolve();

  constructor(fleet: GrowingFleet, options: DeployOptions) {
    this.#fleet = fleet;
    this.#options = options;
  }

  async play(): Promise<readonly string[]> {
    const { endedJobs, longMs, onProgress } = this.#options;
    await Promise.all(Array.from({ length: PROCESSES }, () => this.#fleet.add()));
    await this.#untilShared();
    const startCpuMs = await this.#cpuMs();
    this.#startCpuMs = startCpuMs / PROCESSES;
    await this.#writeHistory();
    const cpuMs = ((await this.#cpuMs()) - startCpuMs) / endedJobs;
    onProgress?.(
      `${endedJobs} jobs have ended, each for ${cpuMs.toFixed(2)} ms of processor time in all processes together`,
    );
    await this.#add('long', { waitsMs: longMs }, LONG_JOBS);
    await Promise.all([this.#keepAdding(), this.#deploy().finally(() => (this.#isDeploying = false))]);
    await this.#untilDone(endedJobs + this.#sentMs.size);
    return this.#faults();
  }

  async #writeHistory(): Promise<void> {
    const { endedJobs } = this.#options;
    for (let at = 0; at < endedJobs; at += HISTORY_BATCH) {
      const keys = range(Math.min(HISTORY_BATCH, endedJobs - at), (n) => `old/${at + n}`);
      await this.#fleet.oldest.call('add', keys, {});
    }
    await this.#untilDone(endedJobs);
  }

  async #deploy(): Promise<void> {
    for (const old of this.#fleet.running) {
      const beganMs = performance.now();
      await this.#reportLoad(await this.#fleet.add(), performance.now() - beganMs);
      await this.#untilShared();
      // The outcome of a call to a process that stops would be unknown.
      for (let sending: unknown; sending !== this.#sending; await sending) sending = this.#sending;
      this.#stoppedMs.set(old, Date.now());
      await old.end('SIGTERM');
      this.#options.onProgress?.(
        `an old process has stopped, with ${Math.round(bytesIn(old.directory) / 2 ** 20)} MiB on its disk`,
      );
    }
    await this.#untilShared();
  }

  async #cpuMs(): Promise<number> {
    const all = await Promise.all(this.#fleet.running.map((one) => one.call<number>('cpuMs')));
    return all.reduce((sum, ms) => sum + ms);
  }

  async #reportLoad(added: FleetProcess, tookMs: number): Promise<void> {
    const { endedJobs, onProgress } = this.#options;
    const cpuMs = ((await added.call<number>('cpuMs')) - this.#startCpuMs) / endedJobs;
    onProgress?.(
      `a new process is ready after ${Math.round(tookMs)} ms, and has read each job in ${cpuMs.toFixed(2)} ms of processor time`,
    );
  }

  async #keepAdding(): Promise<void> {
    const { longMs } = this.#options;
    for (let longAtMs = 0; this.#isDeploying; await pause(SHORT_EVERY_MS)) {
      await this.#add('short', {}, 1);
      if (performance.now() < longAtMs) continue;
      longAtMs = performance.now() + longMs / LONG_JOBS;
      await this.#add('long', { waitsMs: longMs }, 1);
    }
  }

  async #add(kind: 'short' | 'long', work: Work, count: number): Promise<void> {
    const keys = range(count, (n) => `${kind}/${this.#sentMs.size + n}`);
    for (const key of keys) this.#sentMs.set(key, Date.now());
    this.#sending = this.#fleet.oldest.call('add', keys, work);
    await this.#sending;
  }

  async #untilShared(): Promise<void> {
    const shareOf = async (one: FleetProcess) => (await one.call<PipelineStatus>('statusOf', 'work')).partitions?.own;
    await eventually(async () => {
      const shares = (await Promise.all(this.#fleet.running.map(shareOf))).map((share) => share ?? 0);
      return !shares.includes(0) && shares.reduce((sum, share) => sum + share) === PARTITIONS;
    }, PATIENCE);
  }

  async #untilDone(count: number): Promise<void> {
    await eventually(async () => (await this.#fleet.oldest.call<RunCounts>('counts')).done === count, PATIENCE);
  }

  #faults(): readonly string[] {
    const all = this.#fleet.all.flatMap((process) =>
      process.steps.map((line) => ({ process, key: line.split(' ')[0], atMs: Number(line.split(' ')[1]) })),
    );
    const faults: string[] = [];
    let [waitMs, repeats] = [0, 0];
    for (const [key, sentMs] of this.#sentMs) {
      const starts = all.filter((start) => start.key === key).sort((a, b) => a.atMs - b.atMs);
      if (key.startsWith('short/')) waitMs = Math.max(waitMs, (starts[0]?.atMs ?? Infinity) - sentMs);
      repeats += starts.length - 1;
      for (const [at, { process }] of starts.slice(0, -1).entries()) {
        if ((starts[at + 1]?.atMs ?? 0) < (this.#stoppedMs.get(process) ?? Infinity))
          faults.push(`${key} began again, although process ${this.#fleet.all.indexOf(process)} had not stopped`);
      }
    }
    this.#options.onProgress?.(
      `${this.#sentMs.size} jobs, ${repeats} repeated starts; the longest wait of a short job was ${waitMs} ms`,
    );
    return faults;
  }
}

function bytesIn(directory: string): number {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  return names.reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
}
