/**
 * Writes that take effect exactly once, even if answers are lost. This is the only place that finds out whether a write
 * was applied.
 *
 *     send ──answered──▶ done, or refused
 *      └─no answer─▶ find ──there──▶ done
 *                     └──not there──▶ send again
 *
 * **Guarantee.** `writeOnce` resolves when the write was applied, exactly once. It rejects with the server's refusal only
 *   if the write was not applied and never will be. If the session ends or the caller's signal is aborted before that is
 *   known, it rejects with that reason, and the outcome stays unknown.
 *
 * **Why it holds.** Each write leaves a unique trace in the same transaction: a GUID in a name, a receipt with a number,
 *   or a version together with the data. So the trace exists if and only if the write was applied. Two attempts are never
 *   both applied, for one of these reasons:
 * - Both expect the same version, or create the same znode, so the second is refused. Therefore a refusal after a lost
 *   answer does not show the outcome; only the trace does.
 * - `find` reads after a `sync` of the same session. By then, a request of an earlier connection has been applied, or it
 *   will be refused because the session has moved.
 */

interface TracedWrite<Result> {
  /** Sends the write together with its trace. Fails as calls of the client do, with `applied` in the error. */
  readonly send: () => Promise<Result>;
  /** Looks for the trace. @returns the result of the write; null if there is no trace */
  readonly find: () => Promise<Result | null>;
}

/** Repeats a call until it is answered: how long it waits, and what ends it, is the caller's business. */
export type Repeat = <Result>(call: () => Promise<Result>) => Promise<Result>;

export async function writeOnce<Result>({ send, find }: TracedWrite<Result>, repeat: Repeat): Promise<Result> {
  let isInDoubt = false;
  return await repeat(async () => {
    try {
      return await send();
    } catch (error) {
      const applied = appliedIn(error);
      isInDoubt ||= applied === 'unknown';
      // An error without `applied` is not an answer; the caller has stopped waiting.
      const found = isInDoubt && applied !== null ? await repeat(find) : null;
      if (found === null) throw error;
      return found;
    }
  });
}

function appliedIn(error: unknown): unknown {
  return typeof error === 'object' && error !== null && 'applied' in error ? error.applied : null;
}
