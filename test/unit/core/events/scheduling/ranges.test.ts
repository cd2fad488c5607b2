import type { DeadLetter, Delivery } from '../../../../../core/events/contracts.ts';
import { eventsIn, inRanges } from '../../../../../core/events/records/event-range.ts';
import type { PendingEvent } from '../../../../../core/events/scheduling/pending-event.ts';
import { Scheduler } from '../../../../../core/events/scheduling/scheduler.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/scheduling/ranges');
const NOW = { elapsedMs: 0, wallMs: 0 };
const LATER = '2030-01-01T00:00:00Z';

function delivery(offset: number, key: string, attributes = {}, partition = 0): Delivery {
  const event = { specversion: '1.0', id: String(offset), source: '/t', type: 't', ...attributes } as const;
  return { topic: 't', partition, offset, key, event };
}

/** Each letter is the key of one event. */
function schedulerOf(keys: string): Scheduler {
  const scheduler = new Scheduler({ by: 'partition' });
  const deliveries = [...keys].map((key, offset) => delivery(offset, key));
  scheduler.allowRanges(true);
  scheduler.offer(
    inRanges(deliveries, () => false),
    NOW,
  );
  return scheduler;
}

const offsetsIn = (one: Delivery): string =>
  eventsIn(one)
    .map(({ offset }) => offset)
    .join('');
const shown = (all: readonly PendingEvent[]): string => all.map((one) => offsetsIn(one.delivery)).join(' ');

function take(scheduler: Scheduler, max: number): PendingEvent[] {
  const taken = [...scheduler.takeRun(max, NOW)];
  scheduler.checkAll();
  return taken;
}

t("each partition's runs of ordinary events become ranges, and the others keep their places", () => {
  const deliveries = [
    ...[delivery(0, 'a'), delivery(7, 'a', {}, 1), delivery(1, 'a'), delivery(2, 'a', { expiresat: LATER })],
    ...[delivery(3, 'a'), delivery(8, 'a', {}, 1), delivery(4, 'a'), delivery(5, 'marked'), delivery(6, 'a')],
    ...[
      { ...delivery(7, 'a'), replyId: 'r' },
      { ...delivery(8, 'a'), schemaFault: 'no' },
      delivery(9, 'a', { notbefore: LATER }),
    ],
  ];
  assert.is(
    inRanges(deliveries, ({ key }) => key === 'marked')
      .map(offsetsIn)
      .join(' '),
    '01 78 2 34 5 6 7 8 9',
  );
});

t('a range counts as its events, and a run takes as many of them as it has room for', () => {
  const scheduler = schedulerOf('abcabca');
  const [first] = take(scheduler, 3) as [PendingEvent];
  assert.equal([shown([first]), scheduler.counts.running, scheduler.counts.queued], ['012', 3, 4]);
  scheduler.end(first);
  assert.is(shown(take(scheduler, 9)), '3456');
  scheduler.finish(first);
  assert.equal([scheduler.totals.credits, scheduler.totals.out], [4, 4]);
});

t('an event that is cut out of its range blocks the rest when it is parked', () => {
  const scheduler = schedulerOf('abcd');
  const [failed] = take(scheduler, 9) as [PendingEvent];
  scheduler.putBack(scheduler.ranges.split(failed, 1));
  scheduler.ranges.unpack(failed);
  scheduler.park(failed, { scope: 'key', letter: {} as DeadLetter });
  assert.equal([scheduler.counts.blocked, scheduler.parked.keys()[0]?.waiting], [3, 4]);
  assert.equal(
    scheduler.unfinished.pendingOf('c', 9).map(({ status, delivery }) => [status, delivery.offset]),
    [['blocked', 2]],
  );
  scheduler.unpark({});
  assert.is(shown(take(scheduler, 9)), '0 123');
});

t('a cancel takes its events out of waiting ranges at once, and out of a running one if that comes back', () => {
  const scheduler = schedulerOf('abcabc');
  const [running] = take(scheduler, 3) as [PendingEvent];
  assert.is(shown(scheduler.cancel(({ delivery }) => delivery.key === 'b', 'finish', NOW)), '4');
  scheduler.putBack(running);
  const [first] = take(scheduler, 9) as [PendingEvent];
  scheduler.end(first);
  assert.equal([shown([first]), shown(take(scheduler, 9)), shown(scheduler.takeExpired())], ['0', '2 3 5', '4 1']);
});

t('an erase drops only the events of its keys', () => {
  const scheduler = schedulerOf('abcabc');
  const { dropped } = scheduler.dropKeys({ has: (key) => key === 'a' });
  assert.equal([dropped.map(({ delivery }) => delivery.offset), shown(take(scheduler, 9))], [[0, 3], '1 2 4 5']);
});

t('once ranges are not allowed, each event starts by itself, also those of a range that comes back', () => {
  const scheduler = schedulerOf('abcd');
  const [running] = take(scheduler, 2) as [PendingEvent];
  scheduler.allowRanges(false);
  scheduler.putBack(running);
  assert.is(shown(take(scheduler, 9)), '0 1 2 3');
});

t('a handler that replaces the operators gets the events by their keys', () => {
  const scheduler = schedulerOf('abab');
  scheduler.configure({ by: 'key' });
  assert.equal([shown(take(scheduler, 9)), shown(take(scheduler, 9))], ['0 2', '1 3']);
});

t.run();
