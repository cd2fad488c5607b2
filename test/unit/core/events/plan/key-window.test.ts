/** Windows over the scan of a pipeline's topics. */

import type { Delivery } from '../../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { KeyWindow } from '../../../../../core/events/plan/key-window.ts';
import { type StoreRecord, waitingText } from '../../../../../core/events/state/record-format.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/plan/key-window');
const KEYS = Array.from({ length: 50 }, (_, at) => `k${(at * 37) % 50}`);
const EVENT: CloudEvent = { specversion: '1.0', id: 'id', source: '/test', type: 'start' };

const deliveryOf = (key: string, offset: number): Delivery => ({ topic: 't', partition: 0, offset, key, event: EVENT });

function scan(window: KeyWindow): void {
  const add = (record: StoreRecord) => window.addStored(record);
  const pack = KEYS.map((key, at) => waitingText({ dueMs: 0, as: 1, seek: 0 }, deliveryOf(key, at)));
  for (const [at, key] of KEYS.entries()) window.addUnread(deliveryOf(key, 100 + at));
  for (const key of [...KEYS, 'k-gone', 'other']) add({ type: 'key', partition: 0, key, text: '[null,"old"]' });
  add({ type: 'waiting', partition: 0, id: 0, text: pack.join('\n') });
  add({ type: 'waiting', partition: 0, id: 0, text: pack.with(0, '').join('\n') });
  for (const key of KEYS) add({ type: 'key', partition: 0, key, text: '[null,"new"]' });
  add({ type: 'key', partition: 0, key: 'k-gone', text: null });
}

for (const reverse of [false, true])
  for (const bytesMax of [1, 5000, Infinity])
    t(
      `${reverse ? 'descending ' : ''}windows of ${bytesMax} bytes give each key once, with its last state and its events in order`,
      () => {
        const found: unknown[] = [];
        let after: string | null = null;
        do {
          const window: KeyWindow = new KeyWindow({ prefix: 'k', after, reverse, bytesMax });
          scan(window);
          const keys = [...window.keys()];
          assert.ok(keys.length <= 1 + bytesMax / 500);
          found.push(...keys.map(({ key, state, unhandled }) => [key, state, unhandled.map(({ offset }) => offset)]));
          after = window.last;
        } while (after !== null);
        const offsetsAt = (at: number) => (at === 0 ? [100] : [at, 100 + at]);
        assert.equal(
          reverse ? found.reverse() : found,
          KEYS.toSorted().map((key) => [key, 'new', offsetsAt(KEYS.indexOf(key))]),
        );
      },
    );

t.run();
