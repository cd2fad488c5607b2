/** Counts what reads cost the worker in this thread: the runs that it reads, and the statuses of pipelines that it builds. */

import { KeyStates } from '../../runtime/pipelines/base/state/key-states.ts';
import { Pipeline } from '../../runtime/pipelines/lifecycle/pipeline.ts';

/** Call it before the app starts, and `restore` at the end. */
export function countReads() {
  const counts = { runs: 0, statuses: 0 };
  const { attach } = KeyStates.prototype;
  const { status } = Pipeline.prototype;
  function counted<Params extends unknown[], Result>(read: (...params: Params) => Result) {
    return (...params: Params): Result => {
      counts.runs += 1;
      return read(...params);
    };
  }
  KeyStates.prototype.attach = function (store, view) {
    if (view?.runs === undefined || view.read === undefined) return attach.call(this, store, view);
    const runs = { ...view.runs, runOf: counted(view.runs.runOf), listing: counted(view.runs.listing) };
    attach.call(this, store, { ...view, runs, read: counted(view.read), show: counted(view.show) });
  };
  Pipeline.prototype.status = function () {
    counts.statuses += 1;
    return status.call(this);
  };
  return {
    async during(action: () => Promise<unknown>): Promise<typeof counts> {
      Object.assign(counts, { runs: 0, statuses: 0 });
      await action();
      return { ...counts };
    },
    restore(): void {
      KeyStates.prototype.attach = attach;
      Pipeline.prototype.status = status;
    },
  };
}
