/**
 * Keeps a key's tasks from starting while a cancel for them is stored but not yet handled, as behind a backlog (E401). Such a key is
 * "barred". The handler's view says which events count as cancels.
 *
 * If the pipeline has not read the cancel yet, a scan of the topic finds it:
 *
 *     the cancel was stored            the scan
 *     before its partition arrived     runs when the partition arrives. No task starts meanwhile
 *     through this process             begins before the cancel's `publish` resolves. Its key is barred meanwhile
 *     through another process          runs when that process asks for it, which it does when it reads the key
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { Instant } from '../../../../core/events/envelope/event-times.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { ownString } from '../../../../core/kit/own-string.ts';
import { logFailure } from '../../../events/shared/pipeline-log.ts';
import { systemTimer } from '../../../events/shared/seams.ts';
import type { SinkContext } from '../../base/handler/sink-context.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { UnhandledEvents } from './unhandled-events.ts';

/** An event can vanish before it is read, so barred keys are checked again this often. */
const SWEEP_MS = 1000;
/** Of the keys whose cancels are read, a sweep checks this many. They take turns, because each check reads the store. */
const SWEEP_KEYS_MAX = 200;
/** How many keys `#untold` remembers. If a key is dropped from there, a read still finds its cancel through the read's own scan. */
const UNTOLD_MAX = 10_000;
/** After this time, the log says why no task starts. */
const SLOW_SCAN_MS = 3000;

interface TaskBarsOptions extends SinkContext {
  readonly intake: Intake;
  /** Undefined if no event bars tasks. */
  readonly stopsTasks: ((event: CloudEvent) => boolean) | undefined;
}

export class TaskBars {
  readonly unhandled: UnhandledEvents;
  /** Keys that may have become barred or free. `Tasks` takes them, because its queue remembers the next task of a key. */
  readonly changed = new Set<string>();
  /** Set while the cancel of a selection is open. It bars too many keys to list, so `Tasks` starts over afterwards. */
  awaitsDecision: ((key: string) => boolean) | null = null;
  readonly #options: TaskBarsOptions;
  /** By key: the last cancel that a scan has found. */
  readonly #unread = new Map<string, Pick<Delivery, 'partition' | 'offset'>>();
  /** By key: the latest scan for a cancel, while that scan is running. */
  readonly #lookups = new Map<string, Promise<void>>();
  /** The keys for which `has` has returned true. */
  readonly #barred = new Set<string>();
  readonly #untold = new Set<string>();
  /** `intake.loads` when the last scan of all partitions began, and how many of those scans are running. */
  #loads = 0;
  #loadScans = 0;
  #sweepAtMs = 0;

  constructor(options: TaskBarsOptions) {
    const { stopsTasks = () => false } = options;
    const add = ({ key, partition, offset }: Delivery): void => {
      if (key === null) return;
      this.#unread.set(ownString(key), { partition, offset });
      this.changed.add(key);
    };
    this.#options = options;
    this.unhandled = new UnhandledEvents({ ...options, scanned: { matches: stopsTasks, add } });
  }

  /** Whether no task may start, because partitions have arrived with events that nobody has looked at. */
  get isScanning(): boolean {
    const { stopsTasks, intake } = this.#options;
    return stopsTasks !== undefined && (this.#loadScans > 0 || this.#loads !== intake.loads);
  }

  /**
   * Whether the key's tasks have to wait. If so, the key is added to `changed` when that may be over. Call it inside a step of the
   * store.
   */
  has(key: string): boolean {
    if (this.#options.stopsTasks === undefined) return false;
    if (this.awaitsDecision?.(key)) return true;
    const isBarred = this.#lookups.has(key) || this.hasFound(key);
    if (isBarred) this.#barred.add(key);
    return isBarred;
  }

  /** Like `has`, for a key whose only queued event is a job's start. */
  hasBehindStart(key: string): boolean {
    return (this.awaitsDecision !== null || this.#lookups.has(key) || this.#unread.has(key)) && this.has(key);
  }

  /** Whether the key certainly has an unhandled cancel. Call it inside a step of the store. */
  hasFound(key: string): boolean {
    const { stopsTasks } = this.#options;
    if (stopsTasks === undefined) return false;
    const unread = this.#unread.get(key);
    if (unread !== undefined && this.unhandled.isUnread(unread)) return true;
    return this.unhandled.queuedOf(key).some(({ event }) => stopsTasks(event));
  }

  /** One of the key's events is finished, or was dropped. */
  onFinished(key: string): void {
    if (this.#barred.delete(key)) this.changed.add(key);
  }

  /** Call it before tasks start. */
  step({ elapsedMs }: Instant): void {
    const { intake } = this.#options;
    if (this.isScanning && this.#loads !== intake.loads) void this.#scanAll();
    if (elapsedMs < this.#sweepAtMs) return;
    this.#sweepAtMs = elapsedMs + SWEEP_MS;
    this.unhandled.forgetRead();
    const read = [...this.#barred].filter((key) => !this.#unread.has(key));
    for (const key of read.slice(0, SWEEP_KEYS_MAX)) this.#checkAgain(key);
    for (const [key, event] of this.#unread) {
      if (this.unhandled.isUnread(event) && intake.partitionOf(event.partition) !== null) continue;
      this.#unread.delete(key);
      this.#checkAgain(key);
    }
  }

  /** A key that is still barred is no change. Otherwise the queue would search all such keys' tasks again, and starve their cancels. */
  #checkAgain(key: string): void {
    if (!this.#barred.delete(key)) return;
    const isBarred = this.#options.intake.store.mirror.attempt(() => this.has(key));
    if (isBarred !== true) this.changed.add(key);
  }

  async #scanAll(): Promise<void> {
    const { intake, seams, onChange } = this.#options;
    const why = `no task starts until the unread events of topic ${intake.topic.name} are searched for cancels`;
    const stopTimer = systemTimer(SLOW_SCAN_MS, () => seams.log.info(why));
    this.#loads = intake.loads;
    this.#loadScans += 1;
    for (const partition of intake.partitions) await this.#scan(partition);
    stopTimer();
    this.#loadScans -= 1;
    onChange();
  }

  /** This process has stored an event of the key. */
  onPublished(key: string, event: CloudEvent): void {
    const { stopsTasks, intake } = this.#options;
    if (stopsTasks?.(event) !== true) return;
    void this.lookFor(key);
    if (!intake.store.isShared || intake.partitionOf(this.unhandled.partitionOf(key)) !== null) return;
    this.#untold.add(ownString(key));
    if (this.#untold.size > UNTOLD_MAX) this.#untold.delete(this.#untold.values().next().value ?? key);
  }

  /**
   * Whether this process has stored a cancel for a key of another process, which may not know of it yet. Returns true only once for
   * each time.
   */
  takeUntold(key: string): boolean {
    return this.#untold.delete(key);
  }

  /** Bars the key until a scan has shown whether that is needed. Never rejects. */
  lookFor(key: string): Promise<void> {
    const scan = this.#scan(this.unhandled.partitionOf(key)).then(() => {
      if (this.#lookups.get(key) !== scan) return;
      this.#lookups.delete(key);
      this.#barred.delete(key);
      this.changed.add(key);
      this.#options.onChange();
    });
    this.#lookups.set(key, scan);
    this.changed.add(key);
    return scan;
  }

  /** Never rejects. */
  async #scan(partition: number): Promise<void> {
    const { seams, signal, intake } = this.#options;
    try {
      await this.unhandled.scan(partition);
    } catch (error) {
      if (signal.aborted) return;
      const place = `partition ${partition} of topic ${intake.topic.name}`;
      const text = `a cancelled task may start, because ${place} cannot be read ahead`;
      logFailure(seams.log, { kind: text, text }, { message: messageOf(error) });
    }
  }
}
