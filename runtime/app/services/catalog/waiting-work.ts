/**
 * Reports how much work waits for pipelines that no process runs: those that are missing from an app's code, those of a stopped pool
 * (E125), and those that only a sender knows so far (awaited-topics.ts). It also reports events in a topic that their pipeline does not
 * read (E121). It counts after a start, when a process leaves, for the status, and once per minute while there are such pipelines or
 * topics.
 */

import { isOldAddress } from '../../../../core/events/plan/former-topics.ts';
import { type Mismatch, strayEvents, textOfMismatch } from '../../../../core/events/plan/mismatches.ts';
import { hasWork, type OpenWork, waitingFor } from '../../../../core/events/plan/open-work.ts';
import { stateTopicOf } from '../../../../core/events/topics/names.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { idleTimer, within } from '../../../kit/race-abort.ts';
import { type AbsentPipeline, findAbsent, livePipelines, stoppedBeside } from './absent-pipelines.ts';
import type { AwaitedTopics } from './awaited-topics.ts';
import type { StoredTopics } from './stored-topics.ts';

/** The status must respond without a quorum or a broker too. It then has the last findings. */
const STATUS_WAIT_MS = 2000;
const EVERY_MS = 60_000;
/** A count on Kafka costs a connection, and any count reads the unhandled events. A costly one is used again for a while. */
const COSTLY = { events: 100, keepMs: 10_000 };

interface WaitingWorkOptions {
  readonly znodes: EventZnodes;
  readonly awaited: AwaitedTopics;
  /** Only an app's pipelines are expected to return. */
  readonly isApp: boolean;
  /** The pipelines that this process runs. Undefined unless the app may have other pools. */
  readonly ownPool: () => readonly string[] | undefined;
  readonly topics: () => Promise<StoredTopics>;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

interface Count {
  readonly topic: string;
  /** It does not change while the pipeline is absent. Null if the pipeline runs. */
  readonly stored: OpenWork | null;
  readonly stateEnd: string | undefined;
  /** Whether consumers read the topic, so that its events are no news. */
  readonly isConsumed: boolean;
  readonly finding: Mismatch | null;
  readonly validUntilMs: number;
}

export class WaitingWork {
  readonly #options: WaitingWorkOptions;
  readonly #looks = new SerialQueue();
  /** By pipeline and topic. */
  #counts = new Map<string, Count>();
  #isWatching = false;
  #timer: NodeJS.Timeout | undefined;
  #problem: string | null = null;

  constructor(options: WaitingWorkOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => clearTimeout(this.#timer), { once: true });
  }

  /** Call it once a configuration runs, and when a pipeline is forgotten or a process has left. It does not wait for the count. */
  look(): void {
    this.#isWatching = true;
    // One look runs, and one waits.
    if (this.#looks.size < 2) void this.#looks.run(() => this.#look());
  }

  /** The log gets a line for the first event that waits. */
  onPublished(topic: string, { isAwaited }: { readonly isAwaited: boolean }): void {
    const count = this.#counts.values().find((one) => one.topic === topic);
    if (count === undefined ? isAwaited : count.finding === null && !count.isConsumed) this.look();
  }

  async refresh(): Promise<void> {
    // Another process may have added a pipeline to the app.
    if (!this.#isWatching && this.#options.ownPool() === undefined) return;
    this.look();
    await within(STATUS_WAIT_MS, this.#looks.settled(), idleTimer);
  }

  findings(): readonly Mismatch[] {
    return [...this.#counts.values()].flatMap(({ finding }) => finding ?? []);
  }

  /** Never rejects. */
  async #look(): Promise<void> {
    const { seams, signal } = this.#options;
    clearTimeout(this.#timer);
    try {
      const { absent, isNeeded } = await this.#findAbsent();
      const counts = new Map<string, Count>();
      for (const one of absent) {
        const key = `${one.name} ${one.place.topic}`;
        const count = await this.#count(one, this.#counts.get(key));
        if (count !== null) counts.set(key, count);
      }
      [this.#counts, this.#isWatching, this.#problem] = [counts, isNeeded || this.#looks.size > 1, null];
    } catch (error) {
      if (!signal.aborted && this.#problem === null)
        seams.log.info(`cannot count the work that waits for missing pipelines: ${messageOf(error)}`);
      this.#problem = messageOf(error);
    }
    if (this.#isWatching && !signal.aborted) this.#timer = setTimeout(() => this.look(), EVERY_MS).unref();
  }

  /** @returns also whether later looks are needed: a pipeline that another process runs is absent once that has ended */
  async #findAbsent(): Promise<{ readonly absent: readonly AbsentPipeline[]; readonly isNeeded: boolean }> {
    const { znodes, awaited, isApp, ownPool } = this.#options;
    const { entries, absent, departed, arrived } = await findAbsent(znodes);
    for (const topic of arrived) await awaited.forget(topic);
    const found = absent.filter(({ hasRun }) => isApp || !hasRun).concat(departed);
    const own = ownPool();
    const hasOtherPools = own !== undefined && stoppedBeside(own, entries).length > 0;
    if (found.length === 0 && !hasOtherPools) return { absent: [], isNeeded: false };
    const running = [...(own ?? []), ...(await livePipelines(znodes))];
    const unread = found.filter(({ name, elsewhere }) => elsewhere !== undefined || !running.includes(name));
    // Without any worker, the finding `no-worker` says it all, and a web process need not read every state topic.
    const stopped = hasOtherPools && running.length > 0 ? stoppedBeside(running, entries) : [];
    return { absent: [...unread, ...stopped], isNeeded: true };
  }

  /** @returns null if its topic is out of reach, or gone */
  async #count(absent: AbsentPipeline, last: Count | undefined): Promise<Count | null> {
    const { storedName, place, hasRun, elsewhere } = absent;
    const { seams, awaited } = this.#options;
    if (last !== undefined && seams.clock.elapsedMs() < last.validUntilMs) return last;
    const [topics, { countStoredWork, countUnhandled }] = await Promise.all([
      this.#options.topics(),
      import('./leftovers.ts'),
    ]);
    if (!topics.canReach(place)) return null;
    const isConsumed = await isLeftToConsumers(absent, topics);
    const unhandled = isConsumed ? 0 : await countUnhandled(topics, storedName, place);
    if (unhandled === null && !hasRun) return await awaited.forget(place.topic).then(() => null);
    const stateEnd = await stateEndOf(absent, topics);
    const known = last?.stateEnd === stateEnd ? last : undefined;
    const stored =
      elsewhere === undefined ? (known?.stored ?? (await countStoredWork(topics, storedName, place))) : null;
    const work = { ...stored, unhandled: unhandled ?? 0 };
    const finding = hasWork(work) ? findingOf(absent, work) : null;
    if (finding !== null && last?.finding == null) seams.log.warn(textOfMismatch(finding));
    const isCostly = place.propagator === 'kafka' || work.unhandled > COSTLY.events;
    return {
      topic: place.topic,
      stored,
      isConsumed,
      finding,
      stateEnd,
      validUntilMs: isCostly ? seams.clock.elapsedMs() + COSTLY.keepMs : 0,
    };
  }
}

/** A pool may start, work and stop again between two looks. Its state topic then has another end. */
async function stateEndOf(
  { storedName, isStopped }: AbsentPipeline,
  topics: StoredTopics,
): Promise<string | undefined> {
  return isStopped ? (await topics.rangeOnKafka(stateTopicOf(storedName)))?.ends.join() : undefined;
}

async function isLeftToConsumers({ place, hasRun, elsewhere }: AbsentPipeline, topics: StoredTopics): Promise<boolean> {
  if (elsewhere === undefined || !hasRun || isOldAddress(elsewhere, place.topic)) return false;
  return await topics.hasOtherGroup(place, elsewhere.storedName);
}

function findingOf({ name, place, hasRun, isStopped, elsewhere }: AbsentPipeline, work: OpenWork): Mismatch {
  if (elsewhere === undefined) return waitingFor(name, work, { hasRun, isStopped });
  return strayEvents(elsewhere, { topic: place.topic, unhandled: work.unhandled ?? 0, hasRun });
}
