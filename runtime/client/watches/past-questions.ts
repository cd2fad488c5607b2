/**
 * A session's pending history requests. The reply to such a request is only a receipt, and the result comes in a
 * separate frame. Each is settled once. A lost connection fails them all, because the server forgets them.
 */

import {
  type HistoryQuestion,
  type PastAnswer,
  readCompaction,
  readPastAnswer,
} from '../../../core/ensemble/history/past-records.ts';
import {
  CompactedError,
  EnsembleError,
  errorFromZkCode,
  type OutcomeCode,
  zkCodeOf,
} from '../../../core/kit/errors.ts';
import type { JuteReader } from '../../../core/kit/jute-reader.ts';
import type { Settlement } from '../session/pending-request.ts';

interface OpenQuestion {
  readonly question: HistoryQuestion;
  /** The path for error messages, or null. */
  readonly path: string | null;
  readonly settlement: Settlement<PastAnswer>;
}

export class PastQuestions {
  readonly #open = new Map<number, OpenQuestion>();
  #nextId = 1;

  /** @returns the question's id on the wire */
  add(question: OpenQuestion): number {
    const id = this.#nextId++;
    this.#open.set(id, question);
    return id;
  }

  /** Drops a request that its caller has aborted. */
  remove(id: number): void {
    this.#open.delete(id);
  }

  /** @param reader  positioned after the header @throws JuteError */
  onAnswer(reader: JuteReader, error: number): void {
    const id = reader.readLong();
    const asked = this.#open.get(id);
    this.#open.delete(id);
    if (asked === undefined) return;
    const { question, path, settlement } = asked;
    if (error !== 0) settlement.reject(refusal(reader, error, path));
    else settlement.resolve(readPastAnswer(question, reader));
  }

  failAll(code: OutcomeCode, detail: string | null): void {
    const all = [...this.#open.values()];
    this.#open.clear();
    for (const { path, settlement } of all) settlement.reject(new EnsembleError(code, path, detail));
  }
}

function refusal(reader: JuteReader, error: number, path: string | null): EnsembleError {
  if (error === zkCodeOf('COMPACTED')) return new CompactedError(path, readCompaction(reader));
  return errorFromZkCode(error, path, reader.readString());
}
