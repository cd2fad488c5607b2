/**
 * Plays a program, and notes what it has stored instead of what it has seen: the records of all topics, and the znodes.
 * Times are virtual and most ids are seeded, so they are compared too. A build that draws one more random number changes those ids.
 */

import type { StepContext } from 'threadkeeper/plugin';
import type { TestTopologyOptions } from 'threadkeeper/testing';
import { Scene } from './scene.ts';
import type { Trace } from './trace.ts';

const PARTITION_PATH = /^\/model\/topics\/([^/]+)\/(\d+)$/;
/** The ids that may differ. A release only reads them back. */
const GENERATED_IDS = [
  // The number in an event's generated id, and the digest of such an id. No release promises how a process counts its ids.
  /(?<="[0-9a-z]{6,12}-e)[0-9a-z]+(?=\\*")/g,
  /(?<=["/])([0-9a-f]{24}(?=\\*"|$)|[0-9a-f]{8}(?=-\d+\\"))/g,
  // A workflow's token, which is random in spite of the seed.
  /(?<=\\")[0-9a-f]{12}[0-9a-z]{1,3}(?=\\")/g,
  // The separator in the id of a load, which says whether that load leaves a note for jobs. Its process and number are compared.
  /(?<=\\"load\\":\\"\w+)\/n?/g,
  // The id of a state topic's record. It counts the records of all keys, whose order no release promises.
  /(?<=^\{"specversion":"1.0","id":")[\w-]+(?=".*"type":"threadkeeper\.(key|note)")/,
];

/** The release lacks this attribute, and its traces cannot say which events have it. */
const FILLED_TIME = /,\\*"filledtime\\*":\\*"[^"]*"/g;

function withoutIds(text: string): string {
  return GENERATED_IDS.reduce((rest, id) => rest.replace(id, 'ID'), text);
}

export function storedBy(play: (scene: Scene) => Promise<void>): (scene: Scene) => Promise<void> {
  return async (outer) => {
    const scene = new StoringScene(outer);
    const { stackTraceLimit } = Error;
    // A stored stack would have the paths and lines of its build.
    Error.stackTraceLimit = 0;
    await play(scene);
    await scene.close();
    Error.stackTraceLimit = stackTraceLimit;
  };
}

class StoringScene extends Scene {
  readonly #stored: Trace;
  /** By a partition's path, the first offset that is not noted yet. */
  readonly #offsets = new Map<string, number>();
  #eventLog: StepContext['eventLog'];

  constructor({ build, seed, trace }: Scene) {
    super(build, seed);
    this.#stored = trace;
  }

  /** Adds a generator, because only a plugin can read the runtime's own topics. */
  override restart(options: TestTopologyOptions = {}): Promise<void> {
    const use = this.build.plugin.defineGenerator({
      name: 'reader',
      generate: (_, { eventLog }) => {
        this.#eventLog = eventLog;
        return (async function* () {})();
      },
    });
    return super.restart({ ...options, pipelines: [{ name: 'reader', topic: 'reader', generator: { use } }] });
  }

  override async close(): Promise<void> {
    const eventLog = this.#eventLog;
    this.#eventLog = undefined;
    if (eventLog !== undefined) for (const path of this.topology.znodes.paths) await this.#notePath(path, eventLog);
    await super.close();
  }

  async #notePath(path: string, eventLog: NonNullable<StepContext['eventLog']>): Promise<void> {
    const text = this.topology.znodes.text(path) ?? '';
    if (!path.startsWith('/model/')) this.#note(path, text);
    const [, topic, partition] = PARTITION_PATH.exec(path) ?? [];
    if (topic === undefined) return;
    const reader = await eventLog.reader(topic);
    // The partition's znode has its high watermark.
    for (let offset = this.#offsets.get(path) ?? 0; offset < Number(text);) {
      const { events, next } = await reader.read(Number(partition), offset, 1 << 20);
      for (const { event } of events) this.#note(`${topic} ${event.partitionkey}`, JSON.stringify(event));
      offset = next;
    }
    this.#offsets.set(path, Number(text));
  }

  #note(subject: string, text: string): void {
    this.#stored.note(withoutIds(subject), withoutIds(text.replace(FILLED_TIME, '')));
  }
}
