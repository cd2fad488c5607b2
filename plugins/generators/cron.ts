/**
 * The `cron` generator: emits events on a cron schedule.
 *
 *     { "use": "cron", "options": { "schedule": "0 3 * * *", "timezone": "Europe/Berlin" } }
 *
 * An event carries its scheduled time, even if it is emitted late. If runs are missed while the process is down, the pipeline is paused
 * or the topic is full, the latest one is emitted afterwards. `catchUp` changes that number, and the log names the skipped runs. After a
 * downtime, that needs an ensemble on disk. A changed `schedule` or `timezone` starts anew, without missed runs.
 *
 * If several processes share the pipeline, one of them runs the schedule. If it dies, another emits the missed events, and may repeat the
 * last one. An event's id is its time, so `dedupeMs` can drop the duplicate.
 *
 * The generator notices a change of the system clock within a minute. If the clock moves forward, the run that was next fires, and the others count as missed.
 * If the clock moves back, a run repeats only after the schedule's usual interval.
 *
 * A time of day without `*` or `/` fires once, even if daylight saving time skips or repeats it.
 */

import { Cron } from 'croner';
import {
  type Clock,
  checked,
  defineGenerator,
  fields,
  flag,
  json,
  messageOf,
  number,
  optional,
  type PluginLog,
  text,
  timeZone,
  type ValuesOf,
} from 'threadkeeper/plugin';

/** The longest single wait, so that a clock that was set is noticed, and because timers of Node.js end at 2^31 ms. */
const WAIT_MS_MAX = 60_000;
/** The part of the schedule's pause that must pass before a repeated time fires. Less than 1, because the last event was late. */
const PAUSE_PART = 0.9;
/** A checkpoint that is further in the future was written by a wrong clock. Waiting for it could take years. */
const AHEAD_MS_MAX = 86_400_000;
/** A checkpoint costs a transaction, which is too much for a log line about more frequent times. */
const RECORDED_MS_MIN = 10_000;
const LOG_EVERY_MS = 60_000;

const OPTIONS = {
  /** Cron pattern: five fields, six with seconds first, or a nickname such as `@hourly`. */
  schedule: checked(text(), scheduleFault),
  /** IANA name of a time zone. */
  timezone: timeZone(),
  /** Event type. */
  type: text('cron'),
  /** Key of the events, which a handler with state needs. */
  key: optional(text()),
  /** Gives each event its own key, so that it can start a workflow's run: its time, or `<key>/<time>`. A key that another pipeline's tick could have too ends in `@<pipeline>`. */
  keyPerTick: flag(false),
  /** The data of each event. */
  data: json(),
  /** How many of the latest missed runs to emit, oldest first. 0: skip them all. */
  catchUp: number({ min: 0, max: 10_000, whole: true, otherwise: 1 }),
  /** Stop after this many events. The count continues through restarts, unless `catchUp` is 0. */
  count: optional(number({ min: 1, whole: true })),
};

type Options = ValuesOf<typeof OPTIONS>;

export default defineGenerator({
  name: 'cron',
  options: fields(OPTIONS),
  generate(
    { schedule, timezone, type, data, count, catchUp, key, keyPerTick },
    { clock, log, signal, checkpoint, standbySince, pipeline, siblings = [] },
  ) {
    const calendar = new Calendar(cronOf({ schedule, timezone }), clock);
    // The runtime has checked their options with the same schema.
    const rivals = (siblings as readonly Options[]).filter((one) => one.keyPerTick && one.key === key).map(cronOf);
    const hasCheckpoints = standbySince !== undefined || catchUp > 0;
    const pattern = `${schedule} ${timezone}`;
    const before = hasCheckpoints ? reachedBy(checkpoint, pattern, clock.now()) : NOTHING;
    const missed = new MissedTimes({ calendar, catchUp, log, clock }, checkpoint);
    return (async function* () {
      // When the due time was computed: comparing both clocks with it shows by how much the clock was set since.
      let from = readClocks(clock);
      // Every time up to here that follows the last event fires.
      let owedMs = from.nowMs;
      const readyMs = Math.min(standbySince ?? owedMs, owedMs);
      const isFirstRun = before.lastMs === NOTHING.lastMs;
      if (!hasCheckpoints) missed.logDowntime(readyMs);
      // Without this, a time that is missed before the first event would not be known as missed.
      if (isFirstRun && catchUp > 0) yield { events: [], checkpoint: { lastMs: readyMs, made: before.made, pattern } };
      let due = calendar.next(isFirstRun ? readyMs : missed.resumeAfter(before.lastMs, readyMs));
      if (due === null) log.warn(`cron: ${schedule} never fires again`);
      if (!hasCheckpoints) yield* missed.recordNext(due?.getTime() ?? null, readyMs);
      for (let { made } = before; due !== null && (count === null || made < count);) {
        const at = readClocks(clock);
        const setByMs = at.nowMs - from.nowMs - (at.elapsedMs - from.elapsedMs);
        // A virtual clock skips the checks before it is set.
        const checkedMs = Math.max(from.nowMs + setByMs, due.getTime() > at.nowMs ? at.nowMs - WAIT_MS_MAX : -Infinity);
        // A time that another process has missed is due even if the clock was set.
        if (setByMs < 0 && due.getTime() > from.nowMs) due = calendar.next(checkedMs);
        from = at;
        if (due === null) break;
        const leftMs = due.getTime() - at.nowMs;
        if (leftMs > 0) {
          await clock.wait(Math.min(leftMs, WAIT_MS_MAX), signal, leftMs);
          continue;
        }
        made += 1;
        calendar.fired(due);
        const lastMs = due.getTime();
        const time = due.toISOString();
        const isShared = rivals.some((rival) => rival.nextRun(new Date(lastMs - 1))?.getTime() === lastMs);
        const partitionkey = keyPerTick ? [key ?? [], isShared ? `${time}@${pipeline}` : time].flat().join('/') : key;
        const event = {
          type,
          time,
          ...(partitionkey === null ? {} : { partitionkey }),
          ...(data === null ? {} : { data }),
        };
        yield hasCheckpoints
          ? { events: [{ id: event.time, ...event }], checkpoint: { lastMs, made, pattern } }
          : event;
        if (!hasCheckpoints) yield* missed.recordNext(made === count ? null : calendar.after(lastMs), lastMs);
        from = readClocks(clock);
        const isOwed = (calendar.after(lastMs) ?? Infinity) <= Math.min(owedMs, from.nowMs);
        if (!isOwed) owedMs = from.nowMs;
        due = calendar.next(isOwed ? lastMs : missed.resumeAfter(Math.min(lastMs, owedMs), owedMs));
      }
    })();
  },
});

function cronOf({ schedule, timezone }: Pick<Options, 'schedule' | 'timezone'>): Cron {
  return new Cron(schedule, { timezone, paused: true, fixedTimeRule: 'no-wildcard' });
}

/** A schedule's progress. */
interface ScheduleProgress {
  /** The last time that fired, milliseconds since 1970. */
  readonly lastMs: number;
  /** Events so far. */
  readonly made: number;
}

const NOTHING: ScheduleProgress = Object.freeze({ lastMs: -Infinity, made: 0 });

/** @param pattern  the schedule and its zone. A checkpoint without one counts for any */
function reachedBy(checkpoint: unknown, pattern: string, nowMs: number): ScheduleProgress {
  if (typeof checkpoint !== 'object' || checkpoint === null) return NOTHING;
  const stored = { ...NOTHING, pattern, dueMs: null, ...checkpoint };
  const { made, dueMs } = stored;
  // Without `catchUp`, only the next time is stored.
  const lastMs = typeof dueMs === 'number' ? Math.min(dueMs - 1, nowMs) : stored.lastMs;
  if (typeof lastMs !== 'number' || typeof made !== 'number') return NOTHING;
  // The times of a changed schedule were never due before the deploy.
  const isVoid = stored.pattern !== pattern || lastMs > nowMs + AHEAD_MS_MAX;
  return { lastMs: isVoid ? NOTHING.lastMs : lastMs, made };
}

interface MissedTimesOptions {
  readonly calendar: Calendar;
  readonly catchUp: number;
  readonly log: PluginLog;
  readonly clock: Clock;
}

/** Decides which missed times still fire, and logs the others. */
class MissedTimes {
  readonly #options: MissedTimesOptions;
  /** The checkpoint at the start. It may have the progress of an earlier `catchUp`. */
  readonly #stored: { readonly dueMs?: unknown };
  /** The next time, as the checkpoint has it. */
  #dueMs: number | null;
  #unlogged: { readonly firstMs: number; readonly lastMs: number; readonly gaps: number } | null = null;
  #loggedAtMs = -Infinity;

  constructor(options: MissedTimesOptions, checkpoint: unknown) {
    this.#stored = typeof checkpoint === 'object' ? { ...checkpoint } : {};
    const { dueMs } = this.#stored;
    this.#options = options;
    this.#dueMs = typeof dueMs === 'number' ? dueMs : null;
  }

  logDowntime(nowMs: number): void {
    if (this.#dueMs !== null && this.#dueMs <= nowMs) this.#skip(this.#dueMs, nowMs);
    // Only a process without `catchUp` writes that checkpoint.
    this.#log(0);
  }

  /** Lets the next start see what it has missed. With the event, this would need a transaction in its topic, which Kafka may refuse. */
  *recordNext(nextMs: number | null, nowMs: number) {
    const isRare = (ms: number) =>
      Math.max(ms - nowMs, (this.#options.calendar.after(ms) ?? Infinity) - ms) >= RECORDED_MS_MIN;
    const dueMs = nextMs !== null && isRare(nextMs) ? nextMs : null;
    if (dueMs === this.#dueMs) return;
    this.#dueMs = dueMs;
    yield { events: [], checkpoint: { ...this.#stored, dueMs } };
  }

  /** The time after which the schedule continues, if its last event was at `lastMs` and it could not fire until `nowMs`. */
  resumeAfter(lastMs: number, nowMs: number): number {
    const afterMs = this.#skipMissed(lastMs, nowMs);
    this.#log(this.#options.catchUp);
    return afterMs;
  }

  #skipMissed(lastMs: number, nowMs: number): number {
    const { calendar, catchUp } = this.#options;
    const firstMs = calendar.after(lastMs);
    if (firstMs === null || firstMs > nowMs) return Math.max(lastMs, nowMs);
    const skippedMs = catchUp === 0 ? nowMs : calendar.before(nowMs, catchUp);
    if (skippedMs === null || skippedMs < firstMs) return lastMs;
    this.#skip(firstMs, skippedMs);
    return skippedMs;
  }

  #skip(firstMs: number, lastMs: number): void {
    this.#unlogged = { firstMs, ...this.#unlogged, lastMs, gaps: (this.#unlogged?.gaps ?? 0) + 1 };
  }

  /** A full topic can cause a gap after each event, so a minute's gaps share a line. */
  #log(catchUp: number): void {
    const { log, clock } = this.#options;
    if (this.#unlogged === null || clock.elapsedMs() - this.#loggedAtMs < LOG_EVERY_MS) return;
    const { firstMs, lastMs, gaps } = this.#unlogged;
    const [first, last] = [firstMs, lastMs].map((ms) => new Date(ms).toISOString());
    log.warn(
      `skips the missed times ${gaps > 1 ? `in ${gaps} gaps ` : ''}from ${first} to ${last}: catchUp is ${catchUp}`,
    );
    this.#unlogged = null;
    this.#loggedAtMs = clock.elapsedMs();
  }
}

function readClocks(clock: Clock): { readonly nowMs: number; readonly elapsedMs: number } {
  return { nowMs: clock.now(), elapsedMs: clock.elapsedMs() };
}

/** The schedule on a clock that may be set. */
class Calendar {
  readonly #cron: Cron;
  readonly #clock: Clock;
  #last: { readonly due: Date; readonly notBeforeElapsedMs: number } | null = null;

  constructor(cron: Cron, clock: Clock) {
    this.#cron = cron;
    this.#clock = clock;
  }

  fired(due: Date): void {
    const pauseMs = (this.#cron.nextRun(due)?.getTime() ?? Infinity) - due.getTime();
    this.#last = { due, notBeforeElapsedMs: this.#clock.elapsedMs() + pauseMs * PAUSE_PART };
  }

  next(afterMs: number): Date | null {
    let next = this.#cron.nextRun(new Date(afterMs));
    while (next !== null && this.#isRepetition(next)) next = this.#cron.nextRun(next);
    return next;
  }

  /** The schedule's first time after this one, whether it has fired or not. */
  after(ms: number): number | null {
    return this.#cron.nextRun(new Date(ms))?.getTime() ?? null;
  }

  /** The schedule's time that lies `back` times before its latest one up to `ms`. */
  before(ms: number, back: number): number | null {
    const times = this.#cron.previousRuns(back + 1, new Date(Math.floor(ms / 1000) * 1000 + 1));
    return times[back]?.getTime() ?? null;
  }

  #isRepetition(due: Date): boolean {
    if (this.#last === null || due > this.#last.due) return false;
    const leftMs = due.getTime() - this.#clock.now();
    return this.#clock.elapsedMs() + leftMs < this.#last.notBeforeElapsedMs;
  }
}

function scheduleFault(schedule: string): string | null {
  try {
    new Cron(schedule, { paused: true });
    return null;
  } catch (error) {
    return `a cron pattern: five fields, six with seconds first, or a nickname such as @hourly (${messageOf(error)})`;
  }
}
