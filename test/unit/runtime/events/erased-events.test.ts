import { KeySelection } from '../../../../core/events/envelope/key-selection.ts';
import { ErasedEvents } from '../../../../runtime/events/shared/erased-events.ts';
import { SYSTEM_SEAMS } from '../../../../runtime/events/shared/seams.ts';
import { MapZnodes } from '../../../../runtime/testing/map-znodes.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('events/erased events');

function rig() {
  const log = { topicId: 'first', start: 0, end: 10 };
  const bounds = { extent: async () => ({ topicId: log.topicId, ends: [log.end] }), startOf: async () => log.start };
  const [znodes, { signal }] = [new MapZnodes(), new AbortController()];
  const erased = new ErasedEvents({ topic: 'orders', propagator: unchecked({ bounds }), znodes, seams: SYSTEM_SEAMS });
  return {
    log,
    erase: (keys: readonly string[]) => erased.hide(new KeySelection({ keys }), signal),
    pageText: async (page: number) => String((await znodes.read(`/threadkeeper/erased/orders/${page}`))?.data),
    async shown(offset: number, ...keys: string[]): Promise<unknown[]> {
      const isErased = await erased.check(signal);
      return keys.filter((partitionkey) => !isErased?.({ offset, event: unchecked({ partitionkey }) }, 0));
    },
  };
}

t('a large erase takes several znodes, and hides only earlier records of the same topic', async () => {
  const { log, erase, shown, pageText } = rig();
  await erase(Array.from({ length: 15_000 }, (_, n) => `key-${n}`));
  assert.match(await pageText(1), 'hashes');
  assert.not.match(await pageText(0), 'key-');
  assert.equal(await shown(9, 'key-0', 'key-14999', 'other'), ['other']);
  assert.equal(await shown(10, 'key-0'), ['key-0']);
  log.topicId = 'second';
  assert.equal(await shown(9, 'key-0'), ['key-0']);
});

t('a later erase takes the room of one whose records retention has removed', async () => {
  const { log, erase, shown, pageText } = rig();
  await erase(['ada']);
  log.end = 20;
  await erase(['bob']);
  Object.assign(log, { start: 10, end: 30 });
  await erase(['eve']);
  assert.is(JSON.parse(await pageText(0)).length, 2);
  assert.equal(await shown(15, 'ada', 'bob', 'eve'), ['ada']);
});

t.run();
