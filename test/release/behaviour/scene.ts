/**
 * What a program gets for one seed: a build's public entry points, dice, a trace, and a topology that it can restart.
 *
 * Both builds must get the same input. So only the program's moves throw the dice, whatever the build has answered. A handler finds its
 * `Fate` in its event.
 */

import { pathToFileURL } from 'node:url';
import type { CloudEvent } from 'threadkeeper/plugin';
import type { TestTopology, TestTopologyOptions, VirtualClock } from 'threadkeeper/testing';
import type { RunsHandle, WorkflowRun } from 'threadkeeper/workflow';
import { Prng } from '../../simulation/prng.ts';
import { entryFile } from '../../support/releases.ts';
import { unchecked } from '../../support/unchecked.ts';
import { errorOf, ownMessage, Trace } from './trace.ts';

export interface Build {
  readonly root: string;
  readonly main: typeof import('threadkeeper');
  readonly plugin: typeof import('threadkeeper/plugin');
  readonly testing: typeof import('threadkeeper/testing');
  readonly workflow: typeof import('threadkeeper/workflow');
}

export async function loadBuild(root: string): Promise<Build> {
  const load = (entry: string) => import(pathToFileURL(entryFile(root, entry)).href);
  const [main, plugin, testing, workflow] = await Promise.all(['.', './plugin', './testing', './workflow'].map(load));
  return { root, main, plugin, testing, workflow };
}

/** Jitter would depend on how many random numbers a build has used for other things. */
export const RETRY = { attempts: 3, delayMs: 310, jitter: 0 };
export const TIMEOUT_MS = 4700;

const FAILURES = ['error', 'error', 'string', 'refusal', 'later', 'unavailable', 'hang'] as const;

/** How the calls for one piece of work go. */
export interface Fate {
  readonly name: string;
  readonly takesMs: number;
  readonly failure: (typeof FAILURES)[number];
  readonly failingCalls: number;
}

export class Scene {
  readonly build: Build;
  readonly seed: number;
  readonly dice: Prng;
  readonly clock: VirtualClock;
  readonly trace = new Trace();
  readonly #calls = new Map<string, number>();
  #options: TestTopologyOptions;
  #topology: TestTopology | undefined;

  constructor(build: Build, seed: number) {
    this.build = build;
    this.seed = seed;
    this.dice = new Prng(seed);
    this.clock = new build.testing.VirtualClock();
    this.#options = { clock: this.clock, znodes: new build.testing.MapZnodes(), propagator: 'log', realWaitMs: 0 };
  }

  get topology(): TestTopology {
    if (this.#topology === undefined) throw new Error('the scene has not started');
    return this.#topology;
  }

  get time(): string {
    return `at ${this.clock.elapsedMs()}`;
  }

  /** Starts on the stored data, with the earlier options unless these replace them. Running calls are cut off, as in a crash. */
  async restart(options: TestTopologyOptions = {}): Promise<void> {
    await this.close();
    this.#options = { ...this.#options, ...options };
    this.#topology = await this.build.testing.testTopology(this.#options);
  }

  /** Notes the events of the declared topics, which the next topology does not list, and the dead letters as they are now. */
  async close(): Promise<void> {
    if (this.#topology === undefined) return;
    for (const topic of Object.keys(this.#options.topics ?? {})) {
      for (const { event } of this.#topology.events(topic))
        this.trace.note(`${event.partitionkey} in ${topic}`, 'emitted', event.type, event.data);
    }
    for (const { pipeline, topic, event, attempts, cause } of this.#topology.deadLetters()) {
      const { partitionkey, type } = unchecked<CloudEvent>(event);
      this.trace.note(String(partitionkey), 'dead letter', { pipeline, topic, type, attempts, cause: errorOf(cause) });
    }
    await this.#topology.close();
    this.#topology = undefined;
  }

  /** Makes one of the moves, each as often as its weight says. */
  async move(moves: readonly (readonly [weight: number, act: () => unknown])[]): Promise<void> {
    await this.dice.pick(moves.flatMap(([weight, act]) => Array.from({ length: weight }, () => act)))();
  }

  drawFate(name: string, dice = this.dice): Fate {
    return {
      name,
      takesMs: dice.pick([0, dice.between(1, 2500)]),
      failure: dice.pick(FAILURES),
      failingCalls: dice.pick([0, 0, 0, 0, 0, 1, 2, RETRY.attempts]),
    };
  }

  /** @returns how often it has been called with this name, from 1 */
  count(name: string): number {
    const count = (this.#calls.get(name) ?? 0) + 1;
    this.#calls.set(name, count);
    return count;
  }

  /** The body of a user's function. */
  async meet({ name, takesMs, failure, failingCalls }: Fate, signal: AbortSignal): Promise<void> {
    const fails = this.count(name) <= failingCalls;
    if (takesMs > 0) await this.clock.wait(takesMs, signal);
    if (!fails) return;
    if (failure === 'hang') return await this.clock.wait(2 * TIMEOUT_MS, signal);
    const { NonRetryableError, RetryLaterError, UnavailableError } = this.build.plugin;
    const message = ownMessage(name);
    throw {
      error: Object.assign(new TypeError(message), { code: 'E_OWN' }),
      string: message,
      refusal: new NonRetryableError(message),
      later: new RetryLaterError(message, 1730),
      unavailable: new UnavailableError(message),
    }[failure];
  }

  /** Notes what `get` says, and for an ended run what `result` says. */
  async readRun(runs: Pick<RunsHandle, 'get' | 'result'>, key: string): Promise<void> {
    const run = await runs.get(key);
    const hasChanged = this.trace.noteChange(key, 'get', run && viewOf(run));
    if (!hasChanged || run === undefined || !['done', 'failed', 'cancelled'].includes(String(run.phase))) return;
    await this.trace.noteOutcome(key, 'result', runs.result(key));
  }
}

/** A release may add members. */
function viewOf({ phase, status, result, error, shown }: WorkflowRun): unknown {
  return { phase, status, result, shown, error: errorOf(error) };
}
