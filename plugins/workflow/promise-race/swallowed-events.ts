/**
 * Finds an event that may never have reached `run`, because a wait that has lost a `Promise.race` took it from a later wait (E339).
 *
 * Inside a helper function, such a loser looks like a wait that `Promise.all` still needs. So this is a guess. It only holds a run
 * that is about to end, and a retry overrules it.
 */

import { isDeepStrictEqual } from 'node:util';
import { propertiesOf } from '../../runs/errors.ts';
import { labelOf } from '../../runs/run-state.ts';
import type { Replay, Request } from '../replay/replay.ts';
import { Wait } from '../steps/waits.ts';

interface Rivals {
  /** The earlier wait, which has taken an event. */
  readonly taker: Wait;
  /** The later wait, which has none. */
  readonly starved: Wait;
}

const WAYS_OUT = {
  return: 'A retry lets the run return its result',
  fail: 'A retry lets the run fail, and undoes its steps. To keep them, cancel it with undo: false',
} as const;

/** Call it once `run` has returned or thrown. @returns why the run must be held, if it must */
export function findSwallowedEvent(replay: Replay, ending: keyof typeof WAYS_OUT): string | undefined {
  const waits = [...replay.requests.values()].filter((request) => request instanceof Wait);
  let rivals = findUnclearRivals(waits);
  // A failure undoes the run's steps, so weaker signs count too.
  if (ending === 'fail') rivals ??= findStarvedBy(unheardWaits(replay, waits), waits);
  if (rivals === undefined) return undefined;
  const { taker, starved } = rivals;
  const found = `${labelOf(taker)} has taken event ${JSON.stringify(eventOf(taker).id)}, and ${labelOf(starved)} got none`;
  const fix = 'If the first has lost a Promise.race, run has missed that event: use race from the context';
  return `${found}. ${fix}. ${WAYS_OUT[ending]}`;
}

/** Two waits for the same event were open at once, and only the earlier one got an event. */
function findUnclearRivals(waits: readonly Wait[]): Rivals | undefined {
  const lastTakers = new Map<string, Wait>();
  for (const wait of waits) {
    const { signature, isUnclearRepeat, mayHaveLost } = wait.raced;
    const taker = lastTakers.get(signature);
    if (mayHaveLost && hasUnreportedEvent(wait)) lastTakers.set(signature, wait);
    if (taker === undefined || !isUnclearRepeat || hasEvent(wait)) continue;
    if (orderOf(taker) > wait.askedAfter) return { taker, starved: wait };
  }
  return undefined;
}

/** A loser can also take its event between two rounds of a loop, or from a wait with another `match`. */
function findStarvedBy(takers: ReadonlySet<Wait>, waits: readonly Wait[]): Rivals | undefined {
  const earlier: Wait[] = [];
  for (const wait of waits) {
    if (takers.has(wait)) earlier.push(wait);
    if (hasEvent(wait)) continue;
    const taker = earlier.find((one) => wouldHaveTaken(wait, one));
    if (taker !== undefined) return { taker, starved: wait };
  }
  return undefined;
}

function wouldHaveTaken(wait: Wait, taker: Wait): boolean {
  const hadEnded = wait.record?.endedAtMs !== undefined && orderOf(wait) < orderOf(taker);
  if (hadEnded || wait.name !== taker.name) return false;
  const data = propertiesOf(eventOf(taker).data);
  return wait.match.every(([name, value]) => isDeepStrictEqual(data[name], value));
}

/** The waits whose events seem to have had no effect on `run`. */
function unheardWaits({ requests, settledUpTo }: Replay, waits: readonly Wait[]): ReadonlySet<Wait> {
  const all = [...requests.values()];
  // The outcomes after which `run` has asked for more, or has ended.
  const effective = new Set(all.map(({ askedAfter }) => askedAfter)).add(settledUpTo);
  const winners = all.filter((request) => request.use.isReceived && effective.has(orderOf(request))).map(orderOf);
  const isUnheard = (wait: Wait): boolean => {
    const order = orderOf(wait);
    if (effective.has(order)) return false;
    if (wait.use.hasLost) return true;
    return wait.raced.wasPlainlyAwaited && winners.some((won) => won > wait.askedAfter && won < order);
  };
  const takers = waits.filter(hasUnreportedEvent);
  // A loser shares its event with the wait that repeats it.
  const heard = new Set(takers.filter((wait) => !isUnheard(wait)).map(arrivalOf));
  return new Set(takers.filter((wait) => !heard.has(arrivalOf(wait))));
}

function hasEvent({ record }: Wait): boolean {
  return record?.result !== undefined;
}

function hasUnreportedEvent(wait: Wait): boolean {
  const { reportedUpTo = 0 } = wait.replay.run.head;
  return hasEvent(wait) && orderOf(wait) > reportedUpTo;
}

function eventOf({ record }: Wait) {
  return propertiesOf(record?.result);
}

function arrivalOf({ record }: Wait): number | undefined {
  return record?.arrival?.number;
}

function orderOf({ record }: Request): number {
  return record?.order ?? 0;
}
