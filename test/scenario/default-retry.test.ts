/** The default `retry` outlasts an outage, and is quick where somebody else waits for it. */

import { defineHandler } from '../../core/hooks/index.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { testTopology } from '../../runtime/app/testing.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('default-retry');

type Options = Parameters<typeof testTopology>[0];
type Topology = Awaited<ReturnType<typeof testTopology>>;

/** It refuses the value `bad`, and all values while it is down. */
class Service {
  isDown = false;
  readonly saved: unknown[] = [];
  readonly save = (value: unknown): unknown => {
    if (this.isDown || value === 'bad') throw new Error('connect ECONNREFUSED');
    this.saved.push(value);
    return value;
  };
}

const handlerOf = ({ save }: Service, retry = {}) =>
  defineHandler({ name: 'save', topic: 'moves', retry, create: () => ({ handle: ({ data }) => void save(data) }) });

const KINDS = {
  'a handler': (service: Service): Options => ({ handlers: [handlerOf(service)] }),
  mapAsync: ({ save }: Service, retry = {}): Options => ({
    handlers: [
      definePipeline('save', (from) =>
        from('moves')
          .mapAsync(async (value) => save(value), { retry })
          .keep(),
      ),
    ],
    topics: { moves: { propagator: { use: 'log', options: { partitions: 1 } } } },
  }),
  'a handler after operators': (service: Service, retry = {}): Options => ({
    propagator: { use: 'log', options: { partitions: 1 } },
    pipelines: [
      {
        name: 'save',
        topic: 'moves',
        operators: [{ use: 'filter', options: { where: { part: 'type', is: 'moved' } } }],
        handler: { use: handlerOf(service, retry), concurrency: 10 },
      },
    ],
  }),
};

const moved = (data: string, partitionkey = data) => ({ type: 'moved', partitionkey, data });
const attemptsOfLetters = (topology: Topology) => topology.deadLetters('save').map(({ attempts }) => attempts);

async function using(options: Options, act: (topology: Topology) => Promise<void>): Promise<void> {
  const topology = await testTopology(options);
  await act(topology).finally(() => topology.close());
}

for (const [kind, optionsOf] of Object.entries(KINDS)) {
  t(`${kind} loses no event in an outage of 100 seconds`, async () => {
    const service = new Service();
    await using(optionsOf(service), async (topology) => {
      await topology.publish('moves', moved('first'));
      await topology.advance(0);
      service.isDown = true;
      await topology.publish('moves', [moved('old street', 'ada'), moved('other')]);
      await topology.advance(100_000);
      service.isDown = false;
      await topology.advance(30_000);
      assert.equal([service.saved.sort(), attemptsOfLetters(topology)], [['first', 'old street', 'other'], []]);
    });
  });

  t(`${kind} gives an event up after 15 attempts`, () =>
    using(optionsOf(new Service()), async (topology) => {
      await topology.publish('moves', moved('bad'));
      await topology.advance(300_000);
      assert.equal(attemptsOfLetters(topology), [15]);
    }),
  );
}

for (const kind of ['mapAsync', 'a handler after operators'] as const) {
  t(`${kind} gives a value five quick attempts if later values succeed`, () =>
    using(KINDS[kind](new Service()), async (topology) => {
      await topology.publish('moves', [moved('first'), moved('second')]);
      await topology.advance(0);
      await topology.publish('moves', [moved('bad'), moved('good')]);
      await topology.advance(2000);
      assert.equal(attemptsOfLetters(topology), [5]);
    }),
  );

  t(`${kind} keeps the attempts that you set, although later values succeed`, () =>
    using(KINDS[kind](new Service(), { attempts: 15 }), async (topology) => {
      await topology.publish('moves', [moved('bad'), moved('good')]);
      await topology.advance(300_000);
      assert.equal(attemptsOfLetters(topology), [15]);
    }),
  );
}

t('mapAsync keeps the attempts that `handling` sets, although later values succeed', () =>
  using(
    { ...KINDS.mapAsync(new Service()), pipelines: [{ name: 'save', handling: { retry: { attempts: 15 } } }] },
    async (topology) => {
      await topology.publish('moves', [moved('bad'), moved('good')]);
      await topology.advance(300_000);
      assert.equal(attemptsOfLetters(topology), [15]);
    },
  ),
);

for (const [retry, attempts] of [
  [{}, 5],
  [{ attempts: 7 }, 7],
] as const) {
  t(`a request with the retry ${JSON.stringify(retry)} gets its error after ${attempts} attempts`, () =>
    using({ handlers: [handlerOf(new Service(), retry)] }, async (topology) => {
      const error = await topology.request('moves', moved('bad'), { timeoutMs: 7000 }).catch((thrown) => thrown);
      assert.match(String(error), 'became a dead letter');
      assert.equal(attemptsOfLetters(topology), [attempts]);
    }),
  );
}

t.run();
