/** Translates the recorded growths of a moved topic, so that a reprocess passes them in order on the other side too. */

import { GROWTHS_PATH, growthsIn, growthsPath, withGrowth } from '../../../core/events/groups/growths.ts';
import type { EventZnodes } from '../shared/event-znodes.ts';
import { jsonIn } from '../shared/znodes.ts';
import type { MovedTopic } from './move-merges.ts';

/** Their znodes have the names of the app's topics, which may differ from those on either side. So it goes by the ids. */
export async function moveGrowths(znodes: EventZnodes, { sourceId, targetId, translate }: MovedTopic): Promise<void> {
  for (const path of (await znodes.children(GROWTHS_PATH)).map(growthsPath)) {
    for (let isStored = false; !isStored;) {
      const found = await znodes.read(path);
      let json = jsonIn(found?.data ?? null);
      const growths = growthsIn(json, sourceId);
      if (found === null || growths.length === 0) break;
      for (const { topic, offsets } of growths) {
        const moved = (await translate(offsets)).slice(0, offsets.length);
        json = withGrowth(json, { topic, topicId: targetId, offsets: moved });
      }
      const data = Buffer.from(JSON.stringify(json));
      isStored = (await znodes.commit([{ type: 'set', path, data, version: found.version }])) === 'committed';
    }
  }
}
