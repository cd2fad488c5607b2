/**
 * The work of every backfill, whether a command or a deploy has started it:
 *
 *     read the stored events ─▶ follow the stream until little is left ─▶ write a piece at a cut (switch.ts) ─▶ … ─▶ close letters, clean up
 *
 * The stream stands still only for one piece. What has an open dead letter is left out, because its redrive will count it.
 */

import type { IsCounted } from '../../../core/events/results/set-aside.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { countedBy } from './counted-letters.ts';
import { FailedEvents, type OpenLetters } from './failed-events.ts';
import type { Cut, LiveStream } from './live.ts';
import type { Plan } from './plan.ts';
import { Reader } from './reader.ts';
import { Shadow } from './shadow.ts';
import { type Command, Switch } from './switch.ts';

/** How long the stream stands still for one piece, beside one commit and the events of one short round. */
const PIECE_MS = 100;
const SHORT_ROUND_MS = 100;
/** Each round that is not short doubles what counts as short, up to this. */
const SHORT_ROUND_MS_MAX = 1600;
/** A backfill may be no faster than the live events. Somebody waits for that of a command, so it then holds the stream up. */
const COMMAND_ROUNDS_MAX = 8;
const WAIT_MS = 200;

export interface BackfillServices {
  readonly letters: OpenLetters;
  /** Never rejects. */
  readonly closeSetAside: (pipeline: string, isCounted: IsCounted) => Promise<void>;
}

/** What the two ways to start a backfill decide for themselves. */
export interface Starter {
  /** Null for a deploy. */
  readonly command: Command | null;
  readonly skipFailed: boolean;
  readonly signal: AbortSignal;
  /** Ends the backfill. */
  interrupt(cause: string): void;
  /** The backfill has come as far as this cut. */
  onFollowed?(cut: Cut): Promise<void>;
  /** Called while the stream runs, before each piece. */
  beforePiece?(): Promise<void>;
  /** Called while it stands still. @param obstacle  why nothing was written. Null after a piece */
  afterPiece(obstacle: string | null): void;
}

export class Computation {
  readonly plan: Plan;
  readonly shadow: Shadow;
  readonly failed: FailedEvents;
  readonly switch: Switch;
  readonly #live: LiveStream;
  readonly #services: BackfillServices;
  readonly #starter: Starter;
  readonly #reader: Reader;
  #obstacle: string | null = null;

  constructor(live: LiveStream, plan: Plan, services: BackfillServices, starter: Starter) {
    const { signal, skipFailed, command } = starter;
    const onRedriven = (cause: string): void => starter.interrupt(cause);
    const failed = new FailedEvents(live.name, { letters: services.letters, branch: plan.branch, onRedriven });
    this.plan = plan;
    this.failed = failed;
    this.shadow = new Shadow(live, plan, {
      skipFailed,
      onSkipped: (id) => failed.onSkipped(id),
      leavesOut: (result) => failed.hasResult(result),
      signal,
    });
    this.switch = new Switch(live, { plan, shadow: this.shadow, command });
    this.#live = live;
    this.#services = services;
    this.#starter = starter;
    this.#reader = new Reader(live, plan, signal);
  }

  get progress(): Reader['progress'] {
    return this.#reader.progress;
  }

  /** For its notice. */
  get phase(): string {
    const { done, total } = this.progress;
    if (this.#obstacle !== null) return `it waits, because ${this.#obstacle}`;
    if (this.switch.hasBegun) return 'it writes the values';
    return `it has read ${Math.floor((100 * done) / Math.max(1, total))}% of its events`;
  }

  async run(): Promise<void> {
    try {
      await this.shadow.open();
      await this.#writeValues();
      await this.#finish();
    } finally {
      await this.#reader.close();
      await this.shadow.close();
    }
  }

  async #writeValues(): Promise<void> {
    const { signal } = this.#starter;
    while (!this.switch.hasValues) {
      const hadEvents = await this.#approach();
      await this.#starter.beforePiece?.();
      await this.#live.whileStill((cut) => this.#writePiece(cut), signal);
      if (!this.switch.hasValues && (hadEvents || this.#obstacle !== null))
        await this.#live.services.seams.clock.wait(this.#obstacle === null ? PIECE_MS : WAIT_MS, signal);
    }
  }

  async #finish(): Promise<void> {
    const [live, { signal }] = [this.#live, this.#starter];
    const switched = this.switch.switched as NonNullable<Switch['switched']>;
    const isCounted = countedBy(live, { plan: this.plan, ...switched, uncounted: this.shadow.uncounted });
    if ((await this.#services.letters.count(live.name)).setAside > 0)
      await this.#services.closeSetAside(live.name, isCounted);
    while (!this.switch.isFinished) await live.whileStill((cut) => this.switch.write(cut, 0, signal), signal);
  }

  async #writePiece(cut: Cut): Promise<void> {
    const { signal } = this.#starter;
    this.#obstacle = await this.#live.obstacleAt(cut, signal);
    if (this.#obstacle === null) {
      await this.#follow(cut);
      await this.switch.write(cut, PIECE_MS, signal);
    }
    this.#starter.afterPiece(this.#obstacle);
    signal.throwIfAborted();
  }

  /** Follows the running stream until little is left. @returns whether there were new events */
  async #approach(): Promise<boolean> {
    const { clock } = this.#live.services.seams;
    const doneBefore = this.progress.done;
    for (let round = 1; ; round += 1) {
      const cut = await this.#live.whileStill((now) => now, this.#starter.signal);
      const startMs = clock.elapsedMs();
      await this.#follow(cut);
      const isShort = clock.elapsedMs() - startMs < Math.min(SHORT_ROUND_MS * 2 ** (round - 1), SHORT_ROUND_MS_MAX);
      if (isShort || (this.#starter.command !== null && round === COMMAND_ROUNDS_MAX))
        return this.progress.done > doneBefore;
    }
  }

  async #follow(cut: Cut): Promise<void> {
    const { shadow, failed } = this;
    const { signal } = this.#starter;
    await raceAbort(failed.update(), signal);
    signal.throwIfAborted();
    shadow.follow(cut);
    for await (const events of this.#reader.upTo(cut.positions))
      await shadow.apply(events.filter((one) => !failed.has(one)));
    await shadow.advance(cut.watermarks);
    await this.#starter.onFollowed?.(cut);
  }
}
