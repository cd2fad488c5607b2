/** Says why events are late, and what helps. It is a guess from the latest ones, so it only reports. */

import { spanText } from '../../kit/findings/finding.ts';
import { isoTime } from '../../kit/iso-time.ts';
import type { InputLag } from './input-lags.ts';

/** As long as a discard counts for the finding. */
const RECENT_MS = 600_000;
/** For each operator. */
const SAMPLES_MAX = 32;
const NAME_CHARS_MAX = 80;
/** An event that is this many times as late as most is another story, such as a date of 1970. */
const OUTLIER_FACTOR = 10;
const DAY_MS = 86_400_000;
const ROUND_MS = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200].map(
  (seconds) => seconds * 1000,
);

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
  applies(facts: Facts): boolean;
  /** @param gapMs  how far such events are behind the newest one */
  cause(facts: Facts, gapMs: number): string;
  advice(facts: Facts, gapMs: number): string;
}

/** The first row that applies counts. */
const REASONS = {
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
    applies: ({ lag }) => lag !== undefined,
    cause: (facts, gapMs) =>
      `the input ${facts.lag?.topic} lags up to ${lengthText(gapMs)} behind ${facts.lag?.leader}, where ${moveText(facts)}`,
    advice: ({ lag }, gapMs) =>
      `Find out why the producer of topic ${lag?.topic} is behind. If that is usual, raise \`outOfOrderMs\` to ${roundedUp(gapMs)}`,
  },
  order: {
    applies: () => true,
    cause: (facts, gapMs) => `${moveText(facts)}, and the late events are up to ${lengthText(gapMs)} older`,
    advice: (_, gapMs) =>
      `If that time is wrong, correct its sender's clock. If such delays are usual, raise \`outOfOrderMs\` to ${roundedUp(gapMs)}. A single import needs neither`,
  },
} as const satisfies Record<string, Reason>;

type ReasonName = keyof typeof REASONS;
const REASON_NAMES = Object.keys(REASONS) as readonly ReasonName[];

export interface JudgedLateness extends Facts {
  readonly reason: ReasonName;
  readonly atMs: number;
}

export class LateEvents {
  /** By the operator's position, the oldest first. */
  readonly #samples: JudgedLateness[][] = [];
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
    const samples = this.#samples[at] ?? [];
    this.#samples[at] = samples;
    if (samples.push(judged) > SAMPLES_MAX) samples.shift();
    return judged;
  }

  /** Goes by the reason that most of the recent ones have. Null if there are none. */
  explain(at: number, nowMs: number): { readonly cause: string; readonly advice: string } | null {
    const recent = this.#samples[at]?.filter(({ atMs }) => nowMs - atMs < RECENT_MS) ?? [];
    const groups = REASON_NAMES.map((name) => recent.filter(({ reason }) => reason === name));
    const [most = []] = groups.sort((a, b) => b.length - a.length);
    const usualMs = most.map(gapMsOf).sort((a, b) => a - b)[most.length >> 1] ?? 0;
    const usual = most.filter((one) => gapMsOf(one) <= Math.max(usualMs, OUTLIER_FACTOR * usualMs));
    const last = usual.at(-1);
    if (last === undefined) return null;
    const { cause, advice }: Reason = REASONS[last.reason];
    const gapMs = Math.max(...usual.map(gapMsOf));
    return { cause: `${cause(last, gapMs)}. For example, ${lateText(last)}`, advice: advice(last, gapMs) };
  }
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
  return ms < 1000 ? `${Math.round(ms)} ms` : spanText(ms);
}

/** With some room, because the next events may be later still. */
function roundedUp(ms: number): number {
  return ROUND_MS.find((one) => one > ms) ?? DAY_MS * (Math.floor(ms / DAY_MS) + 1);
}

/** An event may be ahead by that much and still move the watermark, so it is at most a minute. */
function roundedDown(ms: number): number {
  return ROUND_MS.findLast((one) => one <= Math.min(ms, 60_000)) ?? Math.floor(ms);
}
