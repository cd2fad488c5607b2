/**
 * A pipeline `p` on topic `in`, on a virtual clock, with all that a program can do to it: pause, redrive, reload, stop. Its process can
 * end at any moment.
 */

import type { CloudEvent, EventInit } from '../../core/events/envelope/envelope.ts';
import { defineHandler } from '../../core/hooks/define.ts';
import type { Clock, Propagator, Subscription, TaskHandler } from '../../core/hooks/steps.ts';
import { loadConfig } from '../../runtime/app/config/load.ts';
import type { PipelineStatus } from '../../runtime/pipelines/base/pipeline-status.ts';
import type { RestoredBackup } from '../../runtime/pipelines/event-path/crashes/backup-wait.ts';
import { type Pipelines, startPipelines } from '../../runtime/pipelines/pipelines.ts';
import type { EagerSeams } from '../../runtime/pipelines/tasks/eager-starts.ts';
import { MapZnodes } from '../../runtime/testing/map-znodes.ts';
import { MemoryEventLog } from '../../runtime/testing/memory-event-log.ts';
import { ModelSubscription } from '../../runtime/testing/model-topic.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { VirtualClock } from '../../runtime/testing/virtual-clock.ts';
import { assert } from './suite.ts';

export interface PathOptions<State> {
  readonly handler: (clock: Clock) => TaskHandler<State>;
  readonly hasState?: boolean;
  /** Deliveries have `topicId` and `timeMs`, like those of a real log. A backlog stores only such ones in their short form. */
  readonly hasRecords?: boolean;
  /** What else the handler declares. */
  readonly declares?: {
    readonly tasks?: true;
    readonly failures?: true;
    readonly entries?: true;
    readonly labels?: true;
  };
  /** Settings of the handler, of the pipeline, of its topic, and at the top level. */
  readonly settings?: Readonly<Record<string, unknown>>;
  readonly pipeline?: Readonly<Record<string, unknown>>;
  readonly topic?: Readonly<Record<string, unknown>>;
  readonly config?: Readonly<Record<string, unknown>>;
  readonly restoredBackup?: RestoredBackup;
  /** May replace members of the pipeline's subscription. */
  readonly onSubscribed?: (subscription: Subscription) => void;
}

export class PathRig<State = unknown> {
  static readonly #open = new Set<{ close(): Promise<void> }>();
  readonly clock = new VirtualClock();
  readonly znodes = new MapZnodes();
  readonly lines: string[] = [];
  /** All that was ever published to `in`. */
  readonly published: CloudEvent[] = [];
  options: PathOptions<State>;
  /** From `die` until `restart`, nothing is committed. */
  isDead = false;
  #pipelines: Pipelines | null = null;
  #subscription: unknown = null;
  #lives = 0;
  /** By life. */
  readonly #plugins = new Map<number, unknown>();

  constructor(options: PathOptions<State>) {
    this.options = options;
    this.znodes.interfere(() => (this.isDead ? 'request lost' : 'none'));
    PathRig.#open.add(this);
  }

  static async start<State>(options: PathOptions<State>): Promise<PathRig<State>> {
    const rig = new PathRig(options);
    await rig.restart();
    return rig;
  }

  static async closeAll(): Promise<void> {
    for (const rig of PathRig.#open) await rig.close();
    PathRig.#open.clear();
  }

  get pipelines(): Pipelines {
    assert.ok(this.#pipelines);
    return this.#pipelines;
  }

  get status(): PipelineStatus {
    const [status] = this.pipelines.status().pipelines;
    assert.ok(status);
    return status;
  }

  /** Events `id:key`. */
  async publish(events: readonly string[], attributes: Partial<EventInit> = {}): Promise<void> {
    const all = events.map((text) => text.split(':'));
    await this.pipelines.publish(
      'in',
      all.map(([id = '', partitionkey = id]) => ({ type: 'job', id, partitionkey, ...attributes })),
    );
    await this.clock.advance(0);
  }

  /** For a handler: the process ends now, and the call never returns. */
  die(): Promise<never> {
    this.isDead = true;
    return new Promise(() => {});
  }

  /** Ends the process as `kill -9` does, lets the time pass, and starts another. */
  async restart(downMs = 0): Promise<void> {
    const { clock, znodes } = this;
    await this.close();
    await clock.advance(downMs);
    this.isDead = false;
    this.#lives += 1;
    const log = { info: () => {}, warn: (text: string) => void this.lines.push(text) };
    const eventLog = new MemoryEventLog(znodes, clock, log);
    const seams: EagerSeams = {
      clock,
      random: seededChance(this.#lives),
      log,
      startTimer: (ms, ring) => clock.startTimer(ms, ring),
      holdsCommits: true,
    };
    this.#pipelines = await startPipelines({
      ...(await this.#config()),
      znodes,
      eventLog: { reader: (name) => eventLog.reader(name), topic: (...asked) => this.#watch(eventLog.topic(...asked)) },
      localTopics: eventLog.localTopics(),
      seams,
      restoredBackup: this.options.restoredBackup,
      onPublished: (topic, events) => void (topic === 'in' && this.published.push(...events)),
    });
    await clock.advance(0);
  }

  /** Restarts the process, as a service manager does, until it survives for so long. @returns how often it has ended, at most 50 */
  async restartUntilAlive(forMs = 5000): Promise<number> {
    for (let ends = 0; ; ends += 1) {
      if (!this.isDead) await this.clock.advance(forMs, () => this.isDead);
      if (!this.isDead || ends === 50) return ends;
      await this.restart(10);
    }
  }

  /** The group gives the pipeline its partitions again, as after a rebalance. */
  async reassign(): Promise<void> {
    assert.ok(this.#subscription instanceof ModelSubscription);
    this.#subscription.redeliver();
    await this.clock.advance(0);
  }

  /** Lets time pass until the work is over. */
  async during<Result>(work: Promise<Result>, needsTime = (): boolean => true): Promise<Result> {
    let isOver = false;
    void Promise.allSettled([work]).then(() => (isOver = true));
    while (!isOver) await this.clock.advance(needsTime() ? 10 : 0, () => isOver);
    await this.clock.advance(0);
    return await work;
  }

  /** Replaces the handler with a new one from `options`. Loading it takes real time, so the clock moves only for running calls. */
  async reload(): Promise<void> {
    this.#lives += 1;
    await this.during(this.pipelines.reload({ wanted: (await this.#config()).config }), () => this.status.running > 0);
  }

  /** Reloads with other settings, and the same handler. */
  async change(settings: PathOptions<State>['settings']): Promise<void> {
    this.options = { ...this.options, settings: { ...this.options.settings, ...settings } };
    await this.during(this.pipelines.reload({ wanted: (await this.#config()).config }), () => false);
  }

  async close(): Promise<void> {
    await this.#pipelines?.close();
    this.#pipelines = null;
  }

  /** Remembers the pipeline's subscription. */
  async #watch(opening: Promise<Propagator>): Promise<Propagator> {
    const topic = await opening;
    const subscribe = topic.subscribe.bind(topic);
    topic.subscribe = (group, from) => {
      const subscription = subscribe(group, from);
      if (group === 'p') this.#subscription = subscription;
      if (group === 'p') this.options.onSubscribed?.(subscription);
      if (this.options.hasRecords) addRecordFields(subscription);
      return subscription;
    };
    return topic;
  }

  async #config() {
    const { handler, hasState = false, declares, settings, pipeline, topic, config } = this.options;
    const use =
      this.#plugins.get(this.#lives) ??
      defineHandler<undefined, State>({
        name: `rig-${this.#lives}`,
        ...(hasState && { state: true }),
        ...declares,
        create: (_, { clock }) => handler(clock),
      });
    this.#plugins.set(this.#lives, use);
    const retry = { attempts: 3, delayMs: 100, jitter: 0 };
    const inline = {
      // Tests also run handlers with state on topics in memory.
      strict: false,
      propagator: 'log',
      topics: { in: { ...topic } },
      pipelines: [{ name: 'p', topic: 'in', handler: { use, retry, ...settings }, ...pipeline }],
      ...config,
    };
    const { config: loaded, directory } = await loadConfig({ inline, env: {}, cwd: process.cwd() });
    return { config: loaded, directory };
  }
}

function addRecordFields(subscription: Subscription): void {
  const pull = subscription.pull.bind(subscription);
  subscription.pull = async (max) =>
    (await pull(max))?.map((one) => ({ ...one, topicId: 'rig', timeMs: Date.parse(one.event.time ?? '') })) ?? null;
}
