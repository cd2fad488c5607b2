/**
 * Runs count their events while the topic grows from 1 to 4 to 12 partitions, through rolling deploys, kills and an erase. The seed chooses
 * the events, the steps' lengths, the order of the disturbances and their victims.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { Kafka, logLevel } from 'kafkajs';
import type { PipelineStatus } from '../../runtime/pipelines/base/pipeline-status.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { eventually } from '../support/eventually.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { type FleetOptions, GrowingFleet, tickOf } from './growing-fleet.ts';

const PATIENCE = { withinMs: 240_000, everyMs: 500 };
const STEP_MS_MAX = 3000;
/** The events of one disturbance are sent in so many batches, with this pause. */
const BATCHES = 20;
const BATCH_MS = 250;

const range = (length: number, name: (at: number) => string): string[] => Array.from({ length }, (_, at) => name(at));

export type Disturbance = 'grow' | 'deploy' | 'kill' | 'erase';

interface GrowingOptions extends Pick<FleetOptions, 'servers'> {
  readonly runs: number;
  readonly seed: number;
  /** They follow the first growth, in a seeded order. */
  readonly disturbances: readonly Disturbance[];
  readonly onProgress?: (text: string) => void;
}

/** @returns what went wrong */
export function growingRun(options: GrowingOptions): Promise<readonly string[]> {
  const handler = { concurrency: 500, stopTimeoutMs: 30_000 };
  return GrowingFleet.use({ ...options, partitions: 1, handler }, async (fleet) => {
    const faults = await new GrowingRun(fleet, options).play().catch((error: unknown) => [String(error)]);
    const logs = fleet.all.map(({ output, endedBy }, at) => `process ${at} (${endedBy}):\n${output.slice(-2500)}`);
    return faults.length === 0 ? [] : [...faults.slice(0, 20), ...logs];
  });
}

class GrowingRun {
  readonly #fleet: GrowingFleet;
  readonly #options: GrowingOptions;
  readonly #chance: () => number;
  /** By key: how many events it has got. */
  readonly #sent: Map<string, number>;
  #publishing: Promise<unknown> = Promise.resolve();
  #partitions = 1;

  constructor(fleet: GrowingFleet, options: GrowingOptions) {
    this.#fleet = fleet;
    this.#options = options;
    this.#chance = seededChance(options.seed);
    const erased = options.disturbances.includes('erase') ? range(40, (at) => `gone/${at}`) : [];
    this.#sent = new Map([...range(options.runs, (at) => `kept/${at}`), ...erased].map((key) => [key, 0]));
  }

  async play(): Promise<readonly string[]> {
    const [fleet, { runs, disturbances, onProgress }] = [this.#fleet, this.#options];
    const shuffled = disturbances.map((kind) => ({ kind, at: this.#chance() })).sort((a, b) => a.at - b.at);
    await Promise.all([fleet.add(), fleet.add(), fleet.add()]);
    await this.#send(0.7);
    const hint = 'events grow count --partitions';
    await eventually(() => fleet.all.filter(({ output }) => output.includes(hint)).length >= 2, PATIENCE);
    for (const kind of ['grow' as const, ...shuffled.map((one) => one.kind)]) {
      const [draw, before] = [this.#chance(), this.#repeated];
      if (kind === 'deploy') for (const _ of fleet.running) await this.#replaceOldest();
      else await Promise.all([this.#disturb(kind, draw), this.#send(0.3)]);
      await eventually(() => new Set(this.#keptSteps('all')).size >= this.#keptEvents, PATIENCE);
      // A kill's steps may still be starting again.
      if (kind === 'kill') await this.#untilIdle();
      else if (this.#repeated > before) return [`${kind} has repeated ${this.#repeated - before} steps`];
      onProgress?.(`${kind}: ${this.#partitions} partitions, ${this.#keptEvents} events`);
    }
    await this.#send(1, 'last');
    await eventually(async () => (await fleet.countDone('kept/')) === runs, PATIENCE);
    onProgress?.(
      `${runs} runs, ${this.#keptEvents} events, ${fleet.all.length} processes, ${this.#repeated} repeated steps`,
    );
    return await this.#faults();
  }

  /** The new process takes partitions while steps run, and the old one stops while steps run. */
  async #replaceOldest(): Promise<void> {
    const fleet = this.#fleet;
    await Promise.all([fleet.add(), this.#send(0.15)]);
    await Promise.all([fleet.oldest.end('SIGTERM'), this.#send(0.15)]);
  }

  async #disturb(kind: Exclude<Disturbance, 'deploy'>, draw: number): Promise<void> {
    const fleet = this.#fleet;
    const victim = fleet.running[Math.floor(draw * fleet.running.length)];
    if (kind === 'erase') for (const key of this.#sent.keys()) if (key.startsWith('gone/')) this.#sent.delete(key);
    await pause(1000 + draw * 1000);
    if (kind === 'grow') return await this.#grow();
    if (kind === 'erase') return await victim?.call('erase', { prefix: 'gone/' });
    // The outcome of a publish that is killed would be unknown.
    await this.#publishing;
    await victim?.end('SIGKILL');
    await fleet.add();
  }

  /** First with our command, and then as Kafka's tools do. */
  async #grow(): Promise<void> {
    const { brokers, oldest } = this.#fleet;
    this.#partitions = this.#partitions === 1 ? 4 : 12;
    if (this.#partitions === 4) {
      const grown = await runThreadkeeper(
        ['events', 'grow', 'count', '--partitions', '4', '--pid', String(oldest.pid)],
        { cwd: oldest.directory },
      );
      if (grown.exitCode !== 0) throw new Error(`events grow has failed: ${grown.stderr}`);
      return;
    }
    const admin = new Kafka({ brokers: [brokers], logLevel: logLevel.NOTHING }).admin();
    await admin.connect();
    await admin
      .createPartitions({ topicPartitions: [{ topic: 'count', count: 12 }], timeout: 60_000 })
      .finally(() => admin.disconnect());
  }

  /** Sends so many events for each key, on average. A key may get several, so that their order is tested. */
  async #send(share: number, which?: 'last'): Promise<void> {
    const keys = [...this.#sent.keys()];
    const isLast = which === 'last';
    const chosen = isLast
      ? keys
      : range(Math.ceil(share * keys.length), () => keys[Math.floor(this.#chance() * keys.length)] ?? '');
    const ticks = chosen.map((key) => {
      const number = this.#sent.get(key) ?? 0;
      this.#sent.set(key, number + 1);
      return tickOf(key, { number, isLast, stepMs: isLast ? 0 : Math.floor(this.#chance() * STEP_MS_MAX) });
    });
    while (ticks.length > 0) {
      this.#publishing = this.#fleet.oldest.call(
        'publish',
        'count',
        ticks.splice(0, Math.ceil(chosen.length / BATCHES)),
      );
      await this.#publishing;
      if (!isLast) await pause(BATCH_MS);
    }
  }

  async #untilIdle(): Promise<void> {
    await eventually(async () => {
      const { work } = await this.#fleet.oldest.call<PipelineStatus>('statusOf', 'count');
      return work?.waiting === 0 && work.running === 0;
    }, PATIENCE);
  }

  get #repeated(): number {
    const steps = this.#keptSteps('all');
    return steps.length - new Set(steps).size;
  }

  get #keptEvents(): number {
    return [...this.#sent].reduce((sum, [key, count]) => sum + (key.startsWith('kept/') ? count : 0), 0);
  }

  #keptSteps(where: 'all' | 'not killed'): readonly string[] {
    const processes = this.#fleet.all.filter(({ endedBy }) => where === 'all' || endedBy !== 'SIGKILL');
    return processes.flatMap(({ steps }) => steps).filter((step) => step.startsWith('kept/'));
  }

  async #faults(): Promise<readonly string[]> {
    const faults: string[] = [];
    for (const one of this.#fleet.running) {
      const states = await one.call<{ key: string; state?: { result?: unknown } }[]>('states');
      if (states.length !== this.#sent.size) faults.push(`a process has ${states.length} of ${this.#sent.size} runs`);
      if (one.steps.length === 0) faults.push('a process has got no work');
      for (const { key, state } of states) {
        const expected = range(this.#sent.get(key) ?? 0, String).join();
        if (String(state?.result) !== expected)
          faults.push(`${key} got the events ${expected}: ${JSON.stringify(state)}`);
      }
    }
    const twice = this.#keptSteps('not killed')
      .toSorted()
      .filter((step, at, all) => step === all[at - 1]);
    return [...faults, ...twice.map((step) => `step ${step} has started again without a kill`)];
  }
}
