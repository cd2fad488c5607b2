/**
 * The calling side of requests between keys: addresses a result's requests, and ends each with its stored reply or its timeout (E200).
 *
 * A request that waits is only a record. It looks for its reply when either of them is committed, and after every load.
 */

import type { EmittedEvent } from '../../../../core/events/contracts.ts';
import type { StateView } from '../../../../core/events/entries/state-view.ts';
import { RefusedError } from '../../../../core/events/results/failure.ts';
import { asRequest } from '../../../../core/events/results/reply.ts';
import type { StoreRecord } from '../../../../core/events/state/record-format.ts';
import { FORGOTTEN_PATH, forgottenIn, isForgotten } from '../../../../core/events/task-requests/forgotten.ts';
import {
  afterReply,
  afterTimeout,
  requestFailure,
  taskReplyId,
} from '../../../../core/events/task-requests/task-reply.ts';
import {
  endText,
  isTaskNote,
  type StoredTask,
  type TaskChange,
  taskIn,
} from '../../../../core/events/tasks/task-record.ts';
import { replyTopicOf } from '../../../../core/events/topics/names.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { raceAbort, timerOf, within } from '../../../kit/race-abort.ts';
import type { SinkContext } from '../../base/handler/sink-context.ts';
import { HandlerWatches } from '../../base/handler/watches.ts';
import type { Topics } from '../../base/topics/topics.ts';
import type { Commit } from '../../event-path/commit/commit.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { taskCountsOf } from '../task-status.ts';
import type { Tasks } from '../tasks.ts';
import { HeldRequests } from './held-requests.ts';
import { LostRequests } from './lost-requests.ts';
import { OldRequests } from './old-requests.ts';
import type { ReadablePeer, RequestPeers } from './request-peers.ts';
import type { StoredReplies } from './stored-replies.ts';

/** Beyond so many, replies wait for a sweep. */
const LOOKS_MAX = 10_000;
/** How long a timeout waits for a store that may have the reply. */
const LOAD_WAIT_MS = 30_000;

interface TaskRequestsOptions extends SinkContext {
  readonly intake: Pick<Intake, 'store' | 'pipeline' | 'partitionOf'>;
  readonly tasks: Pick<Tasks, 'attempts' | 'outcomes' | 'mayEnd' | 'overdueRequests' | 'records'>;
  readonly view: StateView | undefined;
  readonly replies: StoredReplies;
  readonly peers: RequestPeers;
  readonly topics: Topics;
  readonly isPaused: () => boolean;
}

export class TaskRequests {
  readonly #options: TaskRequestsOptions;
  /** By task id: what follows if no reply is found. */
  readonly #looks = new Map<string, 'wait' | 'timeout'>();
  #onLooked: (() => void)[] = [];
  #isCatchingUp = false;
  #watches: HandlerWatches | null = null;
  #old: OldRequests | undefined;
  readonly #lost: LostRequests;
  #held: HeldRequests | undefined;

  constructor(options: TaskRequestsOptions) {
    this.#options = options;
    this.#lost = new LostRequests(options);
    const stop = options.intake.store.listen({ onRecord: (record) => this.#onRecord(record) });
    const close = (): void => {
      stop();
      this.#watches?.close();
    };
    options.signal.addEventListener('abort', close, { once: true });
  }

  /** Why requests may never get their replies, or null. */
  get problem(): string | null {
    const missing = this.#awaited.find((name) => this.#repliersNamed(name).length === 0);
    if (missing === undefined) return this.#mirrorProblem ?? this.#old?.problem ?? null;
    return `requests wait for the removed pipeline ${missing}: add it again, or run "threadkeeper events forget"`;
  }

  /** A pipeline that runs here reports the problems of its own store. */
  get #mirrorProblem(): string | null {
    for (const { intake } of this.#mirrored) {
      const { problem, loading } = intake.store.mirror;
      if (problem !== null) return `the replies of pipeline ${intake.pipeline} cannot be read: ${problem}`;
      if (loading !== null) return `the replies of pipeline ${intake.pipeline} are being loaded`;
    }
    return null;
  }

  /** The awaited pipelines that other pools run. */
  get #mirrored(): readonly ReadablePeer[] {
    return this.#awaited.flatMap((name) => this.#options.peers.otherPools?.repliersOf(name) ?? []);
  }

  /** Only the main thread knows which pipeline replies. Idempotent. @throws RefusedError that names the task */
  address({ result }: Commit): void {
    if (!result.tasks?.some(({ task }) => task?.unsent ?? task?.request)) return;
    const events = [...(result.events ?? [])];
    const tasks = result.tasks.map((change) => {
      try {
        return change.imported === undefined ? this.#send(change, events) : this.#import(change);
      } catch (error) {
        throw new RefusedError(`tasks.${change.name}.request: ${messageOf(error)}`);
      }
    });
    Object.assign(result, { tasks, events });
  }

  #heldRequests(): HeldRequests {
    this.#held ??= new HeldRequests({ ...this.#options, lookFor: (taskId) => this.lookFor(taskId) });
    return this.#held;
  }

  #send(change: TaskChange, events: EmittedEvent[]): TaskChange {
    if (change.task === null) return change;
    const { intake, peers, topics, seams } = this.#options;
    const { unsent, ...task } = change.task;
    const emitted = unsent && events[unsent.eventIndex];
    if (unsent === undefined || emitted === undefined) return change;
    const { awaitedby: _, ...event } = emitted.event;
    const caller = intake.pipeline;
    const topic = topics.currentName(emitted.topic);
    const pipeline =
      peers.otherPools?.replierOf(emitted.topic, unsent.pipeline) ?? peers.replierOf(topic, unsent.pipeline);
    if (task.timeoutMs === undefined && !topics.named(topic).canPrepare)
      throw new RangeError(
        `topic ${topic} can lose the event, because its propagator has no prepare. So the task needs a timeoutMs. Or use the propagator log`,
      );
    const replyId = taskReplyId({ caller, taskId: task.id });
    const { repeat } = unsent;
    const sent = repeat === 0 ? event : { ...event, id: `${event.id}~a${repeat}`, redriveof: String(event.id) };
    events[unsent.eventIndex] = { topic, event: asRequest(sent, replyTopicOf(pipeline), replyId) };
    const key = event.partitionkey == null ? null : String(event.partitionkey);
    const partitions = topics.named(topic).propagator.partitionCount() ?? 0;
    const request = { caller, pipeline, topic, key, partitions, sentMs: Math.floor(seams.clock.now()) };
    return { ...change, task: { ...task, request } };
  }

  /** An imported request is not sent again. So it keeps waiting only if its old reply address still leads to this task. */
  #import(change: TaskChange): TaskChange {
    const { task, imported } = change;
    if (task?.request === undefined || imported === undefined || imported.hasEnded) return change;
    const { intake, seams } = this.#options;
    const { caller, pipeline } = task.request;
    if (caller === intake.pipeline && this.#repliersNamed(pipeline).length > 0)
      return { ...change, task: { ...task, request: { ...task.request, sentMs: Math.floor(seams.clock.now()) } } };
    const { end } = requestFailure('cancelled', `it was imported from ${caller}, and ${pipeline} cannot reply here`);
    return { ...change, imported: { ...imported, hasEnded: true, isUncertain: true, value: endText(end) } };
  }

  /** A store has a reply to this task. */
  lookFor(taskId: string): void {
    if (this.#looks.size === 0) queueMicrotask(this.#options.onChange);
    if (this.#looks.size < LOOKS_MAX && !this.#looks.has(taskId)) this.#looks.set(taskId, 'wait');
  }

  /** @throws Error once the sink has closed */
  async untilLooked(): Promise<void> {
    if (this.#looks.size > 0)
      await raceAbort(new Promise<void>((resolve) => this.#onLooked.push(resolve)), this.#options.signal);
  }

  /** Call it after `Tasks.takeDue`. */
  step(): void {
    const { intake, tasks } = this.#options;
    if (this.#looks.size > 0) intake.store.mirror.attempt(() => this.#look());
    if (this.#looks.size === 0) for (const resolve of this.#onLooked.splice(0)) resolve();
    if (tasks.overdueRequests.size > 0 && !this.#isCatchingUp) void this.#timeOut();
  }

  /** Partitions have arrived, or this sink is new. Outcomes that were not committed before are lost, but not their replies. */
  onLoaded(): void {
    const { peers, seams } = this.#options;
    if (this.#awaited.length === 0) return;
    for (const { replies } of [...peers.all(), ...this.#mirrored]) replies.sweep();
    // A mirror logs its own problems.
    if (this.problem !== null && this.#mirrorProblem === null) seams.log.warn(this.problem);
  }

  /** Call it whenever a pipeline has loaded partitions. */
  follow(): void {
    this.#lost.searchSoon();
    this.#follow(this.#awaited);
  }

  /** Listens to whatever can end its open requests. Idempotent. */
  #follow(awaited: readonly string[]): void {
    const { peers, seams, signal } = this.#options;
    for (const name of awaited) for (const { replies } of this.#repliersNamed(name)) replies.follow();
    if (awaited.length > 0) {
      this.#old ??= new OldRequests(this.#options);
      this.#old.watch();
    }
    if (awaited.length === 0 || this.#watches !== null || peers.watch === null || signal.aborted) return;
    this.#watches = new HandlerWatches(peers.watch, seams);
    this.#watches.watch(FORGOTTEN_PATH).subscribe((znode) => {
      if (znode.type !== 'present') return;
      this.#onForgotten(String(znode.data ?? '')).catch((error: unknown) => {
        if (!signal.aborted) seams.log.warn(`cannot apply ${FORGOTTEN_PATH} to requests: ${messageOf(error)}`);
      });
    });
  }

  async #onForgotten(text: string): Promise<void> {
    const { intake, replies } = this.#options;
    const counts = Object.values(intake.store.mirror.counts.partitions);
    const isAwaited = (name: string): boolean =>
      !intake.store.mirror.isReady || counts.some(({ tasks }) => tasks?.requests?.some(([one]) => one === name));
    const forgotten = forgottenIn(text).filter(({ pipeline }) => isAwaited(pipeline));
    if (forgotten.length > 0)
      await replies.refuseOwn((request) => isForgotten(request, forgotten), 'its pipeline was forgotten');
  }

  /** A request's reply may be stored before the request is ready, as when it has waited for a task that it replaces. */
  #onRecord(record: StoreRecord): void {
    if (record.type !== 'note' || !isTaskNote(record.name) || !record.text?.includes('"request"')) return;
    const task = taskIn(record);
    if (task?.request === undefined || task.status !== 'ready') return;
    this.#lost.watch();
    this.#follow([task.request.pipeline]);
    this.lookFor(task.id);
  }

  #look(): void {
    const { intake, tasks, replies } = this.#options;
    for (const [taskId, otherwise] of this.#looks) {
      if (tasks.outcomes.isFull) return;
      const task = this.#taskOf(taskId);
      if (task?.request !== undefined && tasks.mayEnd(task)) {
        const stores = [...this.#repliersNamed(task.request.pipeline).map((peer) => peer.replies), replies];
        const found = stores.flatMap((one) => one.replyTo({ caller: intake.pipeline, taskId }) ?? []);
        const reply = found.find(({ error }) => error?.letterId === undefined);
        if (reply) tasks.attempts.conclude(task, afterReply(task, reply));
        else if (otherwise === 'timeout') tasks.attempts.conclude(task, afterTimeout(task));
        else if (found[0]) this.#heldRequests().onLetter(task, found[0]);
      }
      this.#held?.onLooked(taskId);
      this.#looks.delete(taskId);
    }
  }

  /** A reply that is committed wins, also if this process has been down since then. */
  async #timeOut(): Promise<void> {
    const { tasks, seams, signal, onChange } = this.#options;
    const overdue = [...tasks.overdueRequests];
    const repliers = [...new Set(overdue.map(([, name]) => name))].flatMap((name) => this.#repliersNamed(name));
    this.#isCatchingUp = true;
    const caughtUp = Promise.allSettled(repliers.map(({ intake }) => intake.store.query(() => {})));
    await within(LOAD_WAIT_MS, caughtUp, timerOf(seams.clock), signal).catch(() => {}); // closed
    this.#isCatchingUp = false;
    for (const [taskId] of overdue) {
      tasks.overdueRequests.delete(taskId);
      this.#looks.set(taskId, 'timeout');
    }
    onChange();
  }

  #taskOf(taskId: string): StoredTask | null {
    return this.#options.intake.store.mirror.read((records) => {
      const ref = records.tasks.refOfRequest(taskId);
      return ref === null ? null : taskIn(records.note(ref));
    });
  }

  /** The pipelines that owe this process replies. */
  get #awaited(): readonly string[] {
    return [...new Set(taskCountsOf(this.#options.intake).requests?.map(([name]) => name))];
  }

  #repliersNamed(name: string): readonly ReadablePeer[] {
    const { peers } = this.#options;
    const here = peers.all().filter(({ replyTopic }) => replyTopic === replyTopicOf(name));
    return here.length > 0 ? here : (peers.otherPools?.repliersOf(name) ?? []);
  }
}
