/** A small version of `npm run bench -- one-pipeline`, without the bytes, which take seconds to settle. */

import { costOf, missedFloors } from '../../bench/one-pipeline/costs.ts';
import { THIS_CHECKOUT } from '../../support/releases.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';

const t = suite('scenario/streams/one pipeline', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('one-pipeline');
t.after(() => directory.remove());

t('a definition with keep takes one commit, and no more topics or disk than a handler with state', async () => {
  const load = { root: THIS_CHECKOUT, singles: 9, backlog: 2000, countsBytes: false };
  const definition = await costOf({ ...load, side: 'definition' }, directory.path);
  const handler = await costOf({ ...load, side: 'handler' }, directory.path);
  assert.equal(missedFloors(definition, handler), []);
  assert.equal([definition.commits, definition.ownTopics], [1, 1]);
});

t.run();
