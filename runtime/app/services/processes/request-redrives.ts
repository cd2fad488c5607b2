/** Asks another pool to redrive the dead letters of a task's requests (E330). Only a process that runs their pipeline can do that. */

import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { RequestRedrive } from '../../../pipelines/lifecycle/catalog-access.ts';
import type { ProcessCalls } from './process-calls.ts';

/** The ids must fit into a message between processes. */
const IDS_MAX = 1000;

/**
 * It has no timeout, because a redrive reads all dead letters. It fails if that process leaves.
 * @param names  the pipeline's present name, and its former ones
 */
export function redriveElsewhere(
  calls: ProcessCalls,
  names: readonly string[],
  redrive: RequestRedrive,
): Promise<void> {
  return withAnySignal([], async (signal, end) => {
    try {
      const worker = (await calls.list(signal)).find(({ pipelines }) =>
        pipelines?.some((name) => names.includes(name)),
      );
      if (worker === undefined) throw new RangeError(`no process runs pipeline ${names[0]}`);
      for (let at = 0; at < redrive.replyIds.length; at += IDS_MAX) {
        const replyIds = redrive.replyIds.slice(at, at + IDS_MAX);
        const reply = await calls.call(worker, 'redriveRequests', { ...redrive, replyIds }, signal);
        if (reply.type !== 'value') throw new Error(reply.problem);
      }
    } finally {
      end(null);
    }
  });
}
