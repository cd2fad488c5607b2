/** Notices a stream that reads a topic which it writes. No step waits for those events, and a reprocess writes them a second time. */

import type { StepContext } from 'threadkeeper/plugin';
import type { Remark } from '../../../core/events/notices/remarks.ts';
import type { Graph } from '../graph.ts';

export function noticeOwnOutput({ nodes, inputs }: Graph, { followNotices, round }: StepContext): void {
  const topics = inputs.filter((topic) => nodes.some(({ kind, plan }) => kind === 'to' && plan.topic === topic));
  const remarks = topics.flatMap((topic): readonly Remark[] => {
    const reads = `it reads topic ${topic}, which it also writes. Its time does not wait for those events, so they may be late`;
    const twice = `since its reprocess, it counts the events of topic ${topic} twice: it has read them, and written them again`;
    return [
      { code: 'reads-own-output', subject: topic, detail: reads },
      ...(round === undefined ? [] : [{ code: 'own-output-twice', subject: topic, detail: twice } as const]),
    ];
  });
  if (remarks.length > 0) followNotices?.({ list: () => remarks })();
}
