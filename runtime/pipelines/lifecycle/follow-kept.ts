/** Gives the notice `kept-partial` what a pipeline's store of keys holds. */

import { PARTIAL_LABEL, PARTIAL_LABELS_MAX, partialRemarks } from '../../../core/events/notices/kept-partial.ts';
import type { FollowNotices, Remark } from '../../../core/events/notices/remarks.ts';
import type { PipelineStore } from '../base/state/pipeline-store.ts';

export function followKept(pipeline: string, { mirror }: PipelineStore, follow: FollowNotices): void {
  let remarks: readonly Remark[] = [];
  const measure = (): void => {
    const counts = mirror.attempt(() => mirror.read(({ labels }) => labels.counts(PARTIAL_LABEL, PARTIAL_LABELS_MAX)));
    if (counts !== undefined) remarks = partialRemarks(counts).map((remark) => ({ ...remark, pipeline }));
  };
  follow({ list: () => remarks, measure });
}
