/**
 * The clock for a test ensemble's sessions and znodes. When a test advances it, sessions without a client expire,
 * unused containers and TTL znodes are removed, and mtimes move forward. By default it also runs in real time; with a
 * `VirtualClock`, it moves only with that clock. Client pings, client retries and replica heartbeats always use real
 * time.
 */

import type { SessionId } from '../../core/kit/ids.ts';
import type { Supervisor } from '../ensemble/replicas.ts';
import { wallMs } from '../kit/clock.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** The replicas simulate every tick, which takes a few seconds for this long. */
const ADVANCE_MS_MAX = 31 * 24 * 3_600_000;

interface TestClockParts {
  readonly supervisor: Pick<Supervisor, 'replicas' | 'control' | 'clockAheadMs'>;
  readonly virtual: VirtualClock | null;
  /** The clock's time when the ensemble started; null without a virtual clock. */
  readonly heldAtMs: number | null;
  /** Whether the session's client has lost its connection; its replica may not know yet. */
  readonly isCutOff: (session: SessionId) => boolean;
}

/** The time of a test ensemble, which you can advance. */
export class TestClock {
  readonly #supervisor: TestClockParts['supervisor'];
  readonly #virtual: VirtualClock | null;
  readonly #heldAtMs: number | null;
  readonly #isCutOff: (session: SessionId) => boolean;
  readonly #leave: () => void;
  /** Fractions of milliseconds that the virtual clock has advanced, but the ensemble has not: mtimes are whole. */
  #owedMs = 0;

  /** @internal Use `TestEnsemble.clock`. */
  constructor({ supervisor, virtual, heldAtMs, isCutOff }: TestClockParts) {
    this.#supervisor = supervisor;
    this.#virtual = virtual;
    this.#heldAtMs = heldAtMs;
    this.#isCutOff = isCutOff;
    this.#leave = virtual?.follow((ms) => this.#follow(ms)) ?? (() => {});
  }

  /**
   * The current time in milliseconds since 1970, which a write would get as its mtime.
   *
   * @example
   * const before = ensemble.clock.now();
   * await ensemble.clock.advance(60_000);
   * ensemble.clock.now() - before >= 60_000; // → true
   */
  now(): number {
    return (this.#heldAtMs ?? wallMs()) + this.aheadMs;
  }

  /**
   * The total milliseconds by which the clock has been advanced.
   *
   * @example
   * await ensemble.clock.advance(60_000);
   * ensemble.clock.aheadMs; // → 60000
   */
  get aheadMs(): number {
    return this.#supervisor.clockAheadMs;
  }

  /**
   * Advances the time on all running replicas. Sessions with a connected client stay alive, and the others age.
   * Resolves once the leader has committed the resulting changes; followers may lag briefly. With a `VirtualClock`,
   * everything on that clock advances.
   * @param ms  a whole number of milliseconds, up to 31 days
   * @throws RangeError for any other value
   *
   * @example
   * await client.create('/job', null, { mode: 'ephemeral' });
   * await ensemble.cut({ client });
   * await ensemble.clock.advance(60_000);
   * const other = ensemble.client();
   * await other.sync('/');
   * await other.exists('/job'); // → null
   */
  async advance(ms: number): Promise<void> {
    if (!Number.isSafeInteger(ms) || ms < 0 || ms > ADVANCE_MS_MAX) {
      throw new RangeError(`expected 0 to ${ADVANCE_MS_MAX} whole milliseconds to advance a clock, found ${ms}`);
    }
    await (this.#virtual === null ? this.#advanceReplicas(ms) : this.#virtual.advance(ms));
  }

  /**
   * Stops following the `VirtualClock`, which freezes the ensemble's time. `TestEnsemble.close` calls it. Idempotent.
   *
   * @example
   * const clock = new VirtualClock();
   * const held = await startTestEnsemble({ replicas: 1, clock });
   * held.clock.detach();
   * await clock.advance(1000);
   * held.clock.aheadMs; // → 0
   * await held.close();
   */
  detach(): void {
    this.#leave();
  }

  async #follow(ms: number): Promise<void> {
    const totalMs = this.#owedMs + ms;
    const wholeMs = Math.floor(totalMs);
    this.#owedMs = totalMs - wholeMs;
    for (let leftMs = wholeMs; leftMs > 0; leftMs -= ADVANCE_MS_MAX)
      await this.#advanceReplicas(Math.min(leftMs, ADVANCE_MS_MAX));
  }

  async #advanceReplicas(ms: number): Promise<void> {
    const alive = this.#supervisor.replicas.filter(({ isAlive }) => isAlive);
    const links = await Promise.all(alive.map(({ id }) => this.#supervisor.control(id)));
    const connected: SessionId[] = (await Promise.all(links.map((link) => link.call('sessions')))).flat();
    const sessions = connected.filter((session) => !this.#isCutOff(session));
    this.#supervisor.clockAheadMs += ms;
    await Promise.all(links.map((link) => link.call('advance', ms, sessions)));
  }
}
