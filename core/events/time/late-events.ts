/** Says why events are late, and what helps. It is a guess, so it only reports. */

import { countText, spanText } from '../../kit/findings/finding.ts';
import { isoTime } from '../../kit/iso-time.ts';
import type { InputLag } from './input-lags.ts';

/** As long as a discard counts for the finding. */
const RECENT_MS = 600_000;
const HALF_LIFE_MS = 60_000;
const NAME_CHARS_MAX = 80;
/** A few events that are this many times as late as all others are another story, such as a date of 1970. */
const OUTLIERS = { factor: 10, shareMax: 0.1 };
const DAY_MS = 86_400_000;
const ROUND_DAYS = [1, 2, 3, 7, 14, 31, 62, 92, 183];
const YEAR_MS = 366 * DAY_MS;
const ROUND_MS = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200]
  .map((seconds) => seconds * 1000)
  .concat(ROUND_DAYS.map((days) => days * DAY_MS));

export interface NamedEvent {
  readonly id: string;
  readonly key: string | null;
  readonly timeMs: number;
  /** By the system clock. */
  readonly arrivedMs: number;
}

/** A late event, and its partition's clock at that moment. */
export interface Lateness {
  readonly late: NamedEvent;
  /** The newest event. Null if it came before this process had the partition. */
  readonly mover: NamedEvent | null;
  readonly newestMs: number;
  readonly watermarkMs: number;
  readonly outOfOrderMs: number;
  readonly idleMs: number | null;
  /** `advanceTime` has passed the event. */
  readonly isAdvanced: boolean;
}

interface Facts extends Lateness {
  /** The input of a merge whose lag explains it. */
  readonly lag: InputLag | undefined;
}

interface Reason {
  /** Whether its advice is a value that has to cover the late events. */
  readonly needsCover?: true;
  applies(facts: Facts): boolean;
  /** @param gapMs  how far such events are behind the newest one */
  cause(facts: Facts, gapMs: number): string;
  advice(facts: Facts, gapMs: number): string;
}

/** The first row that applies counts. */
const REASONS = {
  seconds: {
    applies: ({ late }) => looksLikeSeconds(late.timeMs),
    cause: () => 'their times look like Unix seconds, which were taken for milliseconds',
    advice: () => 'Multiply those times by 1000',
  },
  advanced: {
    applies: (facts) => facts.isAdvanced || (facts.idleMs === null && isInOrder(facts)),
    cause: ({ watermarkMs }) =>
      `events advance, or an earlier setting, has moved the watermark to ${isoTime(watermarkMs)}`,
    advice: () => 'Advance the time only when no earlier event will come',
  },
  idle: {
    applies: isInOrder,
    cause: ({ idleMs, watermarkMs }) =>
      `during a silence, idleMs (${idleMs}) has moved the watermark to ${isoTime(watermarkMs)}`,
    advice: () => 'Raise `idleMs` above the longest time for which your source holds events back',
  },
  clock: {
    // A forecast is ahead on purpose, and so are its late events.
    applies: (facts) => Math.abs(facts.late.timeMs - facts.late.arrivedMs) < aheadMsOf(facts) / 2,
    cause: (facts) => `${moveText(facts)}, which was ${lengthText(aheadMsOf(facts))} ahead of this machine's clock`,
    advice: (facts) =>
      `Correct that sender's clock. Set \`aheadMs\` to ${roundedDown(aheadMsOf(facts) / 2)}, so that such an event is discarded, and makes no others late`,
  },
  input: {
    needsCover: true,
    applies: ({ lag }) => lag !== undefined,
    cause: (facts, gapMs) =>
      `the input ${facts.lag?.topic} lags up to ${lengthText(gapMs)} behind ${facts.lag?.leader}, where ${moveText(facts)}`,
    advice: ({ lag }, gapMs) =>
      `Find out why the producer of topic ${lag?.topic} is behind. If that is usual, raise \`outOfOrderMs\` to ${roundedUp(gapMs)}`,
  },
  order: {
    needsCover: true,
    applies: () => true,
    cause: (facts, gapMs) => `${moveText(facts)}, and the late events are up to ${lengthText(gapMs)} older`,
    advice: (_, gapMs) =>
      `If that time is wrong, correct its sender's clock. If such delays are usual, and every result may wait that long, raise \`outOfOrderMs\` to ${roundedUp(gapMs)}. A single import needs neither`,
  },
} as const satisfies Record<string, Reason>;

type ReasonName = keyof typeof REASONS;
const REASON_NAMES = Object.keys(REASONS) as readonly ReasonName[];

export interface JudgedLateness extends Facts {
  readonly reason: ReasonName;
  readonly atMs: number;
}

interface Explanation {
  readonly cause: string;
  readonly advice: string;
}

/** The late events that one value of `outOfOrderMs` is the first to cover. */
interface Band {
  count: number;
  worst: JudgedLateness;
}

/** An operator's late events of one reason, since it last had none for `RECENT_MS`. */
class Series {
  last: JudgedLateness;
  #weight = 0;
  /** By that value. */
  readonly #bands = new Map<number, Band>();
  /** What the last line in the log has covered. */
  #logged: { readonly usualMs: number; readonly allMs: number };

  /** @param before  an earlier series, whose lines are still in the log */
  constructor(first: JudgedLateness, before: Series | undefined) {
    const coverMs = roundedUp(gapMsOf(first));
    this.last = first;
    this.#logged = before === undefined ? { usualMs: coverMs, allMs: coverMs } : before.#logged;
  }

  add(one: JudgedLateness): void {
    const coverMs = roundedUp(gapMsOf(one));
    const band = this.#bands.getOrInsertComputed(coverMs, () => ({ count: 0, worst: one }));
    band.count += 1;
    if (gapMsOf(one) >= gapMsOf(band.worst)) band.worst = one;
    this.#weight = this.weightAt(one.atMs) + 1;
    this.last = one;
  }

  /** Counts its events, the older ones for less, so that a new reason soon outweighs an old one. */
  weightAt(nowMs: number): number {
    return this.#weight * 0.5 ** ((nowMs - this.last.atMs) / HALF_LIFE_MS);
  }

  explain(): Explanation {
    const { cause, advice, needsCover }: Reason = REASONS[this.last.reason];
    const { usual, worst, outliers } = this.#split();
    const [example, gapMs] = [needsCover ? usual : this.last, gapMsOf(usual)];
    const further = `Another ${countText(outliers, 'event')} with a time up to ${lengthText(gapMsOf(worst))} older, which may be wrong, would need ${roundedUp(gapMsOf(worst))}: ${lateText(worst)}`;
    return {
      cause: `${cause(example, gapMs)}. For example, ${lateText(example)}`,
      advice: advice(example, gapMs) + (needsCover && outliers > 0 ? `. ${further}` : ''),
    };
  }

  /** @returns whether the log's advice has become too low. It then counts as replaced */
  takeCorrection(): boolean {
    const { needsCover }: Reason = REASONS[this.last.reason];
    const { usual, worst } = this.#split();
    const [usualMs, allMs] = [roundedUp(gapMsOf(usual)), roundedUp(gapMsOf(worst))];
    if (!needsCover || (usualMs <= this.#logged.usualMs && allMs <= this.#logged.allMs)) return false;
    this.#logged = { usualMs: Math.max(usualMs, this.#logged.usualMs), allMs: Math.max(allMs, this.#logged.allMs) };
    return true;
  }

  /** Finds the worst event, and the worst that is no outlier. */
  #split(): { readonly usual: JudgedLateness; readonly worst: JudgedLateness; readonly outliers: number } {
    const bands = [...this.#bands.values()].sort((a, b) => gapMsOf(b.worst) - gapMsOf(a.worst));
    const outliersMax = OUTLIERS.shareMax * bands.reduce((sum, { count }) => sum + count, 0);
    const worst = bands[0]?.worst ?? this.last;
    let [usual, outliers, above, before] = [worst, 0, 0, worst];
    for (const band of bands) {
      if (above > outliersMax) break;
      if (gapMsOf(before) > OUTLIERS.factor * gapMsOf(band.worst)) [usual, outliers] = [band.worst, above];
      above += band.count;
      before = band.worst;
    }
    return { usual, worst, outliers };
  }
}

export class LateEvents {
  /** By the operator's position. */
  readonly #series: Map<ReasonName, Series>[] = [];
  /** By topic. */
  readonly #lags = new Map<string, InputLag & { readonly atMs: number }>();

  onInputLag(lag: InputLag, atMs: number): void {
    this.#lags.set(lag.topic, { ...lag, atMs });
  }

  /** @param at  the operator's position */
  add(at: number, lateness: Lateness, atMs: number): JudgedLateness {
    const fitting = [...this.#lags.values()].filter(
      (one) => atMs - one.atMs < RECENT_MS && one.lagMs >= gapMsOf(lateness) / 2,
    );
    const facts = { ...lateness, lag: fitting.toSorted((a, b) => a.lagMs - b.lagMs)[0] };
    const judged = { ...facts, atMs, reason: REASON_NAMES.find((name) => REASONS[name].applies(facts)) ?? 'order' };
    const byReason = this.#series[at] ?? new Map<ReasonName, Series>();
    const known = byReason.get(judged.reason);
    const series = known !== undefined && atMs - known.last.atMs < RECENT_MS ? known : new Series(judged, known);
    this.#series[at] = byReason.set(judged.reason, series);
    series.add(judged);
    return judged;
  }

  /** Goes by the reason that most of the recent ones have. Null if there are none. */
  explain(at: number, nowMs: number): Explanation | null {
    const recent = [...(this.#series[at]?.values() ?? [])].filter(({ last }) => nowMs - last.atMs < RECENT_MS);
    return recent.sort((a, b) => b.weightAt(nowMs) - a.weightAt(nowMs))[0]?.explain() ?? null;
  }

  /** Lines for the log, where its advice does not cover the events that have come since. Each is returned once. */
  takeCorrections(at: number): readonly string[] {
    const outdated = [...(this.#series[at]?.values() ?? [])].filter((one) => one.takeCorrection());
    return outdated.map((one) => one.explain()).map(({ cause, advice }) => `${cause}. ${advice}`);
  }
}

/** As milliseconds, such a time is early in 1970. As seconds, it is between 2001 and 2100. */
export function looksLikeSeconds(timeMs: number): boolean {
  return timeMs < 4.1e9 && timeMs >= 1e9;
}

/** For the log. */
export function lineOf(one: JudgedLateness): string {
  const { cause, advice }: Reason = REASONS[one.reason];
  return `${cause(one, gapMsOf(one))}. For example, ${lateText(one)}. ${advice(one, gapMsOf(one))}`;
}

function gapMsOf({ newestMs, late }: Lateness): number {
  return newestMs - late.timeMs;
}

/** No event has made it late. */
function isInOrder(facts: Lateness): boolean {
  return gapMsOf(facts) <= facts.outOfOrderMs;
}

function aheadMsOf({ mover }: Lateness): number {
  return mover === null ? 0 : mover.timeMs - mover.arrivedMs;
}

function moveText({ mover, newestMs }: Lateness): string {
  const name = mover === null ? 'an earlier event' : nameOf(mover);
  return `${name} has moved the watermark with its time ${isoTime(newestMs)}`;
}

function lateText({ late }: Lateness): string {
  return `${nameOf(late)} is from ${isoTime(late.timeMs)}`;
}

function nameOf({ id, key }: NamedEvent): string {
  const event = `event ${id.slice(0, NAME_CHARS_MAX)}`;
  return key === null ? event : `${event} of key ${JSON.stringify(key.slice(0, NAME_CHARS_MAX))}`;
}

function lengthText(ms: number): string {
  if (ms >= 10 * DAY_MS) return countText(Math.round(ms / DAY_MS), 'day');
  return ms < 1000 ? `${Math.round(ms)} ms` : spanText(ms);
}

/** With some room, because the next events may be later still. There are few such values, because each may cost a line in the log. */
export function roundedUp(ms: number): number {
  return ROUND_MS.find((one) => one > ms) ?? YEAR_MS * 2 ** Math.max(0, Math.floor(Math.log2(ms / YEAR_MS)) + 1);
}

/** An event may be ahead by that much and still move the watermark, so it is at most a minute. */
function roundedDown(ms: number): number {
  return ROUND_MS.findLast((one) => one <= Math.min(ms, 60_000)) ?? Math.floor(ms);
}
