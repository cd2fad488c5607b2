import cron from '../../../../plugins/generators/cron.ts';
import { makeBench, makeGenerator } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const generator = suite('plugins/generators/cron');

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** Without the checkpoints. */
async function* eventsIn(source: AsyncIterable<object>): AsyncGenerator<object> {
  for await (const one of source) yield* 'events' in one && Array.isArray(one.events) ? one.events : [one];
}

async function times(options: Readonly<Record<string, unknown>>, forMs: number): Promise<readonly unknown[]> {
  const bench = makeBench();
  const seen: unknown[] = [];
  const source = await makeGenerator(cron, options, bench);
  const end = (async () => {
    for await (const event of eventsIn(source)) seen.push(event);
  })().catch(() => {});
  await bench.clock.advance(forMs);
  bench.stop.abort(new Error('the test is over'));
  await end;
  return seen;
}

const at = (time: string) => ({ id: time, time });

generator('emits an event at each scheduled time, with that time', async () => {
  assert.equal(await times({ schedule: '*/20 * * * *', data: { a: 1 } }, HOUR_MS), [
    { type: 'cron', ...at('2024-01-01T00:20:00.000Z'), data: { a: 1 } },
    { type: 'cron', ...at('2024-01-01T00:40:00.000Z'), data: { a: 1 } },
    { type: 'cron', ...at('2024-01-01T01:00:00.000Z'), data: { a: 1 } },
  ]);
});

generator('uses the time zone that is set', async () => {
  assert.equal(await times({ schedule: '0 9 * * *', timezone: 'Asia/Tokyo', type: 'morning' }, 48 * HOUR_MS), [
    { type: 'morning', ...at('2024-01-02T00:00:00.000Z') },
    { type: 'morning', ...at('2024-01-03T00:00:00.000Z') },
  ]);
});

generator('ends after its count', async () => {
  assert.is((await times({ schedule: '* * * * * *', count: 2 }, 60_000)).length, 2);
});

generator('without catchUp, skips times that pass while nobody asks for events, and logs each gap', async () => {
  const bench = makeBench();
  const source = eventsIn(await makeGenerator(cron, { schedule: '* * * * *', catchUp: 0 }, bench));
  const next = async (): Promise<unknown> => {
    const pending = source.next();
    await bench.clock.untilWaiting();
    await bench.clock.advance(60_000);
    return (await pending).value;
  };
  assert.equal(await next(), { type: 'cron', time: '2024-01-01T00:01:00.000Z' });
  await bench.clock.advance(10 * 60_000 + 1);
  assert.equal(await next(), { type: 'cron', time: '2024-01-01T00:12:00.000Z' });
  await bench.clock.advance(5 * MINUTE_MS);
  await next();
  assert.equal(
    bench.lines.map((line) => line.match(/(?<=T)\d\d:\d\d/g)?.join()),
    ['00:02,00:11', '00:13,00:17'],
  );
  await source.return?.(undefined);
});

/** A process that shares the schedule with others, from a time on that another one may have reached. */
async function takenOver({
  checkpoint,
  standbySince,
}: {
  checkpoint: unknown;
  standbySince: number;
}): Promise<readonly unknown[]> {
  const bench = makeBench();
  await bench.clock.advance(10 * MINUTE_MS + 30_000);
  // Two clocks are never read at the same moment, so the wall always seems to have been set back a little.
  let reads = 0;
  const clock = {
    now: () => bench.clock.now(),
    elapsedMs: () => {
      reads += 1;
      return bench.clock.elapsedMs() + reads / 1000;
    },
    wait: (ms: number, signal: AbortSignal) => bench.clock.wait(ms, signal),
  };
  const shared = { ...bench, context: { ...bench.context, clock, checkpoint, standbySince } };
  const source = await makeGenerator(cron, { schedule: '* * * * *', catchUp: 0 }, shared);
  const seen: unknown[] = [];
  const end = (async () => {
    for await (const yielded of source) seen.push(yielded);
  })().catch(() => {});
  await bench.clock.advance(MINUTE_MS);
  bench.stop.abort(new Error('the test is over'));
  await end;
  return seen;
}

function minute(minutes: number, made: number): unknown {
  const lastMs = START_MS + minutes * MINUTE_MS;
  const time = new Date(lastMs).toISOString();
  return { events: [{ id: time, type: 'cron', time }], checkpoint: { lastMs, made, pattern: PATTERN } };
}

const PATTERN = '* * * * * UTC';
const START_MS = Date.parse('2024-01-01T00:00:00.000Z');

generator(
  'a process that takes a shared schedule over makes every event that the last one has missed, once',
  async () => {
    const checkpoint = { lastMs: START_MS + 8 * MINUTE_MS, made: 8 };
    const seen = await takenOver({ checkpoint, standbySince: START_MS });
    assert.equal(seen, [minute(9, 9), minute(10, 10), minute(11, 11)]);
  },
);

generator('a process of a shared schedule leaves out what fell due while there was none', async () => {
  const checkpoint = { lastMs: START_MS + 2 * MINUTE_MS, made: 2 };
  const seen = await takenOver({ checkpoint, standbySince: START_MS + 10 * MINUTE_MS + 30_000 });
  assert.equal(seen, [minute(11, 3)]);
});

/** Starts at 00:10:30, after the checkpoint, and runs for a minute. */
async function restarted(options: Readonly<Record<string, unknown>>, checkpoint: unknown) {
  const bench = makeBench();
  await bench.clock.advance(10 * MINUTE_MS + 30_000);
  const context = { ...bench.context, checkpoint };
  const source = await makeGenerator(cron, { schedule: '* * * * *', ...options }, { ...bench, context });
  const seen: unknown[] = [];
  const end = (async () => {
    for await (const yielded of source) seen.push(yielded);
  })().catch(() => {});
  await bench.clock.advance(MINUTE_MS);
  bench.stop.abort(new Error('the test is over'));
  await end;
  return { seen, lines: bench.lines };
}

generator('without catchUp, a start logs the times that were missed, and fires none of them', async () => {
  const due = (minutes: number) => ({ dueMs: START_MS + minutes * MINUTE_MS });
  const events = [{ type: 'cron', time: '2024-01-01T00:11:00.000Z' }];
  const seen = [{ events: [], checkpoint: due(11) }, ...events, { events: [], checkpoint: due(12) }];
  const lines = ['skips the missed times from 2024-01-01T00:08:00.000Z to 2024-01-01T00:10:30.000Z: catchUp is 0'];
  assert.equal(await restarted({ catchUp: 0 }, due(8)), { seen, lines });
  for (const checkpoint of [null, due(500)])
    assert.equal(await restarted({ catchUp: 0 }, checkpoint), { seen, lines: [] });
  assert.equal((await restarted({ count: 1, catchUp: 0 }, due(11))).seen, [
    ...events,
    { events: [], checkpoint: { dueMs: null } },
  ]);
  const progress = { lastMs: START_MS, made: 7 };
  assert.equal((await restarted({ catchUp: 0 }, progress)).seen[0], {
    events: [],
    checkpoint: { ...progress, ...due(11) },
  });
});

generator(
  'by default, a start fires the time that the restart has covered, also after a run without catchUp',
  async () => {
    const lastMs = START_MS + 9 * MINUTE_MS;
    const stale = { lastMs: START_MS, made: 0 };
    for (const checkpoint of [
      { lastMs, made: 0 },
      { dueMs: lastMs + MINUTE_MS },
      { ...stale, dueMs: lastMs + MINUTE_MS },
    ])
      assert.equal(await restarted({}, checkpoint), { seen: [minute(10, 1), minute(11, 2)], lines: [] });
    assert.equal((await restarted({}, { ...stale, dueMs: START_MS + 11 * MINUTE_MS })).seen, [minute(11, 1)]);
  },
);

generator('a changed schedule fires none of its times from before the change', async () => {
  const { seen, lines } = await restarted({}, { lastMs: START_MS, made: 1, pattern: '0 * * * * UTC' });
  assert.equal([seen.slice(1), lines], [[minute(11, 2)], []]);
});

generator(
  'without catchUp, a schedule of seconds writes no checkpoints, and logs its gaps once per minute',
  async () => {
    const bench = makeBench();
    const source = (await makeGenerator(cron, { schedule: '* * * * * *', catchUp: 0 }, bench))[Symbol.asyncIterator]();
    for (let round = 0; round < 16; round++) {
      const next = source.next();
      await bench.clock.advance(5000);
      assert.not.ok('checkpoint' in (await next).value);
    }
    assert.equal(
      bench.lines.map((line) => line.match(/(?<=T00:)\d\d:\d\d/g)?.join()),
      ['00:02,00:05', '00:07,01:05'],
    );
    await source.return?.(undefined);
  },
);

generator('catchUp fires the times that were missed while the process was down, oldest first', async () => {
  const { seen, lines } = await restarted({ catchUp: 3 }, { lastMs: START_MS + 7 * MINUTE_MS, made: 7 });
  assert.equal([seen, lines], [[minute(8, 8), minute(9, 9), minute(10, 10), minute(11, 11)], []]);
});

generator('catchUp fires only the latest of many missed times, and logs the others', async () => {
  const { seen, lines } = await restarted({ catchUp: 1 }, { lastMs: START_MS - 24 * 365 * HOUR_MS, made: 7 });
  assert.equal(seen, [minute(10, 8), minute(11, 9)]);
  assert.equal(lines, [
    'skips the missed times from 2023-01-01T00:01:00.000Z to 2024-01-01T00:09:00.000Z: catchUp is 1',
  ]);
});

generator('catchUp records the first start, and ignores a checkpoint from a clock that was years ahead', async () => {
  for (const checkpoint of [null, { lastMs: START_MS + 3650 * 24 * HOUR_MS, made: 0 }]) {
    const start = { events: [], checkpoint: { lastMs: START_MS + 10.5 * MINUTE_MS, made: 0, pattern: PATTERN } };
    assert.equal((await restarted({ catchUp: 5 }, checkpoint)).seen, [start, minute(11, 1)]);
  }
});

generator('catchUp also makes up for a pause', async () => {
  const bench = makeBench();
  const source = (await makeGenerator(cron, { schedule: '* * * * *', catchUp: 2 }, bench))[Symbol.asyncIterator]();
  await source.next();
  const first = source.next();
  await bench.clock.advance(5 * MINUTE_MS);
  const seen = [await first, await source.next(), await source.next()].map(({ value }) => value);
  assert.equal(seen, [minute(1, 1), minute(4, 2), minute(5, 3)]);
  await source.return?.(undefined);
});

interface Setting {
  readonly schedule: string;
  /** When the clock is set, and by how much. */
  readonly atMs: number;
  readonly byMs: number;
  readonly forMs: number;
}

/** What comes: the time that was due, and how many minutes had passed by then. */
async function firings({ schedule, atMs, byMs, forMs }: Setting): Promise<readonly string[]> {
  const bench = makeBench();
  const seen: string[] = [];
  const source = await makeGenerator(cron, { schedule }, bench);
  const end = (async () => {
    for await (const event of eventsIn(source)) {
      const time = 'time' in event ? String(event.time).slice(8, 16) : '?';
      seen.push(`${time} after ${bench.clock.elapsedMs() / MINUTE_MS}`);
    }
  })().catch(() => {});
  await bench.clock.advance(atMs);
  bench.clock.set(bench.clock.now() + byMs);
  await bench.clock.advance(forMs - atMs);
  bench.stop.abort(new Error('the test is over'));
  await end;
  return seen;
}

generator('still fires every minute after the clock is set back by an hour', async () => {
  const set = { schedule: '* * * * *', atMs: 2.5 * MINUTE_MS, byMs: -HOUR_MS, forMs: 5 * MINUTE_MS };
  assert.equal(await firings(set), [
    '01T00:01 after 1',
    '01T00:02 after 2',
    '31T23:03 after 3',
    '31T23:04 after 4',
    '31T23:05 after 5',
  ]);
});

generator('still fires every minute whenever the clock is set back', async () => {
  for (let reading = 1; reading <= 24; reading += 1) {
    const bench = makeBench();
    let readings = 0;
    const now = (): number => {
      readings += 1;
      if (readings === reading) bench.clock.set(bench.clock.now() - 24 * HOUR_MS);
      return bench.clock.now();
    };
    const { clock } = bench.context;
    const moody = { now, elapsedMs: () => clock.elapsedMs(), wait: clock.wait.bind(clock) };
    const context = { ...bench.context, clock: moody };
    const source = await makeGenerator(cron, { schedule: '* * * * *' }, { ...bench, context });
    let count = 0;
    const end = (async () => {
      for await (const _ of eventsIn(source)) count += 1;
    })().catch(() => {});
    await bench.clock.advance(10 * MINUTE_MS);
    bench.stop.abort(new Error('the test is over'));
    await end;
    assert.ok(count >= 9, `${count} times in ten minutes, set back at reading ${reading}`);
  }
});

generator('fires only once a day when the clock is set back to before the scheduled time', async () => {
  const set = { schedule: '0 9 * * *', atMs: 9.5 * HOUR_MS, byMs: -HOUR_MS, forMs: 40 * HOUR_MS };
  assert.equal(await firings(set), [`01T09:00 after ${9 * 60}`, `02T09:00 after ${34 * 60}`]);
});

generator('fires the next and the latest time when the clock jumps forward over several', async () => {
  const set = { schedule: '0 9,10,11 * * *', atMs: 8.5 * HOUR_MS, byMs: 3 * HOUR_MS, forMs: 31 * HOUR_MS };
  assert.equal(await firings(set), [
    `01T09:00 after ${8.5 * 60 + 1}`,
    `01T11:00 after ${8.5 * 60 + 1}`,
    `02T09:00 after ${30 * 60}`,
    `02T10:00 after ${31 * 60}`,
  ]);
});

generator('refuses an invalid schedule and time zone, and warns of a schedule that never fires', async () => {
  const refused = makeGenerator(cron, { schedule: 'every tuesday', timezone: 'Mars/Base' }, makeBench());
  await assert.rejects(refused, /options\.schedule: expected a cron pattern.*\n.*timezone: expected an IANA time zone/);
  const bench = makeBench();
  for await (const _ of eventsIn(await makeGenerator(cron, { schedule: '0 0 30 2 *' }, bench))) assert.unreachable();
  assert.equal(bench.lines, ['cron: 0 0 30 2 * never fires again']);
});

/** The times in UTC that fire from `from` to `to`: either as they come, or as the latest `catchUp` after a downtime. */
async function firedBetween(options: object, [from, to]: readonly [string, string], catchUp = 0): Promise<string[]> {
  const [lastMs, endMs] = [Date.parse(from), Date.parse(to)];
  const bench = makeBench();
  bench.clock.set(catchUp > 0 ? endMs : lastMs);
  const resumed = { ...bench, context: { ...bench.context, checkpoint: { lastMs, made: 1 } } };
  const source = await makeGenerator(cron, { ...options, catchUp }, resumed);
  const seen: string[] = [];
  const end = (async () => {
    for await (const yielded of eventsIn(source)) seen.push(/T(\d\d:\d\d)/.exec(JSON.stringify(yielded))?.[1] ?? '');
  })().catch(() => {});
  await bench.clock.advance(endMs - bench.clock.now());
  bench.stop.abort(new Error('the test is over'));
  await end;
  return seen;
}

for (const [timezone, schedule, from, to, expected] of [
  ['Europe/Berlin', '30 2 * * *', '03-30T00:00', '04-01T12:00', '01:30 01:00 00:30'],
  ['Europe/Berlin', '30 2 * * *', '10-26T00:00', '10-28T12:00', '00:30 00:30 01:30'],
  ['Europe/Berlin', '30 2 * * *', '10-27T01:10', '10-28T12:00', '01:30'],
  ['Europe/Berlin', '30 2 * * *', '10-25T00:00', '10-27T01:10', '00:30 00:30 00:30'],
  ['Europe/Berlin', '30 2,14 * * *', '03-30T12:00', '03-31T20:00', '13:30 01:00 12:30'],
  ['Europe/Berlin', '30 2,14 * * *', '10-26T12:00', '10-27T20:00', '12:30 00:30 13:30'],
  ['Europe/Berlin', '0,30 1-3 * * *', '03-30T23:00', '03-31T12:00', '00:00 00:30 01:00 01:30'],
  ['Europe/Berlin', '30 * * * *', '10-26T23:00', '10-27T03:00', '23:30 00:30 01:30 02:30'],
  ['America/New_York', '0 0 2 * * SUN', '03-01T00:00', '03-18T00:00', '07:00 07:00 06:00'],
  ['America/New_York', '0 1 * * *', '11-02T00:00', '11-04T06:00', '05:00 05:00 06:00'],
  ['America/Santiago', '@daily', '09-07T00:00', '09-09T12:00', '04:00 04:00 03:00'],
  ['Australia/Lord_Howe', '15 2 * * *', '10-04T00:00', '10-07T00:00', '15:45 15:30 15:15'],
] as const) {
  generator(`${schedule} fires once for each time when the clocks of ${timezone} change, from ${from}`, async () => {
    for (const catchUp of [0, 1, 2, 3, 10]) {
      const fired = await firedBetween({ schedule, timezone }, [`2024-${from}Z`, `2024-${to}Z`], catchUp);
      assert.equal(fired, expected.split(' ').slice(-catchUp), `catchUp ${catchUp}`);
    }
  });
}

generator.run();
