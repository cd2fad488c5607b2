/** An erase with default options leaves nothing behind in silence, and no later read brings a key back from Kafka. */

import { type App, type AppOptions, defineApp } from 'threadkeeper';
import { defineHandler, defineOperator } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { unnotedErasesPath } from '../../core/events/erase/last-erase.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/erase reach', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('erase-reach');
let app: App;
let site: KafkaSite | undefined;
let apps = 0;

t.after.each(async () => {
  await app.stop();
  await site?.close();
  site = undefined;
});
t.after(() => directory.remove());

const visits = (...keys: string[]) => keys.map((partitionkey) => ({ type: 'visit', partitionkey, data: partitionkey }));
const count = (total: number): number => total + 1;

async function startWithVisits(options: AppOptions): Promise<void> {
  app = defineApp({ cwd: `${directory.path}/${++apps}`, env: {}, signals: false, log() {}, ...options });
  await app.publish('visits', visits('ada', 'bob'));
  await app.catchUp('p');
}

async function keysIn(topic: string): Promise<unknown[]> {
  const keys: unknown[] = [];
  for await (const { partitionkey } of app.read(topic)) keys.push(partitionkey);
  return keys.sort();
}

/** @returns the options that the refusal advises */
async function refusalOf(key: string, cause: RegExp): Promise<object> {
  const message = await app.erase(key).then(() => 'erased', String);
  assert.match(message, cause);
  assert.equal(await keysIn('visits'), ['ada', 'bob']);
  return { topics: JSON.parse(/pass \{ topics: (\[.*?\]) \}/.exec(message)?.[1] ?? '') };
}

t('it is refused if a topic that a handler emits to has the key, and its advice erases that too', async () => {
  const use = defineHandler({
    name: 'mail',
    create: () => ({
      handle: ({ partitionkey = '' }) => ({ events: [{ topic: 'mails', event: { type: 'mail', partitionkey } }] }),
    }),
  });
  const pipelines = [{ name: 'p', topic: 'visits', handler: { use, threads: 0 } }];
  await startWithVisits({ config: { topics: { mails: {} }, pipelines } });
  await app.erase('nobody');
  await app.erase('ada', await refusalOf('ada', /No pipeline reads topic mails/));
  assert.equal([await keysIn('visits'), await keysIn('mails')], [['bob'], ['bob']]);
});

const REMEDIES = {
  'backfill p': () => app.backfill('p'),
  'reprocess p --from start': () => app.reprocess('p', { from: 'start' }),
};

for (const [command, follow] of Object.entries(REMEDIES)) {
  t(
    `it is refused if a table may have the key under another one, and the advised ${command} corrects that`,
    async () => {
      const add = (all: string[], name: unknown): string[] => [...all, String(name)].sort();
      const p = definePipeline('p', (from) =>
        from('visits')
          .keyBy(() => 'site')
          .scan(add, [])
          .keep(),
      );
      await startWithVisits({ handlers: [p] });
      await app.erase('nobody');
      await app.erase(
        'ada',
        await refusalOf('ada', new RegExp(`everywhere, first .* under other keys.* events ${command}"`)),
      );
      await follow();
      await app.catchUp('p');
      assert.equal(await app.stateOf('p', 'site'), ['bob']);
      await app.erase('ada');
    },
  );
}

for (const stores of [true, false]) {
  t(
    `an operator without keyOfEntry ${stores ? 'refuses it' : 'does not refuse it while it stores nothing'}`,
    async () => {
      const use = defineOperator({
        name: 'seen',
        create: () => ({
          apply({ partitionkey = '' }, { state }) {
            if (stores) state.put(partitionkey, true);
            return [];
          },
        }),
      });
      const pipelines = [{ name: 'p', topic: 'visits', operators: [{ use }], handler() {} }];
      await startWithVisits({ config: { pipelines } });
      await app.erase('ada', stores ? await refusalOf('ada', /operator seen .* give it keyOfEntry/) : {});
      assert.equal(await keysIn('visits'), ['bob']);
    },
  );
}

const STREAMS = {
  'in each partition': definePipeline('p', (from) => from('visits').scan(count, 0).keep()),
  'in one process': definePipeline('p', (from) => from('visits').merge(from('calls')).scan(count, 0).keep()),
};

for (const [where, p] of Object.entries(STREAMS)) {
  t(`on Kafka, a reprocess and a backfill of a stream that runs ${where} skip the erased events`, async () => {
    site = await openKafkaSite(2);
    await startWithVisits({ ...site.optionsOf('one'), handlers: [p] });
    await app.erase('ada');
    await app.publish('visits', visits('ada', 'bob'));
    await app.catchUp('p');
    for (const again of [
      () => app.reprocess('p', { from: 'start' }),
      () => app.reprocess('p', { countLate: true }),
      () => app.backfill('p'),
    ]) {
      assert.not.match((await again()).warnings.join(), /erase/);
      await app.catchUp('p');
      assert.equal([await app.stateOf('p', 'ada'), await app.stateOf('p', 'bob')], [1, 2]);
    }
  });
}

t('on Kafka, only a topic with events from before the upgrade has erases that a reprocess cannot know', async () => {
  site = await openKafkaSite(2);
  await startWithVisits({ ...site.optionsOf('one'), handlers: [STREAMS['in each partition']] });
  const client = site.server.client();
  const path = `/app${unnotedErasesPath('p')}`;
  await client.create(path, Buffer.alloc(0));
  for (const [atMs, isUnknown] of [
    [Date.now() - 3_600_000, false],
    [Date.now(), true],
  ] as const) {
    await client.setData(path, Buffer.from(JSON.stringify({ atMs })));
    for (const { warnings } of [await app.reprocess('p', { dryRun: true }), await app.backfill('p', { dryRun: true })])
      assert.is(/erased before the upgrade/.test(warnings.join()), isUnknown);
  }
});

t.run();
