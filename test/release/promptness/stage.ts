/** What a live program gets: a build, a topology on a simulated clock, and a list of when each of its results came. */

import type { CloudEvent } from 'threadkeeper/plugin';
import type { TestTopology, TestTopologyOptions, VirtualClock } from 'threadkeeper/testing';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { importEntry } from '../../support/releases.ts';
import type { Build } from '../behaviour/scene.ts';
import type { Arrival, Timeline } from './delays.ts';

/** Each reader of a program writes to the topic with this prefix and its name. */
const RESULTS = 'results-';
/** Not a divisor of a second, so that no event is on the edge of a window or comes with a tick. */
const BEAT_MS = 330;

export type LiveProgram = (stage: Stage) => Promise<void>;

export interface Setup {
  readonly pipelines?: readonly object[];
  readonly handlers?: TestTopologyOptions['handlers'];
  readonly topics?: TestTopologyOptions['topics'];
  readonly propagator?: TestTopologyOptions['propagator'];
}

export class Stage {
  readonly build: Build;
  readonly clock: VirtualClock;
  readonly #root: string;
  readonly #arrivals: Arrival[] = [];
  #options: TestTopologyOptions;
  #topology: TestTopology | undefined;
  /** A topology counts the times of its events from here. */
  #startedMs = 0;

  constructor(root: string, build: Build) {
    this.#root = root;
    this.build = build;
    // The product takes shortcuts on a test's clock. For example, it would not wait for a handler that waits for that clock.
    this.clock = Object.defineProperty(new build.testing.VirtualClock(), 'isVirtual', { value: false });
    this.#options = { clock: this.clock, znodes: new build.testing.MapZnodes(), propagator: 'log', realWaitMs: 0 };
  }

  get topology(): TestTopology {
    if (this.#topology === undefined) throw new Error('the stage has not started');
    return this.#topology;
  }

  get now(): string {
    return new Date(this.clock.now()).toISOString();
  }

  streams(): Promise<typeof import('threadkeeper/streams')> {
    return importEntry(this.#root, './streams');
  }

  /** Starts on the stored data. Without a setup, it takes the last one. */
  async start(setup: Setup = {}): Promise<void> {
    await this.#closeTopology();
    this.#options = { ...this.#options, ...setup };
    this.#startedMs = this.clock.elapsedMs();
    this.#topology = await this.build.testing.testTopology(this.#options);
  }

  /** Lets that much time pass, and calls `onBeat` about three times per second. */
  async live(seconds: number, onBeat: (beat: number) => unknown = () => {}): Promise<void> {
    for (let beat = 0; beat * BEAT_MS < 1000 * seconds; beat += 1) {
      await onBeat(beat);
      await this.topology.advance(BEAT_MS);
    }
  }

  /** @param result  names the same result on both builds */
  note(reader: string, result: unknown): void {
    this.#arrivals.push({ reader, result: String(result), atMs: this.clock.elapsedMs() });
  }

  async close(): Promise<Timeline> {
    const endMs = this.clock.elapsedMs();
    await this.#closeTopology();
    return { arrivals: this.#arrivals, endMs };
  }

  /** The next topology does not list the events of this one. */
  async #closeTopology(): Promise<void> {
    if (this.#topology === undefined) return;
    const topics = Object.keys(this.#options.topics ?? {}).filter((topic) => topic.startsWith(RESULTS));
    for (const topic of topics) {
      for (const { event, atMs } of this.#topology.events(topic))
        this.#arrivals.push({
          reader: topic.slice(RESULTS.length),
          result: nameOf(event),
          atMs: this.#startedMs + atMs,
        });
    }
    // A feeder's past events are late on purpose.
    const letter = this.#topology.deadLetters().find(({ setAside }) => setAside === undefined);
    if (letter !== undefined) throw new Error(`${letter.pipeline} has a dead letter: ${letter.cause.message}`);
    await this.#topology.close();
    this.#topology = undefined;
  }
}

/** The topic whose events count as this reader's results. Declare it in `topics`. */
export function resultsOf(reader: string): string {
  return RESULTS + reader;
}

/** A window goes by its start alone, because one that has waited may have counted more. */
function nameOf({ partitionkey = 'no key', data }: CloudEvent): string {
  return `${partitionkey} ${propertiesOf(data).start ?? JSON.stringify(data)}`;
}
