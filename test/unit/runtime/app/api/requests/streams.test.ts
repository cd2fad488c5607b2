/** What a streamed response tells its source and its reader. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { Observable } from 'rxjs';
import { batchesOf } from '../../../../../../runtime/app/api/requests/streams.ts';
import type { FeedOutlet } from '../../../../../../runtime/kit/shared-feeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/app/api/requests/streams');

t('a source waits until its reader takes the items, and a position comes with the last item before it', async () => {
  let isTaken = false;
  const open = (outlet: FeedOutlet) =>
    new Observable<number>((subscriber) => {
      for (let n = 0; n < 600; n += 1) subscriber.next(n);
      outlet.onPosition('end');
      void outlet.untilTaken().then(() => (isTaken = true));
      subscriber.complete();
    });
  const seen: string[] = [];
  for await (const { items, position } of batchesOf(open, new AbortController().signal)) {
    await nextTurn();
    seen.push(`${items.length} ${position} ${isTaken}`);
  }
  assert.equal(seen, ['0 undefined false', '256 undefined false', '256 undefined true', '88 end true']);
});

t.run();
