/** How jobs and workflows tell the runtime what the user's code has done, for the hook `attempted` and the metrics. */

export interface Watched {
  /** The runtime adds it to each call and task, but only while attempts are watched. */
  readonly watch?: Watch;
}

export interface Watch {
  /** Runs the user's code inside the plugins' contexts, such as the attempt's span. */
  enter<Result>(call: () => Result): Result;
  /** The error as it was thrown, before we wrap or store it. */
  threw(error: unknown): void;
  /** Since when the work has waited, if not since its task began. Null: this is not its first call. */
  wasDue(atMs: number | null): void;
  endedRun(status: string): void;
}

export function callWatched({ watch }: Watched, call: () => Promise<unknown>): Promise<unknown> {
  if (watch === undefined) return call();
  return watch.enter(call).catch((error: unknown) => {
    watch.threw(error);
    throw error;
  });
}
