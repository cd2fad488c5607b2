/**
 * Keeps a key's tasks from starting while an event that may abort them is stored and not handled, such as a cancel behind a backlog (E401).
 * The handler's view says which events those are. An unread one is found in three ways:
 *
 *     it was stored                    it is found by
 *     before its partition arrived     a scan, during which no task starts
 *     through this process             a scan, during which its key is barred. That begins before its `publish` resolves
 *     through another process          a scan that the other process asks for, when it reads the key
 */

import type { Delivery } from '../../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import type { Instant } from '../../../../../core/events/envelope/event-times.ts';
import { messageOf } from '../../../../../core/kit/errors.ts';
import { ownString } from '../../../../../core/kit/own-string.ts';
import { type Seams, systemTimer } from '../../../shared/seams.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { UnhandledEvents } from './unhandled-events.ts';

/** An event can vanish before it is read, so barred keys are checked again this often. */
const SWEEP_MS = 1000;
/** A read finds the events of further keys by its own scan. */
const UNTOLD_MAX = 10_000;
/** After this time, the log says why no task starts. */
const SLOW_SCAN_MS = 3000;

interface TaskBarsOptions {
  readonly intake: Intake;
  /** Undefined if no event bars tasks. */
  readonly stopsTasks: ((event: CloudEvent) => boolean) | undefined;
  readonly seams: Seams;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
  readonly onChange: () => void;
}

export class TaskBars {
  readonly unhandled: UnhandledEvents;
  /** Keys that may have become barred or free. `Tasks` takes them, because its queue remembers the next task of a key. */
  readonly changed = new Set<string>();
  readonly #options: TaskBarsOptions;
  /** By key: its last such event that a scan has found. */
  readonly #unread = new Map<string, Pick<Delivery, 'partition' | 'offset'>>();
  /** By key: the last scan that looks for such an event. */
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

  /** Whether the key's tasks have to wait. If so, it comes to `changed` later. Call it inside a step of the store. */
  has(key: string): boolean {
    if (this.#options.stopsTasks === undefined) return false;
    const isBarred = this.#lookups.has(key) || this.hasFound(key);
    if (isBarred) this.#barred.add(key);
    return isBarred;
  }

  /** Whether the key certainly has such an event. Call it inside a step of the store. */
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
    for (const [key, event] of this.#unread)
      if (!this.unhandled.isUnread(event) || intake.partitionOf(event.partition) === null) this.#unread.delete(key);
    for (const key of this.#barred) if (!this.#unread.has(key)) this.onFinished(key);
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

  /** Whether this process has stored such an event for another process's key, which may not know of it. It says so once. */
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
      seams.log.warn(`a cancelled task may start, because ${place} cannot be read ahead: ${messageOf(error)}`);
    }
  }
}
