/** Follows a key's stream. A commit only wakes its readers, and each reads on from its own position, so nothing is queued for them. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  ENDED,
  endVanished,
  holdOf,
  isHeldAt,
  openStream,
  openWholeStream,
  type Reader,
  readStream,
  type StreamEnd,
  type StreamHold,
  type StreamItem,
  type StreamPage,
  type WholeStreamOptions,
} from '../../../../core/events/key-streams/stream-reader.ts';
import { parseKeyRecord } from '../../../../core/events/state/key-record.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { KeyStates } from '../../base/state/key-states.ts';

export interface Whole extends WholeStreamOptions {
  /** Adds a `StreamHold` whenever the status becomes `held`, or stops being so. */
  readonly holds?: boolean | undefined;
  /**
   * Looks at the key's events that were stored before the stream began. One of them may start its work again.
   * @param hasEnded  whether its committed status is an end
   * @returns its status after them, if that is known. Null once they are handled
   */
  expected(hasEnded: boolean): Promise<{ readonly status: string | undefined } | null>;
}

/** Cold. Continues across reloads, and completes when the pipeline is removed or closed. */
export function followChunks(
  keys: KeyStates,
  key: string,
  after: string | null,
  clock: Clock,
  whole?: Whole,
): Observable<StreamItem | StreamHold | StreamEnd> {
  return new Observable((subscriber) => {
    const due = { added: false, removed: false, status: false };
    let wake = (): void => {};
    const emit = ({ items, reader, hasMore }: StreamPage): Reader => {
      for (const item of items) subscriber.next(item);
      due.added ||= hasMore;
      return reader;
    };
    const changed = (): Promise<void> => new Promise((resolve) => (wake = resolve));
    const checks = new EndChecks(keys, key, whole, after);
    const end = (data: string): void => {
      subscriber.next({ id: ENDED, task: null, type: 'ended', data });
      subscriber.complete();
    };
    const follow = async (): Promise<void> => {
      // The chunks that the key has now may be those of a run that is about to be replaced.
      for (let start = await checks.start(); start !== 'open'; start = await checks.start()) {
        if (start !== 'wait') return end(start.endsAs);
        if (!due.status) await changed();
        due.status = false;
      }
      let reader = emit(
        await keys.query((records) => (whole ? openWholeStream : openStream)(records, key, after, clock.now())),
      );
      let isHeld = isHeldAt(after);
      due.status = whole !== undefined;
      while (!subscriber.closed) {
        if (due.added) {
          await takeTurn(clock);
          due.added = false;
          const page = await keys.query((records) => readStream(records, reader), 'local');
          reader = emit(page);
          // A reader that lags must not outrun its connection.
          if (page.hasMore) await nextTurn();
        } else if (due.removed) {
          due.removed = false;
          if (reader.open.size > 0) reader = emit(await keys.query((records) => endVanished(records, reader)));
        } else if (due.status) {
          due.status = false;
          await checks.start();
          const { isCaughtUp } = checks;
          // In one read, so that no chunk is left behind.
          const [status, isGone, page] = await keys.query(
            (records) => [checks.statusIn(records), checks.isGoneIn(records), readStream(records, reader)] as const,
          );
          reader = emit(page);
          due.status ||= page.hasMore;
          if (page.hasMore || (checks.isEnd(status) && !isCaughtUp)) continue;
          if (checks.isEnd(status)) return end(status);
          if (whole?.holds === true && !isGone && isHeld !== (status === 'held')) {
            isHeld = !isHeld;
            subscriber.next(holdOf(reader, isHeld));
          }
          if (!isGone) continue;
          // An erased key has no status to end with.
          emit(await keys.query((records) => endVanished(records, reader)));
          subscriber.complete();
        } else await changed();
      }
    };
    const changes = keys.streamChanges$(key).subscribe({
      next(change) {
        due.added = true;
        due[change] = true;
        wake();
      },
      error: (error) => subscriber.error(error),
      complete: () => subscriber.complete(),
    });
    const onState = (): void => {
      due.status = true;
      wake();
    };
    if (whole) changes.add(keys.touches$(key).subscribe({ next: onState, error: (error) => subscriber.error(error) }));
    if (whole) changes.add(keys.awaitEnd(key));
    if (!subscriber.closed) follow().catch((error: unknown) => subscriber.error(error));
    return changes;
  });
}

/** Decides when a whole stream ends. */
class EndChecks {
  readonly #keys: KeyStates;
  readonly #key: string;
  readonly #whole: Whole | undefined;
  /** Whether the committed status counts. A reader that reconnects has waited for that before. */
  #isCaughtUp: boolean;
  #hasExisted = false;

  constructor(keys: KeyStates, key: string, whole: Whole | undefined, after: string | null) {
    this.#keys = keys;
    this.#key = key;
    this.#whole = whole;
    this.#isCaughtUp = whole === undefined || after !== null;
  }

  /** What a new reader does: it reads the key's chunks, waits for a change, or gets only the end that a stored cancel makes certain. */
  async start(): Promise<'open' | 'wait' | { readonly endsAs: string }> {
    if (this.#isCaughtUp) return 'open';
    const status = await this.#keys.query((records) => this.statusIn(records));
    const expected = (await this.#whole?.expected(this.isEnd(status))) ?? null;
    this.#isCaughtUp = expected === null || (this.isEnd(status) && expected.status === status);
    if (this.#isCaughtUp) return 'open';
    if (this.isEnd(expected?.status)) return { endsAs: expected.status };
    return this.isEnd(status) ? 'wait' : 'open';
  }

  /** Whether the key's earlier events are handled, or leave its end as it is. `start` finds that out. */
  get isCaughtUp(): boolean {
    return this.#isCaughtUp;
  }

  statusIn(records: KeyStore): string | undefined {
    const status = parseKeyRecord(records.key(this.#key)?.text ?? null).labels?.status;
    this.#hasExisted ||= status !== undefined;
    return status;
  }

  isEnd(status: string | undefined): status is string {
    return status !== undefined && this.#whole?.untilStatus.includes(status) === true;
  }

  /** A key is gone only if `statusIn` has seen it before. */
  isGoneIn(records: KeyStore): boolean {
    return this.#hasExisted && records.key(this.#key)?.text == null;
  }
}
