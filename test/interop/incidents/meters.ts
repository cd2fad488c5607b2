/** An app that counts the readings of sensors in windows, four times: by rc file and by definition, each on `log` and on `kafka`. */

import type { EventInit } from '../../../core/events/envelope/envelope.ts';
import { libraryOf } from '../../world/contracts.ts';
import type { Thread } from '../../world/machine/contracts.ts';
import type { Code, Stage } from './stage.ts';

export type Streams = typeof import('../../../plugins/streams/index.ts');

export const WINDOW_MS = 10_000;
/** On the simulated network. */
const BROKER_PORT = 9092;

type Place = 'log' | 'kafka' | 'memory';
type Input = 'north' | 'south';

export interface Reading {
  readonly input: Input;
  readonly key: string;
  readonly timeMs: number;
}

/** What an engineer can change, and deploy. */
export interface Settings {
  /** The names of the pipelines and topics have the first propagator of each pair. */
  places: readonly (readonly [named: Place, used: Place])[];
  /** Which forms or pipelines merge both inputs. The others read only `north`. */
  merging: readonly ('rc' | 'defined' | `defined-${Place}`)[];
  time: { outOfOrderMs: number; aheadMs: number };
  retentionMs: number | null;
}

interface Pipeline {
  readonly name: string;
  readonly form: 'rc' | 'defined';
  readonly used: Place;
  readonly inputs: readonly Input[];
  readonly topics: readonly string[];
}

export function startBroker({ operator }: Stage): unknown {
  const ensemble = {
    inMemory: true,
    replicas: 1,
    clientPort: null,
    kafkaPort: BROKER_PORT,
    kafkaInitialRebalanceDelayMs: 0,
  };
  return libraryOf(operator).threadkeeper.start({ config: { ensemble }, log() {} });
}

export function propagatorOf(use: Place, retentionMs: number | null = null): object {
  if (use === 'memory') return { use };
  if (use === 'log') return { use, options: { retentionMs, segmentMs: WINDOW_MS } };
  const settings = { 'retention.ms': String(retentionMs ?? -1), 'segment.ms': String(WINDOW_MS) };
  return { use, options: { brokers: `127.0.0.1:${BROKER_PORT}`, partitions: 1, ...(retentionMs && { settings }) } };
}

export class Meters {
  readonly settings: Settings;
  readonly readings: Reading[] = [];
  /** The last count of each pipeline, key and window. */
  readonly results = new Map<string, number>();

  constructor(settings: Partial<Settings>) {
    const places = [
      ['log', 'log'],
      ['kafka', 'kafka'],
    ] as const;
    this.settings = {
      places,
      merging: [],
      time: { outOfOrderMs: 0, aheadMs: 3_600_000 },
      retentionMs: null,
      ...settings,
    };
  }

  get #pipelines(): readonly Pipeline[] {
    const { places, merging } = this.settings;
    return places.flatMap(([place, used]) =>
      (['rc', 'defined'] as const).map((form) => {
        const merges = merging.some((one) => one === form || one === `${form}-${place}`);
        const inputs = merges ? (['north', 'south'] as const) : (['north'] as const);
        return { name: `${form}-${place}`, form, used, inputs, topics: inputs.map((input) => `${place}-${input}`) };
      }),
    );
  }

  get names(): readonly string[] {
    return this.#pipelines.map(({ name }) => name);
  }

  readonly code: Code = {
    setUp: startBroker,
    pipelines: () => [...this.#pipelines.flatMap((one) => this.#entriesOf(one)), this.#collector()],
    streams: (_, thread) => ({ definitions: this.#definitions(thread), topics: this.#topics() }),
  };

  #entriesOf({ name, form, used, topics }: Pipeline): readonly object[] {
    const propagator = topics.length > 1 && { propagator: propagatorOf(used) };
    if (form === 'defined') return propagator ? [{ name, ...propagator }] : [];
    const options = { tumbling: { sizeMs: WINDOW_MS }, type: name, ...this.settings.time };
    const counting = { name, operators: [{ use: 'window', options }], to: 'totals' };
    if (!propagator) return [{ ...counting, topic: topics[0] }];
    const generator = { use: 'merge', options: { inputs: topics.map((topic) => ({ topic })) } };
    return [{ ...counting, ...propagator, topic: `${name}-all`, generator }];
  }

  #collector(): object {
    const use = ({ type, data }: { type: string; data: { key: string; start: string; count: number } }): void =>
      void this.results.set(`${type} ${data.key} ${data.start}`, data.count);
    return { name: 'totals', topic: 'totals', handler: { use } };
  }

  #definitions(thread: Thread) {
    const { definePipeline } = thread.load<Streams>('plugins/streams/index.js');
    const defined = this.#pipelines.filter(({ form }) => form === 'defined');
    return defined.map(({ name, topics }) =>
      definePipeline(name, (from) => {
        return topics
          .map((topic) => from(topic, this.settings.time))
          .reduce((all, one) => all.merge(one))
          .window({ tumbling: { sizeMs: WINDOW_MS } })
          .aggregate({ count: { by: 'count' } })
          .to('totals', { type: name });
      }),
    );
  }

  #topics(): object {
    const { places, retentionMs } = this.settings;
    const entries = places.flatMap(([place, used]) =>
      ['north', 'south'].map((input) => [`${place}-${input}`, { propagator: propagatorOf(used, retentionMs) }]),
    );
    return Object.fromEntries(entries);
  }

  async send(stage: Stage, readings: readonly Reading[]): Promise<void> {
    this.readings.push(...readings);
    await this.sendAgain(stage, readings);
  }

  async sendAgain({ web }: Stage, readings: readonly Reading[] = this.readings): Promise<void> {
    for (const [place] of this.settings.places)
      for (const input of ['north', 'south']) {
        const events = readings.filter((one) => one.input === input).map(eventOf);
        if (events.length > 0) await web.app.publish(`${place}-${input}`, events);
      }
  }

  forgetResultsOf(pipeline: string): void {
    for (const window of this.results.keys()) if (window.startsWith(`${pipeline} `)) this.results.delete(window);
  }

  /** What `results` should have, computed without Threadkeeper. */
  expected(counts: (reading: Reading) => boolean): ReadonlyMap<string, number> {
    const totals = new Map<string, number>();
    for (const { name, inputs } of this.#pipelines)
      for (const { key, timeMs } of this.readings.filter((one) => inputs.includes(one.input) && counts(one))) {
        const window = `${name} ${key} ${new Date(timeMs - (timeMs % WINDOW_MS)).toISOString()}`;
        totals.set(window, (totals.get(window) ?? 0) + 1);
      }
    return totals;
  }
}

function eventOf({ key, timeMs }: Reading): EventInit {
  return { type: 'reading', partitionkey: key, time: new Date(timeMs).toISOString(), data: {} };
}
