import { runInNewContext } from 'node:vm';
import { testTopology } from 'threadkeeper/testing';
import { defineWorkflow, runsOf } from 'threadkeeper/workflow';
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

class Page<Item> extends Array<Item> {
  readonly total: number;

  constructor(items: readonly Item[]) {
    super();
    this.total = this.push(...items);
  }
}

t('a subclass of Array is copied without its constructor, and keeps its class in memory', () => {
  const page = new Page([{ n: 1 }]);
  const copy = copyOf(page);
  assert.equal([copy instanceof Page, copy.total, [...copy], copy[0] === page[0]], [true, 1, [{ n: 1 }], false]);
});

t('a subclass of Array can be the data, the result and a log field of a run, and the list of a publish', async () => {
  const flow = defineWorkflow({
    name: 'flow',
    version: 1,
    async run({ data }, { step, waitFor, log }) {
      log.info('listed', { rows: new Page([7]) });
      return new Page<unknown>([data, await step('list', () => new Page([2])), (await waitFor('more'))?.data]);
    },
  });
  const topology = await testTopology({ handlers: [flow] });
  const runs = runsOf(topology, flow);
  await runs.start(new Page([1]), { key: 'k' });
  await topology.publish('flow', new Page([{ type: 'more', partitionkey: 'k', data: new Page([3]) }]));
  assert.equal((await runs.get('k'))?.result, [[1], [2], [3]]);
  assert.match(JSON.stringify(topology.lines), '[7]');
  await topology.close();
});

t.run();
