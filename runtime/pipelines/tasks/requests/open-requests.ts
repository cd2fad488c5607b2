/** Reads a pipeline's open requests, of all processes, in the order of their ids. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type SentRequest, type StoredTask, taskIn } from '../../../../core/events/tasks/task-record.ts';
import type { PipelineStore } from '../../base/state/pipeline-store.ts';

const PAGE = 200;

type OpenRequest = StoredTask & { readonly request: SentRequest };

/** @throws Error once the store is closed */
export async function* openRequests(store: PipelineStore, afterId = ''): AsyncIterable<readonly OpenRequest[]> {
  for (let after = afterId; ; await nextTurn()) {
    const page = await store.query(() =>
      store.mirror.read((all) => all.tasks.requestsAfter(after, PAGE).map(({ ref }) => taskIn(all.note(ref)))),
    );
    yield page.filter((task): task is OpenRequest => task?.request !== undefined);
    if (page.length < PAGE) return;
    after = page.at(-1)?.id ?? '';
  }
}
