/** The short form in which a job is stored. */

import type { CloudEvent } from '../../../../core/hooks/index.ts';
import type { Job } from '../../../../plugins/job/record.ts';
import { recordOf, storedOf } from '../../../../plugins/job/stored.ts';
import { defineJob, runsOf } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/job, stored');
let topology: TestTopology | undefined;
t.after.each(() => topology?.close());

const asJson = <Value>(value: Value): Value => JSON.parse(JSON.stringify(value));
const startedAtMs = Date.parse('2026-05-01T10:00:00Z');
const endedAtMs = startedAtMs + 5;
const bare = { specversion: '1.0', id: 'e', source: '/api', type: 'start' } as const;
const EVENTS: readonly CloudEvent[] = [
  bare,
  { ...bare, partitionkey: 'k', time: '2026-05-01T10:00:00.000Z' },
  { ...bare, partitionkey: 'other', time: '1969-05-01T10:00:00.123Z', priority: 1 },
  { ...bare, source: '/shop', type: 'ordered', subject: 'k', time: '2026-05-01T12:00:00.123456+02:00' },
];
const LIVES: readonly Partial<Job>[] = [
  { phase: 'delayed', dueAtMs: endedAtMs, number: 3 },
  { task: 'ref', run: { status: 'pending', startedAtMs, dueAtMs: startedAtMs } },
  { run: { status: 'pending', startedAtMs } },
  { run: { status: 'pending', startedAtMs, dueAtMs: startedAtMs, isUncertain: true } },
  { phase: 'cancelled', endedAtMs: startedAtMs },
  { phase: 'done', endedAtMs, run: { status: 'done', startedAtMs, endedAtMs, attempts: 1 }, result: {} },
  { phase: 'done', endedAtMs, run: { status: 'done', startedAtMs, endedAtMs, attempts: 2 } },
];

t('a record comes back as it was, whatever its event and its times', () => {
  for (const event of EVENTS)
    for (const life of LIVES) {
      const job: Job = {
        phase: 'queued',
        number: 0,
        startedAtMs,
        start: { id: 'j', event, data: { value: 1 } },
        ...life,
      };
      const record = { queue: 'mail', order: 1, job };
      assert.equal(asJson(recordOf(asJson(storedOf(record, 'k')), 'k')), record);
    }
});

t('the usual job stores its id and its time once, and not its envelope, also after a repeat', async () => {
  const mail = defineJob({ name: 'mail', run: () => 2 });
  topology = await testTopology({ handlers: [mail] });
  for (const _ of [1, 2]) await runsOf(topology, mail).start(1, { key: 'ada', id: 'welcome' });
  const text = JSON.stringify((await collect(topology.states('mail', { raw: true })))[0]?.state);
  assert.equal(text.match(/welcome|"ada"|specversion|api|start|\b\d{13}\b/g), [
    'welcome',
    String(topology.clock.now()),
  ]);
  assert.ok(text.length <= 220, text);
});

t('what a job does to its data and its result later does not change its record', async () => {
  const result = { sent: ['ada'] };
  const mail = defineJob({
    name: 'mail',
    run({ data }) {
      (data as string[]).pop();
      return result;
    },
  });
  topology = await testTopology({ handlers: [mail] });
  const mails = runsOf(topology, mail);
  const { key } = await mails.start(['ada']);
  result.sent.pop();
  const run = await mails.get(key);
  assert.equal([run?.event?.data, run?.result], [['ada'], { sent: ['ada'] }]);
});

t.run();
