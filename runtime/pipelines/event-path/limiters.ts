/** The named limiters of a process: their timers, their log lines and their status. They outlive reloads. */

import { RefusedError } from '../../../core/events/results/failure.ts';
import type { Limits } from '../../../core/events/scheduling/handling-limits.ts';
import { type LimiterHold, type LimiterMember, SharedLimiter } from '../../../core/events/scheduling/shared-limiter.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { LimiterStatus } from '../base/pipeline-status.ts';
import type { CommitPart } from './commit/commit.ts';

/** A limiter logs one pause in this time. */
const REPEAT_MS = 60_000;
/** A very low rate could ask for more than a timer can wait. */
const ALARM_MAX_MS = 86_400_000;
const MESSAGE_MAX = 500;

interface LimiterUser {
  readonly pipeline: string;
  /** Starts the calls that may start, before it returns. */
  readonly start: () => void;
  /** Ends its memberships. */
  readonly signal: AbortSignal;
}

export class Limiters {
  readonly #seams: Seams;
  readonly #closing: AbortSignal;
  readonly #byName = new Map<string, NamedLimiter>();

  constructor(seams: Seams, closing: AbortSignal) {
    this.#closing = closing;
    this.#seams = seams;
  }

  /** Refuses a result that starts a task with an unknown limiter. That task would wait forever. */
  readonly taskCheck: CommitPart = {
    countOf: () => 0,
    addRecords: ({ result }) => {
      if (result.tasks === undefined) return;
      for (const { name, task } of result.tasks) {
        if (task?.limiter === undefined || this.#byName.get(task.limiter)?.shared.limits) continue;
        throw new RefusedError(`tasks.${name}.limiter: ${missing(task.limiter)}`);
      }
    },
  };

  configure(settings: Readonly<Record<string, Limits>> = {}): void {
    const wanted = new Map(Object.entries(settings));
    for (const name of new Set([...wanted.keys(), ...this.#byName.keys()]))
      this.#named(name).shared.configure(wanted.get(name) ?? null, this.#seams.clock.elapsedMs());
  }

  /** The user joins the limiter when it first asks for it. */
  memberOf(name: string, user: LimiterUser): LimiterMember {
    return this.#named(name).memberOf(user);
  }

  /** Empty if the pipeline has used no limiter. */
  statusOf(pipeline: string): { readonly limiters?: readonly LimiterStatus[] } {
    const limiters = [...this.#byName.values()].flatMap((limiter) => limiter.statusOf(pipeline) ?? []);
    return limiters.length === 0 ? {} : { limiters };
  }

  #named(name: string): NamedLimiter {
    const limiter = this.#byName.get(name) ?? new NamedLimiter(name, this.#seams, this.#closing);
    this.#byName.set(name, limiter);
    return limiter;
  }
}

class NamedLimiter {
  readonly shared = new SharedLimiter(() => this.#serveSoon());
  readonly #name: string;
  readonly #seams: Seams;
  readonly #closing: AbortSignal;
  readonly #members = new Map<LimiterUser, LimiterMember>();
  readonly #logged = { pauses: 0, pauseMs: -Infinity, isMissing: false };
  #alarm: { readonly atMs: number; readonly abort: AbortController } | null = null;
  #isServing = false;

  constructor(name: string, seams: Seams, closing: AbortSignal) {
    this.#closing = closing;
    this.#name = name;
    this.#seams = seams;
  }

  memberOf(user: LimiterUser): LimiterMember {
    const known = this.#members.get(user);
    if (known !== undefined) return known;
    const member = this.shared.join(user.start);
    const leave = (): void => {
      this.#members.delete(user);
      this.shared.leave(member);
      this.#serveSoon();
    };
    this.#members.set(user, member);
    if (user.signal.aborted) leave();
    else user.signal.addEventListener('abort', leave, { once: true });
    return member;
  }

  statusOf(pipeline: string): LimiterStatus | null {
    const [, member] = [...this.#members].find(([user]) => user.pipeline === pipeline) ?? [];
    if (member === undefined) return null;
    const nowMs = this.#seams.clock.elapsedMs();
    const { pause, limits } = this.shared;
    const heldBy = this.shared.holdOf(member, nowMs) ?? (nowMs < pause.untilMs ? 'paused' : null);
    if (heldBy === null && limits === null) return null;
    const detail = heldBy && this.#describe(heldBy, nowMs);
    return { name: this.#name, running: member.running, pauses: pause.count, heldBy, detail };
  }

  #describe(hold: LimiterHold, nowMs: number): string {
    const { limits, pause } = this.shared;
    const limiter = `limiter ${this.#name}`;
    if (hold === 'missing') return `tasks wait, because ${missing(this.#name)}`;
    if (hold === 'concurrent') return `calls wait for ${limiter}, which allows ${limits?.concurrent} at once`;
    if (hold === 'perSecond') return `calls wait for ${limiter}, which allows ${limits?.rate?.perSecond} per second`;
    const seconds = Math.max(1, Math.round((pause.untilMs - nowMs) / 1000));
    return `${limiter} is paused for ${seconds} s: ${pause.message.slice(0, MESSAGE_MAX)}`;
  }

  /** Not at once, because a pipeline is in the middle of a step. */
  #serveSoon(): void {
    if (this.#isServing) return;
    this.#isServing = true;
    queueMicrotask(() => {
      const nowMs = this.#seams.clock.elapsedMs();
      try {
        // Starts nothing during a shutdown: the slots of a closed pipeline would go to one that is about to close.
        this.#setAlarm(this.#closing.aborted ? Infinity : this.shared.serve(nowMs), nowMs);
        this.#log(nowMs);
      } finally {
        this.#isServing = false;
      }
    });
  }

  #setAlarm(atMs: number, nowMs: number): void {
    if (Math.abs(atMs - (this.#alarm?.atMs ?? Infinity)) < 1) return;
    this.#alarm?.abort.abort(null);
    this.#alarm = null;
    if (atMs === Infinity) return;
    const alarm = { atMs, abort: new AbortController() };
    this.#alarm = alarm;
    this.#seams.clock.wait(Math.min(ALARM_MAX_MS, Math.ceil(atMs - nowMs)), alarm.abort.signal).then(
      () => {
        if (this.#alarm === alarm) this.#alarm = null;
        this.#serveSoon();
      },
      () => {}, // replaced
    );
  }

  #log(nowMs: number): void {
    const [{ shared }, logged, { log }] = [this, this.#logged, this.#seams];
    if (shared.pause.count > logged.pauses && nowMs - logged.pauseMs >= REPEAT_MS) {
      logged.pauseMs = nowMs;
      log.warn(this.#describe('paused', nowMs));
    }
    const isMissing = shared.limits === null && [...this.#members.values()].some((one) => shared.holdOf(one, nowMs));
    if (isMissing && !logged.isMissing) log.warn(this.#describe('missing', nowMs));
    Object.assign(logged, { pauses: shared.pause.count, isMissing });
  }
}

function missing(name: string): string {
  return `the configuration has no limiter ${JSON.stringify(name)}: add it to "limiters"`;
}
