import { runInNewContext } from 'node:vm';
import { copyForHandler } from '../../../../../core/events/envelope/data-copy.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/envelope/data-copy');

function copyOf<Data>(data: Data): Data {
  const event = { specversion: '1.0', id: '1', source: '/t', type: 't', data } as const;
  return copyForHandler(event).data as Data;
}

t('changes of the copy do not reach the event, however deep they are', () => {
  const create = () => ({
    list: [{ n: 1 }],
    at: new Date(5),
    bytes: Buffer.from([1]),
    map: new Map([['a', { n: 1 }]]),
  });
  const data = create();
  const copy = copyOf(data);
  assert.equal(copy, create());
  for (const one of [...copy.list, ...copy.map.values()]) one.n = 2;
  copy.at.setTime(6);
  copy.bytes[0] = 2;
  assert.equal(data, create());
});

t('functions and instances of classes stay as they are, and a cycle stays a cycle', () => {
  const data = { save() {}, url: new URL('http://localhost/'), both: [] as unknown[] };
  data.both.push(data, data);
  const copy = copyOf(data);
  assert.ok(copy !== data && copy.save === data.save && copy.url === data.url && copy.both[1] === copy);
});

t('an object of another realm is copied too', () => {
  const data: { n: number } = runInNewContext('({ n: 1 })');
  copyOf(data).n = 2;
  assert.is(data.n, 1);
});

t.run();
