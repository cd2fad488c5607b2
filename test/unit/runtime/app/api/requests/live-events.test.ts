import { EventBuffer, WAITING_MAX } from '../../../../../../runtime/app/api/requests/live-events.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const waiting = suite('requests/live-events');

function event(id: number) {
  return { specversion: '1.0', id: String(id), source: '/', type: 't' } as const;
}

async function nextOf(events: EventBuffer): Promise<string | null> {
  const piece = await events.next();
  if (piece === null) return null;
  return piece.type === 'event' ? piece.event.id : piece.problem;
}

waiting('a waiting viewer gets the next event when it arrives, and then the others in order', async () => {
  const events = new EventBuffer();
  const first = nextOf(events);
  events.add(event(1));
  events.add(event(2));
  assert.equal([await first, await nextOf(events)], ['1', '2']);
});

waiting('a full buffer drops the oldest events, and reports their number once before the next event', async () => {
  const events = new EventBuffer();
  for (let id = 1; id <= WAITING_MAX + 3; id++) events.add(event(id));
  assert.is(await nextOf(events), '3 events were skipped: they arrived faster than they were read');
  assert.equal([await nextOf(events), await nextOf(events)], ['4', '5']);
});

waiting('the end follows the buffered events, and ends a wait', async () => {
  const events = new EventBuffer();
  events.add(event(1));
  events.end();
  assert.equal([await nextOf(events), await nextOf(events)], ['1', null]);
  const other = new EventBuffer();
  const ended = nextOf(other);
  other.end();
  assert.is(await ended, null);
});

waiting('large events are dropped by their bytes, but never the newest', async () => {
  const events = new EventBuffer();
  const data = 'x'.repeat(6 << 20);
  for (let id = 1; id <= 5; id++) events.add({ ...event(id), data });
  assert.equal([(await nextOf(events))?.slice(0, 8), await nextOf(events)], ['3 events', '4']);
  events.add({ ...event(6), data: [data, data, data] });
  assert.equal([(await nextOf(events))?.slice(0, 8), await nextOf(events)], ['1 events', '6']);
});

waiting.run();
