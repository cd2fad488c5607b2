/**
 * Waits that lose a `Promise.race`, which cannot close them as `race` does. The loser stays open. If `run` waits for the same event
 * again, as in a loop, the new wait "repeats" the loser, and gets the event that the loser takes. awaited.ts detects the loss.
 */

import { labelOf } from '../../runs/run-state.ts';
import { Mailbox, type Match } from '../replay/open-waits.ts';
import type { Replay, Request } from '../replay/replay.ts';
import type { StoredEvent } from '../stored/records.ts';

type Wait = Request & { readonly timeoutMs: number | undefined; readonly match: Match };

/** By type and `match`: the waits that a new one may repeat, the oldest first. */
export type SimilarWaits = Map<string, Set<RacedWait>>;

export class RacedWait {
  /** Whether `run` asked for this wait while an earlier one was open that may have lost a race. */
  isUnclearRepeat = false;
  /** Whether this is such an earlier wait. */
  mayHaveLost = false;
  /** Whether a plain `await` was waiting when the event came, as in a helper function. */
  wasPlainlyAwaited = false;
  readonly #wait: Wait;
  /** A loser and its repeats share this mailbox, so an event that one of them takes reaches the others. */
  #shared = new Mailbox<Request>();
  /** The loser that this wait repeats. */
  #repeats: Wait | undefined;
  /** The value of `replay.last` when this wait was last repeated. It allows one repeat for each outcome. */
  #repeatedAfter: Request | undefined | null = null;
  readonly #calledAfter: Request | undefined;

  constructor(wait: Wait) {
    this.#wait = wait;
    this.#calledAfter = wait.replay.last;
  }

  /** The same for all waits with one type and `match`. */
  get signature(): string {
    return JSON.stringify([this.#wait.name, this.#wait.match]);
  }

  /** Links it to the wait that it repeats. @returns what `run` gets instead of a new wait, if anything */
  join(all: SimilarWaits): Promise<never> | undefined {
    const { replay } = this.#wait;
    const { signature } = this;
    const similar = all.getOrInsertComputed(signature, () => new Set());
    const unclear: RacedWait[] = [];
    for (const earlier of similar) {
      if (earlier.#isOver) {
        similar.delete(earlier);
        continue;
      }
      if (this.#canRepeat(earlier)) return this.#repeat(earlier, similar);
      if (replay.open.has(earlier.#wait) && !this.#isBeside(earlier)) unclear.push(earlier);
    }
    similar.add(this);
    if (unclear.length === 0) return undefined;
    this.isUnclearRepeat = true;
    for (const earlier of unclear) earlier.mayHaveLost = true;
    this.#warnOfUnclear();
    return undefined;
  }

  /** Whether no later wait can repeat this one any more. */
  get #isOver(): boolean {
    const wait = this.#wait;
    if (wait.hasLost) return true;
    return !wait.replay.open.has(wait) && wait.use.isAwaited && this.#lost === undefined;
  }

  #canRepeat(earlier: RacedWait): boolean {
    if (earlier.#lost === undefined) return false;
    return earlier.#repeatedAfter !== this.#wait.replay.last && !this.#isInOtherItem(earlier.#wait);
  }

  #repeat(earlier: RacedWait, similar: Set<RacedWait>): Promise<never> | undefined {
    const { replay, timeoutMs } = this.#wait;
    const other = earlier.#wait;
    earlier.#repeatedAfter = replay.last;
    // Without timeouts, the open wait can be reused, so a long loop does not pile up waits.
    const hasTimeout = timeoutMs !== undefined || other.timeoutMs !== undefined;
    if (replay.open.has(other) && !hasTimeout) return other.promise;
    this.#shared = earlier.#shared;
    this.#repeats = earlier.#lost;
    similar.delete(earlier);
    similar.add(this);
    return undefined;
  }

  /**
   * An earlier wait inside an async function is open. Either it has lost a `Promise.race`, or a `Promise.all` still needs it. Both
   * programs make the same calls, so we cannot tell. `race` replaces `Promise.race`, so each wait gets its own event.
   * If that leaves this wait without one, swallowed-events.ts holds the run at its end.
   */
  #warnOfUnclear(): void {
    const { replay } = this.#wait;
    const label = labelOf(this.#wait);
    const found = `${label} gets an event only after an earlier wait for the same event has had one`;
    const fix = 'If that wait has lost a Promise.race, its event is lost: use race from the context';
    replay.services.warn('unclear wait', `${found}. ${fix}. Otherwise, tell them apart with match`);
  }

  listen(): void {
    this.#wait.replay.waiting.listen(this.#shared, this.#wait);
  }

  onTaken(taken: StoredEvent): void {
    if (this.#wait.use.hasLost && this.#shared.events.size === 0) this.#report(taken);
    this.#share(taken);
  }

  /** Its schema has rejected the event. */
  onRejected(event: StoredEvent): void {
    if (!this.#shared.events.has(event)) return;
    this.#shared.waits.delete(this.#wait);
    this.#shared = new Mailbox();
    this.#wait.listen?.();
  }

  /** Call it just before `run` gets the event. */
  onRead(taken: StoredEvent): void {
    const { isAwaited, joins, looseEnds } = this.#wait.use;
    this.wasPlainlyAwaited = isAwaited && joins === 0 && looseEnds === 0;
    this.#share(taken);
  }

  #share(taken: StoredEvent): void {
    this.#shared.events.clear();
    this.#wait.replay.waiting.deliver(this.#shared, taken);
  }

  /**
   * The loser that a new wait would repeat: this wait if it has lost a race. If this wait is a repeat that has timed out, it
   * is the original loser, which can still take an event.
   */
  get #lost(): Wait | undefined {
    const wait = this.#wait;
    if (wait.use.hasLost) return wait;
    const passesOn = this.#repeats?.use.hasLost && !wait.replay.open.has(wait) && wait.record?.result === undefined;
    return passesOn ? this.#repeats : undefined;
  }

  /** Whether the earlier wait is surely still wanted. One inside an async function may have lost a race unnoticed. */
  #isBeside(earlier: RacedWait): boolean {
    const [cause, { use }] = [this.#calledAfter, earlier.#wait];
    if (earlier.#calledAfter === cause || earlier.#repeatedAfter === cause || !use.isAwaited) return true;
    return this.#isInOtherItem(earlier.#wait) || (cause !== undefined && use.siblings.includes(cause.use));
  }

  #isInOtherItem({ branches }: Wait): boolean {
    return this.#wait.branches.some((own) => branches.some((other) => other.group === own.group && other !== own));
  }

  /** A lost wait keeps its event for a repeat, so a later wait with another `match` misses it. */
  #report(taken: StoredEvent): void {
    const { waiting, services } = this.#wait.replay;
    const wanted = waiting.waitsFor(taken).filter(({ use }) => !use.hasLost);
    const [rival] = wanted;
    if (wanted.some((wait) => this.#shared.waits.has(wait))) return;
    const found = `${labelOf(this.#wait)} has lost a race, and still takes an event${rival ? ` that ${labelOf(rival)} waits for` : ''}`;
    services.warn('lost wait', `${found}: use race from the context instead of Promise.race`);
  }
}

/** Whether the request has lost a race and has no callbacks left, so that its outcome cannot continue `run`. */
export function isUnheard({ use }: Request): boolean {
  return use.hasLost && use.looseEnds === 0;
}

/** Filters out the open requests that may have lost a race, because leaving those open is not a mistake. */
export function withoutLosers(replay: Replay, requests: readonly Request[]): Request[] {
  const wonAt = requests.length === 0 ? 0 : orderOfLastWinner(replay);
  // `waitFor(type).then(…)` listens for an event that need not come. A wait in `Promise.all` or a helper loses a race unnoticed.
  const mayStayOpen = ({ kind, use, record }: Request) =>
    kind === 'waitFor' && use.isAwaited && (use.awaits === 0 || (record !== undefined && record.order < wonAt));
  return requests.filter((request) => !mayStayOpen(request) && !request.use.hasLost);
}

/** The highest `order` among the requests that may have won a race. */
function orderOfLastWinner({ requests }: Replay): number {
  let last = 0;
  for (const { use, record } of requests.values()) if (use.isReceived) last = Math.max(last, record?.order ?? 0);
  return last;
}
