/**
 * Finds the requests whose events have ended without a commit, as by retention or a seek, and gives them an error (E203).
 *
 *     topic ──▶ waiting events ──▶ a receipt, for replyLater ──▶ a reply ──▶ the task's end
 *
 * A request moves only to the right, in one commit each time. So if a search from left to right does not find it, it is lost.
 * Time decides only when to search. In any doubt, a request keeps waiting.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { ANY_SEEK } from '../../../../core/events/state/record-format.ts';
import { replyNoteOf, taskIdsIn, taskReplyId } from '../../../../core/events/task-requests/task-reply.ts';
import type { SentRequest } from '../../../../core/events/tasks/task-record.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { type Seams, systemTimer } from '../../../events/shared/seams.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { openRequests } from './open-requests.ts';
import type { PoolPeers, RequestPeers, Stage } from './request-peers.ts';
import type { StoredReplies } from './stored-replies.ts';

/** Between searches, and between looks at a topic that is not read to its end yet. */
const PAUSES = { delayMs: 10_000, maxDelayMs: 600_000 };
/** A search reads records, so many of them make it rarer. */
const PAUSE_MS_PER_READ = 5;
const SEARCH_MAX = 10_000;
const ERROR = {
  reason: 'cancelled',
  message: 'its event is gone without a reply, as after retention, a seek, an erase or dedupeMs',
} as const;

interface LostRequestsOptions {
  readonly intake: Pick<Intake, 'store' | 'pipeline'>;
  readonly peers: Pick<RequestPeers, 'stagesOf' | 'otherPools'>;
  readonly replies: Pick<StoredReplies, 'refuse'>;
  readonly isPaused: () => boolean;
  readonly seams: Seams;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
}

/** The requests that a search has not found yet, by task id. */
type Missing = Map<string, SentRequest>;
type WithStore = Pick<Stage, 'store'>;

export class LostRequests {
  readonly #options: LostRequestsOptions;
  /** The repliers with a search in progress. One that is behind holds up no other. */
  readonly #searching = new Set<string>();
  /** By replier: the task id after which its next search begins. */
  readonly #after = new Map<string, string>();
  #stopTimer: (() => void) | null = null;
  #rounds = 0;
  #reads = 0;

  constructor(options: LostRequestsOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.#stopTimer?.(), { once: true });
  }

  /** Searches from time to time, while requests are open. Idempotent. */
  watch(): void {
    const { intake, seams, signal } = this.#options;
    if (this.#stopTimer !== null || signal.aborted) return;
    const ms = Math.max(backoffMs(PAUSES, ++this.#rounds), this.#reads * PAUSE_MS_PER_READ);
    this.#reads = 0;
    this.#stopTimer = (seams.startTimer ?? systemTimer)(ms, async () => {
      const repliers = await intake.store.query(() => this.#repliers).catch(() => []); // closed
      this.#stopTimer = null;
      for (const replier of repliers) void this.#searchOnce(replier);
      // Another process may send requests to the partitions of this one.
      if (repliers.length > 0 || intake.store.isShared) this.watch();
    });
  }

  /** A pipeline has loaded partitions, as after a start or a seek. */
  searchSoon(): void {
    if (this.#stopTimer !== null && this.#rounds === 1) return;
    this.#stopTimer?.();
    [this.#stopTimer, this.#rounds, this.#reads] = [null, 0, 0];
    if (this.#repliers.length > 0 || this.#options.intake.store.isShared) this.watch();
  }

  get #repliers(): readonly string[] {
    const counts = Object.values(this.#options.intake.store.mirror.counts.partitions);
    return [...new Set(counts.flatMap(({ tasks }) => tasks?.requests?.map(([name]) => name) ?? []))];
  }

  async #searchOnce(replier: string): Promise<void> {
    if (this.#searching.has(replier)) return;
    this.#searching.add(replier);
    // It fails if a partition has moved or cannot be reached. The next round repeats it.
    await this.#search(replier).catch(() => {});
    this.#searching.delete(replier);
  }

  async #search(replier: string): Promise<void> {
    const { peers } = this.#options;
    const stages = peers.stagesOf(replier);
    if (stages.length === 0 && peers.otherPools !== null) return await this.#searchOtherPool(replier, peers.otherPools);
    if (stages.length === 0 || stages.some(({ store }) => store.kind !== 'durable')) return;
    const holds = stages.map((stage) => stage.stillOwns([...stage.subscription.assignments().keys()]));
    const isCurrent = (): boolean =>
      stages.every((stage, at) => peers.stagesOf(replier)[at] === stage && holds[at]?.());
    const missing = await this.#unanswered(replier, stages, stages[0]?.topic.name);
    for (const stage of stages) {
      if (missing.size > 0) await this.#passTopic(stage, missing, { isFirst: stage === stages[0], isCurrent });
      // This usually leaves none, and saves reading the waiting events.
      if (missing.size > 0) await this.#dropAnswered(stages, missing);
      if (missing.size > 0) await this.#dropWaiting(stage, missing);
    }
    if (missing.size > 0) await this.#dropAnswered(stages, missing);
    if (isCurrent()) await this.#cancel(replier, missing);
  }

  /** That pool may be stopped for days. So this reads the unsettled events, instead of waiting until they are settled. */
  async #searchOtherPool(replier: string, pools: PoolPeers): Promise<void> {
    const mirrored = pools.repliersOf(replier).map(({ intake }) => intake);
    if (mirrored.length === 0) return;
    const missing = await this.#unanswered(replier, mirrored);
    if (missing.size === 0) return;
    const stages = (await pools.isSplit(replier)) ? mirrored : mirrored.slice(0, 1);
    for (const stage of stages) {
      // A split handler reads the topic of its own name.
      const topics = Array.from(missing.values(), ({ topic }) => (stage === stages[0] ? topic : stage.pipeline));
      for (const topic of new Set(topics))
        await pools.readUnsettled({ storedName: stage.pipeline, topic }, ({ event }) => {
          this.#reads += 1;
          for (const id of taskIdsIn(String(event.replyid))) missing.delete(id);
        });
      // Its last process may have died in a commit, and no other has finished that.
      if (missing.size > 0) await stage.store.mirror.catchUp('takeover');
      if (missing.size > 0) await this.#dropAnswered(stages, missing);
      if (missing.size > 0) await this.#dropWaiting(stage, missing);
    }
    if (missing.size > 0) await this.#dropAnswered(mirrored, missing);
    await this.#cancel(replier, missing);
  }

  async #cancel(replier: string, missing: Missing): Promise<void> {
    const { intake, replies, isPaused, seams } = this.#options;
    // A stop and a move pause the pipeline, and expect no more commits.
    if (missing.size === 0 || isPaused()) return;
    seams.log.warn(`${missing.size} requests to pipeline ${replier} are cancelled. For each, ${ERROR.message}`);
    const ids = [...missing.keys()].map((taskId) => taskReplyId({ caller: intake.pipeline, taskId }));
    await replies.refuse(ids.map((id) => ({ id, error: ERROR })));
    this.searchSoon();
  }

  /** @param topic  default: any that the replier has had */
  async #unanswered(replier: string, stages: readonly WithStore[], topic?: string): Promise<Missing> {
    const missing: Missing = new Map();
    const after = this.#after.get(replier);
    this.#after.delete(replier);
    for await (const page of openRequests(this.#options.intake.store, after)) {
      this.#reads += page.length;
      for (const { id, request } of page) {
        const isToStage = request.pipeline === replier && request.topic === (topic ?? request.topic);
        if (!isToStage || request.partitions === undefined) continue;
        if (!stages.some((stage) => stage.store.mirror.attempt(() => this.#isAnswered(stage, id))))
          missing.set(id, request);
        if (missing.size < SEARCH_MAX) continue;
        this.#after.set(replier, id);
        return missing;
      }
    }
    return missing;
  }

  /** Waits until the stage has settled all that its topic has now. Drops the requests that another process may get. */
  async #passTopic(
    stage: Stage,
    missing: Missing,
    { isFirst, isCurrent }: { readonly isFirst: boolean; readonly isCurrent: () => boolean },
  ): Promise<void> {
    const ends = await stage.topic.propagator.writtenEnds();
    const needed = new Set<number>();
    for (const [id, { key, partitions }] of missing) {
      // Operators can change the key, and a topic can grow.
      const isKnown = isFirst && key !== null && partitions === ends.size;
      const places = isKnown ? [partitionOfKey(key, ends.size)] : [...ends.keys()];
      if (places.some((one) => stage.partitionOf(one) !== one)) missing.delete(id);
      else for (const one of places) needed.add(one);
    }
    for (const [partition, end] of ends) {
      if (!needed.has(partition)) continue;
      for (let looks = 1; (await stage.subscription.offsetsOf(partition)).unsettled < end; looks += 1) {
        await this.#pause(backoffMs(PAUSES, looks));
        if (!isCurrent()) return missing.clear();
      }
    }
  }

  async #dropWaiting({ store }: WithStore, missing: Missing): Promise<void> {
    const { mirror } = store;
    const drop = ({ text }: { readonly text: string | null }): void => {
      this.#reads += 1;
      for (const id of taskIdsIn(text ?? '')) missing.delete(id);
    };
    // A waiting event may move to a place that was read already.
    const stop = store.listen({
      onRecord: (record) => record.type === 'waiting' && drop(record),
      onLoaded: () => missing.clear(),
    });
    try {
      for (const home of await store.query(() => Object.keys(mirror.counts.partitions).map(Number))) {
        (await mirror.whenReady(() => mirror.read((records) => records.queued(home)))).forEach(drop);
        for (let from: string | null = ''; from !== null && missing.size > 0; await nextTurn()) {
          const at: string = from;
          const page = await mirror.whenReady(() => mirror.read((records) => records.unseekedIn(home, ANY_SEEK, at)));
          page.entries.forEach(drop);
          from = page.next;
        }
      }
    } finally {
      stop();
    }
  }

  async #dropAnswered(stages: readonly WithStore[], missing: Missing): Promise<void> {
    const dropIn = async ({ store }: WithStore, isFound: (id: string) => boolean): Promise<void> => {
      await store.mirror.settled();
      await store.query(() => {
        for (const id of missing.keys()) if (isFound(id)) missing.delete(id);
      });
    };
    const { intake } = this.#options;
    for (const stage of [...stages, intake]) await dropIn(stage, (id) => this.#isAnswered(stage, id));
    await dropIn(intake, (id) => intake.store.mirror.read(({ tasks }) => tasks.refOfRequest(id)) === null);
  }

  #isAnswered({ store }: WithStore, taskId: string): boolean {
    const address = { caller: this.#options.intake.pipeline, taskId };
    return store.noteOf(replyNoteOf(address, 'receipt')) !== null || store.noteOf(replyNoteOf(address)) !== null;
  }

  /** Unlike the clock's waits, it is no work that a test topology would wait for. */
  async #pause(ms: number): Promise<void> {
    const { seams, signal } = this.#options;
    let stop = (): void => {};
    const ringing = new Promise<void>((ring) => (stop = (seams.startTimer ?? systemTimer)(ms, ring)));
    await raceAbort(ringing, signal).finally(stop);
  }
}
