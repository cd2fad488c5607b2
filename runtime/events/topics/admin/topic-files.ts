/** Removes the files of a deleted topic: every owner closes them, then one of them removes them. */

import { pauseAfter } from '../../../kit/retry.ts';
import { ignoreGone } from '../../shared/owner-errors.ts';
import type { Seams } from '../../shared/seams.ts';
import type { OwnerLink } from '../owners/owner-link.ts';

export interface TopicFilesOptions {
  /** Links to every replica that may have files open at the moment. */
  readonly links: () => readonly OwnerLink[];
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

/**
 * Call it once partitions of the topic can no longer be opened. Waits while there is no owner to do it.
 * @throws OwnerError for files that cannot be closed or removed; the signal's reason
 */
export async function removeTopicFiles(topic: string, { links, seams, signal }: TopicFilesOptions): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    signal.throwIfAborted();
    const owners = links();
    // A thread that is gone has nothing open. All others answer once they have closed the files.
    await Promise.all(owners.map((owner) => owner.forget(topic).catch(ignoreGone)));
    try {
      const [owner] = owners.filter(({ isUp }) => isUp);
      if (owner !== undefined) return await owner.remove(topic);
    } catch (error) {
      ignoreGone(error);
    }
    if (attempt === 5) seams.log.warn(`topic ${topic} is not deleted yet: no replica can remove its files`);
    await pauseAfter(attempt, seams, signal);
  }
}
