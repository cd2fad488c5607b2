/**
 * The backend that uses the stored topics. It serves a job or a workflow that the worker lacks, because a deploy has removed it or has
 * not brought it yet (E441). On Kafka, it also serves one whose workers don't respond.
 *
 * The caller sends the few settings that a read needs, and the process that it asks scans the topics with them.
 */

import { noRuns } from '../../core/events/entries/run-listing.ts';
import type { TopicRef } from '../../core/hooks/index.ts';
import type { ListOptions } from './arguments.ts';
import type { RunsBackend } from './backend.ts';
import { WEEK_MS } from './definition.ts';
import { propertiesOf } from './errors.ts';
import { cancelEventOf, isAwaited, type KeyAndRun, lacksWorker, type Queue, storedKey } from './queue.ts';
import { PHASES, type RunPhase, type WorkflowRun } from './run-state.ts';
import type { Selection } from './selected.ts';
import { type KeptEvent, keepEvent } from './start-data.ts';

const CANCELS_AT_ONCE = 1000;

export interface AbsentPage {
  readonly isPaused: boolean;
  readonly counts: Partial<Record<RunPhase, number>>;
  readonly runs: KeyAndRun[];
  readonly keys: string[];
  /** For a workflow's `check`. */
  readonly snapshots?: (readonly [key: string, snapshot: unknown])[];
  /** The `after` of the next page. Null for the last one. */
  readonly next: string | null;
}

/**
 * @param error  the live worker's refusal. A call throws it again if the stored topics cannot help
 * @param store  stores an event, whether or not its topic is open
 */
export function storedRuns(queue: Queue, error: unknown, store: RunsBackend['start']): RunsBackend {
  const stored = new StoredQueue(queue, error);
  const refuse = (): never => {
    throw error;
  };
  // These attributes ask the runtime to create the pipeline's topic.
  const awaited = { awaitedby: queue.pipeline, ...(queue.isJob && { awaitedkeepms: WEEK_MS }) };
  const start = (to: TopicRef, { again }: KeptEvent) => queue.runtime.publish(to, { ...again(), ...awaited });
  /** Unlike a start, an event may wait for a missing pipeline only if other work already does. */
  const send = async (to: TopicRef, event: KeptEvent) => ((await isAwaited(queue)) ? start(to, event) : refuse());
  return {
    start,
    send,
    get: async (key) => (await stored.peek(key, { type: 'run' })) as WorkflowRun | undefined,
    async result(key, { wanted, looks }) {
      // If no worker has the code, an open run may never end.
      if (!lacksWorker(error)) refuse();
      return { value: await looks.read(error, () => stored.peek(key, { type: 'result', wanted })), waitedMs: 0 };
    },
    list: (which) => stored.list(which),
    async counts(by) {
      const sum = noRuns();
      for await (const page of stored.pages('counts')) for (const one of PHASES) sum[one] += page.counts[one] ?? 0;
      const { suspended, ...counts } = sum;
      return { ...counts, ...(by === 'phase' && { suspended }) };
    },
    cancel: (key, conditions) => send(queue.topic, keepEvent(cancelEventOf(queue.pipeline, key, conditions))),
    awaitCancel: async () => lacksWorker(error) || refuse(),
    cancelAll: async (selection) => ({ count: await stored.cancelEach(selection, store) }),
    pause: () => stored.ask('pauseAbsent', { isPaused: true }),
    resume: () => stored.ask('pauseAbsent', { isPaused: false }),
    isPaused: async () => (await stored.page({ type: 'pause' })).isPaused,
    // Only a worker sees a run change, and only a worker can change one.
    get$: refuse,
    changes$: refuse,
    stream: refuse,
    streamResponse: refuse,
    retry: refuse,
    retryAll: refuse,
    command: refuse,
    remove: refuse,
    // Only a worker has the indexes.
    keys: refuse,
    countKeys: refuse,
    // A check has tried the stored topics itself, under each name of its pipeline.
    check: refuse,
  };
}

export class StoredQueue {
  readonly #queue: Queue;
  readonly #error: unknown;

  constructor(queue: Queue, error: unknown) {
    this.#queue = queue;
    this.#error = error;
  }

  /** What a worker would respond to a query about this key. */
  async peek(key: string, query: object): Promise<unknown> {
    const request = { ...this.#queue.settings, key: storedKey(key), query };
    const { value, isKnown } = propertiesOf(await this.ask('peekAbsentKey', request));
    if (!isKnown && !lacksWorker(this.#error)) throw this.#error;
    return value;
  }

  async *list(which: ListOptions): AsyncIterable<KeyAndRun> {
    for await (const { runs } of this.pages('list', { ...which, reverse: which.reverse || undefined })) yield* runs;
  }

  /** Stores a cancel for each selected key. @returns how many */
  async cancelEach({ prefix, filter }: Selection, store: RunsBackend['start']): Promise<number> {
    const { pipeline, topic } = this.#queue;
    const { status, phase, undo } = filter;
    // A run that was selected as waiting may begin in a worker that arrives meanwhile.
    const keepRunning = filter.keepRunning || (phase !== undefined && phase !== 'held');
    const cancel = (key: string) => store(topic, keepEvent(cancelEventOf(pipeline, key, { keepRunning, undo })));
    let count = 0;
    for await (const { keys } of this.pages('cancel', { prefix, status, phase, undo })) {
      count += keys.length;
      while (keys.length > 0) await Promise.all(keys.splice(0, CANCELS_AT_ONCE).map(cancel));
    }
    return count;
  }

  /** @param type  `cancel` asks for the keys on which a cancel would act */
  async *pages(type: 'counts' | 'list' | 'cancel' | 'snapshots', which?: object): AsyncIterable<AbsentPage> {
    let page: AbsentPage | undefined;
    do {
      page = await this.page({ ...which, type, ...(page && { after: page.next }) });
      yield page;
    } while (page.next !== null);
  }

  async page(query: object): Promise<AbsentPage> {
    return (await this.ask('peekAbsent', { ...this.#queue.settings, ...query })) as AbsentPage;
  }

  async ask(call: 'peekAbsent' | 'peekAbsentKey' | 'pauseAbsent', request: object): Promise<unknown> {
    const { runtime, pipeline, topic, settings } = this.#queue;
    const response = settings && (await runtime[call]({ pipeline, topic, ...request }));
    if (response === undefined || response === null) throw this.#error;
    return response;
  }
}
