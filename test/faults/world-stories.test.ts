/** Stories for the simulated world that stay the same when the seeds shift. They are written by hand. */

import { assert, suite } from '../support/suite.ts';
import type { Step } from '../world/contracts.ts';
import { play } from '../world/play.ts';

const t = suite('faults/world stories');

const JOB = {
  pipeline: 'mail',
  owner: 'dee',
  hasOwnKey: true,
  waitMs: 0,
  mishap: 'none',
  delayMs: 0,
  ifOpen: 'update',
};

t('get finds a start that is unread in the partition that its key has just left', async () => {
  const six = (stepAt: (at: number) => Step): Step[] => Array.from({ length: 6 }, (_, at) => stepAt(at));
  const steps: Step[] = [
    { kind: 'pause', afterMs: 4000, args: { pipeline: 'mail', isTasksOnly: false, forMs: 10_000, via: 0 } },
    ...six(() => ({ kind: 'job', afterMs: 100, args: { ...JOB, via: 0 } })),
    { kind: 'grow', afterMs: 100, args: { topic: 'mail', partitions: 6 } },
    ...[0, 1, 0, 1, 0, 1, 0, 1].flatMap((via) =>
      six((ago) => ({ kind: 'read', afterMs: 15, args: { pipeline: 'mail', ago, how: 'get', via } })),
    ),
  ];
  const { failure } = await play({ seed: 1, mix: { site: 'kafka', kinds: ['job'], settings: 1 }, steps });
  assert.is(failure?.message, undefined);
});

t('get does not show a start that was unread on Kafka when its key was erased', async () => {
  const start = { kind: 'job', afterMs: 1000, args: { ...JOB, hasOwnKey: false, via: 0 } };
  const steps: Step[] = [
    { kind: 'move', afterMs: 1000, args: { aborts: false, backAfterMs: null } },
    { kind: 'pause', afterMs: 10_000, args: { pipeline: 'mail', isTasksOnly: false, forMs: 20_000, via: 0 } },
    start,
    start,
    { kind: 'read', afterMs: 1000, args: { pipeline: 'mail', ago: 0, how: 'get', via: 0 } },
    { kind: 'erase', afterMs: 1000, args: { pipeline: 'mail', ago: 0, tenant: null, via: 0 } },
  ];
  const { failure } = await play({ seed: 1, mix: { site: 'log', kinds: ['job'], settings: 1 }, steps });
  assert.is(failure?.message, undefined);
});

t('one process cancels a job that another has stored for a queue that no worker has', async () => {
  const report = { pipeline: 'report', waitsForStart: true };
  const steps: Step[] = [
    { kind: 'job', afterMs: 8000, args: { ...JOB, ...report, via: 0 } },
    { kind: 'cancel', afterMs: 2000, args: { ...report, ago: 0, undo: true, via: 1 } },
  ];
  const lines: string[] = [];
  const mix = { site: 'kafka', kinds: ['job'], settings: 1 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  assert.match(lines.join('\n'), /acknowledged: cancel report/);
});

for (const site of ['log', 'kafka'])
  t(`on ${site}, a queue that no worker has is listed and emptied`, async () => {
    const report = { pipeline: 'report', via: 0, waitsForStart: true };
    const start = (owner: string): Step => ({ kind: 'job', afterMs: 2000, args: { ...JOB, ...report, owner } });
    const list = { kind: 'read', afterMs: 2000, args: { ...report, ago: 0, how: 'list' } };
    const empty = { kind: 'cancel-many', afterMs: 2000, args: { ...report, keepRunning: true } };
    const steps = [list, start('acme/ada'), start('dee'), list, empty, start('acme/bob'), list];
    const lines: string[] = [];
    const mix = { site, kinds: ['job'], settings: 1 };
    const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
    assert.is(failure?.message, undefined);
    assert.match(lines.join('\n'), /work waits for report/);
  });

t('on Kafka, a growth and a rolling deploy interrupt no job and no step', async () => {
  const order = { pipeline: 'order', owner: 'dee', waitMs: 3000, mishap: 'none', at: 'charge', isDeclined: false };
  const plain = { approvalMs: null, approveAfterMs: null, child: null, childTimeoutMs: null };
  const work = Array.from({ length: 8 }, (_, via): Step[] => [
    { kind: 'job', afterMs: 1000, args: { ...JOB, waitMs: 3000, via, waitsForStart: true } },
    { kind: 'workflow', afterMs: 0, args: { ...order, ...plain, via, waitsForStart: true } },
  ]).flat();
  const growths = ['mail', 'order'].map(
    (topic): Step => ({ kind: 'grow', afterMs: 0, args: { topic, partitions: 4 } }),
  );
  const steps = [...work, ...growths, ...work, { kind: 'deploy', afterMs: 0, args: {} }, ...work];
  const lines: string[] = [];
  // With these settings, each topic begins with one partition.
  const mix = { site: 'kafka', kinds: ['job', 'workflow'], settings: 5 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  assert.match(lines.join('\n'), /no partition of topic mail.*events grow mail --partitions/);
  assert.match(lines.join('\n'), /partition \d moves, and \d+ of its (jobs|steps|tasks) keep running here/);
});

t('a call that outlasts a handover holds its key, although the clocks differ by 40 seconds', async () => {
  const event = { pipeline: 'ledger', waitMs: 12_000, mishap: 'none', via: 0 };
  const steps: Step[] = [
    { kind: 'clock-jump', afterMs: 3000, args: { service: 0, byMs: -40_000 } },
    ...['acme/ada', 'acme/bob', 'zeta/cy', 'dee'].map(
      (key, at): Step => ({ kind: 'publish', afterMs: at === 0 ? 55_000 : 10, args: { ...event, key } }),
    ),
    { kind: 'deploy', afterMs: 500, args: {} },
  ];
  const lines: string[] = [];
  // With these settings, the handler ignores its signal, and a handover waits only briefly.
  const mix = { site: 'kafka', kinds: ['publish'], settings: 37 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  assert.match(lines.join('\n'), /events wait for 1 aborted call/);
});

t('a stop warns of a call that ignores its signal, because the next process does not wait for it', async () => {
  const steps: Step[] = [
    {
      kind: 'publish',
      afterMs: 1000,
      args: { pipeline: 'ledger', key: 'dee', waitMs: 12_000, mishap: 'none', via: 0 },
    },
    { kind: 'deploy', afterMs: 500, args: {} },
  ];
  const lines: string[] = [];
  const mix = { site: 'log', kinds: ['publish'], settings: 37 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  assert.match(lines.join('\n'), /1 calls have not ended on their aborted signal/);
});

t('of two commands that grow one topic on Kafka at once, one says that the other came first', async () => {
  // They race only if they reach different processes within a few milliseconds, so there are several rounds.
  const steps = [4, 5, 6, 7, 8].flatMap((partitions) =>
    [5000, 0, 0, 0].map((afterMs): Step => ({ kind: 'grow', afterMs, args: { topic: 'mail', partitions } })),
  );
  const lines: string[] = [];
  const mix = { site: 'kafka', kinds: ['job'], settings: 1 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  assert.match(lines.join('\n'), /cannot grow: it has got at least that many partitions/);
});

t('a cancel that a web process stores under a new name reaches a worker with the old one', async () => {
  const start = { kind: 'job', args: { ...JOB, delayMs: 15_000 } };
  const steps = [{ kind: 'web-first', afterMs: 100, args: { pipeline: 'mail', renames: true, start } }];
  const lines: string[] = [];
  const mix = { site: 'log', kinds: ['job', 'web-first'], settings: 1 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  assert.match(lines.join('\n'), /stores events until a worker joins.*acknowledged: cancel/s);
});

for (const [afterMs, outcome, warns] of [
  [60_000, 'repeats the handled events of its key', false],
  [100, 'says that it does not repeat them', true],
] as const)
  t(`a seek ${afterMs} ms after a cancel ${outcome}`, async () => {
    const event = { pipeline: 'ledger', key: 'dee', mishap: 'none', via: 0 };
    const steps: Step[] = [
      { kind: 'publish', afterMs: 1000, args: { ...event, waitMs: 0 } },
      { kind: 'publish', afterMs: 5000, args: { ...event, waitMs: 3000 } },
      { kind: 'cancel', afterMs: 1000, args: { pipeline: 'ledger', ago: 0, isOneEvent: false, via: 0 } },
      { kind: 'seek', afterMs, args: { pipeline: 'ledger', to: 'start', via: 0 } },
    ];
    const lines: string[] = [];
    const mix = { site: 'log', kinds: ['publish'], settings: 1 };
    const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
    assert.is(failure?.message, undefined);
    assert.is(/a cancel still covers the earlier events of key "dee"/.test(lines.join('\n')), warns);
  });

t('all timers of a key that came due in a downtime go before an event that follows the start', async () => {
  const posting = { pipeline: 'ledger', key: 'dee', waitMs: 400, mishap: 'none', via: 0 };
  const steps: Step[] = [
    ...['a', 'b', 'c'].map((name, at) => ({
      kind: 'timer',
      afterMs: 500,
      args: { ...posting, timer: { name, afterMs: 8000 }, isSetAtStart: at === 2 },
    })),
    { kind: 'downtime', afterMs: 1000, args: { how: 'stop', downMs: 25_000, byMs: 0 } },
  ];
  const lines: string[] = [];
  const mix = { site: 'log', kinds: ['timer'], settings: 1 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  assert.match(lines.join('\n'), /timer of =w1=.*timer of =w2=.*timer of =w3=.*handle of =w4=/s);
});

t(
  'a commit that outlasts its Kafka transaction keeps its state, although compaction has removed the aborted records',
  async () => {
    const publish = { kind: 'publish', args: { pipeline: 'ledger', key: 'dee', waitMs: 0, mishap: 'none', via: 0 } };
    const steps: Step[] = [
      { ...publish, afterMs: 3000 },
      { kind: 'ensemble-outage', afterMs: 1000, args: { how: 'power', only: null, ms: 40_000 } },
      { ...publish, afterMs: 100 },
    ];
    // With these settings, the broker's segments are short.
    const { failure } = await play({ seed: 1, mix: { site: 'kafka', kinds: ['publish'], settings: 4 }, steps });
    assert.is(failure?.message, undefined);
  },
);

for (const [settings, outcome] of [
  [1, 'is finished by the next process'],
  [4, 'is finished from its copy if compaction has removed its aborted records'],
] as const)
  t(`a commit that its killed process has left open on Kafka ${outcome}`, async () => {
    const publish = { kind: 'publish', args: { pipeline: 'ledger', key: 'dee', waitMs: 400, mishap: 'none', via: 0 } };
    const steps: Step[] = [
      { kind: 'kill', afterMs: 1000, args: { service: 1, atStep: 0, downMs: 120_000 } },
      { ...publish, afterMs: 45_000 },
      { ...publish, afterMs: 15_000 },
      // It has written to two topics, and the ensemble has committed that.
      { kind: 'kill', afterMs: 200, args: { service: 0, atStep: 7, downMs: 60_000 } },
    ];
    const lines: string[] = [];
    const mix = { site: 'kafka', kinds: ['publish'], settings };
    const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
    const trace = lines.join('\n');
    assert.is(failure?.message, undefined);
    assert.is(trace.match(/handle of =w2= .* begins/g)?.length, 1);
    assert.is(/ledger.state: an unfinished commit is written again from its copy/.test(trace), settings === 4);
  });

t('a move after a restore keeps the state, even if its times lie after the backup', async () => {
  const steps: Step[] = [
    { kind: 'publish', afterMs: 1000, args: { pipeline: 'ledger', key: 'dee', waitMs: 0, mishap: 'none', via: 0 } },
    { kind: 'downtime', afterMs: 1000, args: { how: 'stop', downMs: 100, byMs: -20_000 } },
    { kind: 'restore', afterMs: 3000, args: { back: 0, ageMs: 30_000 } },
    { kind: 'move', afterMs: 0, args: { aborts: false, backAfterMs: null } },
  ];
  const { failure } = await play({ seed: 1, mix: { site: 'log', kinds: ['publish'], settings: 1 }, steps });
  assert.is(failure?.message, undefined);
});

t('a topic of the event log does not grow while a move copies it, so the move succeeds', async () => {
  const steps: Step[] = [
    { kind: 'job', afterMs: 1000, args: { ...JOB, via: 0 } },
    { kind: 'move', afterMs: 1000, args: { aborts: false, backAfterMs: null } },
    { kind: 'broker-outage', afterMs: 10, args: { how: 'silent', only: null, ms: 2000 } },
    { kind: 'grow', afterMs: 1000, args: { topic: 'mail', partitions: 6 } },
  ];
  const lines: string[] = [];
  const mix = { site: 'log', kinds: ['job'], settings: 1 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  assert.match(lines.join('\n'), /topic mail cannot grow during a move.*the move of .* is complete/s);
});

t('on Kafka, a growth of an unknown topic says that it is unknown', async () => {
  const steps = [{ kind: 'grow', afterMs: 1000, args: { topic: 'order', partitions: 6 } }];
  const { failure } = await play({ seed: 1, mix: { site: 'kafka', kinds: ['job'], settings: 1 }, steps });
  assert.is(failure?.message, undefined);
});

t('a stored request is not reported as refused if the next owner finds the disk full', async () => {
  const request = { pipeline: 'ledger', key: 'dee', waitMs: 3000, mishap: 'none', isRepeated: false };
  // Either process may be the owner, and the other one sends its request again.
  const steps = [0, 1].flatMap((service): Step[] => [
    { kind: 'request', afterMs: 15_000, args: { ...request, via: 1 - service } },
    { kind: 'full-disk', afterMs: 200, args: { service, leftBytes: 3_000_000, ms: 8000 } },
    { kind: 'kill', afterMs: 200, args: { service, atStep: 0, downMs: 5000 } },
  ]);
  const lines: string[] = [];
  // With these settings, two processes share the data directory.
  const mix = { site: 'log', kinds: ['request'], settings: 2 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  assert.match(lines.join('\n'), /unknown: post .* may still be handled, .*the disk is full/);
});

for (const site of ['log', 'kafka'])
  t(
    `on ${site}, a process that is stopping still stores the start of a job that only the next release has`,
    async () => {
      const steps: Step[] = [
        ...Array.from({ length: 4 }, () => ({ kind: 'job', afterMs: 500, args: { ...JOB, waitMs: 12_000, via: 0 } })),
        { kind: 'downtime', afterMs: 500, args: { how: 'stop', downMs: 100, byMs: 0 } },
        ...[0, 1].map((via) => ({ kind: 'job', afterMs: 500, args: { ...JOB, pipeline: 'report', via } })),
      ];
      const lines: string[] = [];
      const { failure } = await play({ seed: 1, mix: { site, kinds: ['job'], settings: 1 }, steps }, (line) =>
        lines.push(line),
      );
      assert.is(failure?.message, undefined);
      assert.match(lines.join('\n'), /acknowledged: start report.*downtime is over/s);
      assert.not.match(lines.join('\n'), /unknown: start report/);
    },
  );

t('get shows a start whose commit has outlasted its Kafka transaction, also in the other process', async () => {
  const start = { ...JOB, hasOwnKey: false, via: 0 };
  const steps: Step[] = [
    { kind: 'job', afterMs: 3000, args: start },
    { kind: 'ensemble-outage', afterMs: 1000, args: { how: 'silent', only: null, ms: 28_000 } },
    { kind: 'job', afterMs: 100, args: start },
    ...[0, 1].map((via) => ({ kind: 'read', afterMs: 500, args: { pipeline: 'mail', ago: 0, how: 'get', via } })),
  ];
  // The read races the process that writes the records again.
  for (const seed of [2, 3]) {
    const { failure } = await play({ seed, mix: { site: 'kafka', kinds: ['job'], settings: 1 }, steps });
    assert.is(failure?.message, undefined);
  }
});

// A step that does nothing passes a seed too.
t('without faults, each operation on the installation takes effect', async () => {
  const operations: readonly (readonly [kind: string, args: Step['args'], effect: RegExp])[] = [
    ['grow', { topic: 'mail', partitions: 5 }, /topic mail has grown from \d to 5 partitions/],
    ['backup', {}, /holds the backup/],
    ['restore', { back: 0, ageMs: 0 }, /it becomes the data directory/],
    ['continuous-backup', { acknowledge: true, ageMs: 0 }, /restoring the moment of/],
    ['rename', { pipeline: 'mail', isBack: false }, /the configuration of the program differs/],
    ['move', { aborts: false, backAfterMs: null }, /has taken .* to kafka:.*the move of .* is complete/s],
    ['move', { aborts: false, backAfterMs: null }, /has taken .* to the event log.*the move of .* is complete/s],
  ];
  const steps = operations.flatMap(([kind, args]): Step[] => [
    { kind: 'job', afterMs: 3000, args: { ...JOB, via: 0 } },
    { kind, afterMs: 500, args },
  ]);
  const lines: string[] = [];
  const mix = { site: 'log', kinds: ['job'], settings: 1 };
  const { failure } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
  assert.is(failure?.message, undefined);
  for (const [, , effect] of operations) assert.match(lines.join('\n'), effect);
});

t.run();
