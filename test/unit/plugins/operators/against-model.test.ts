/**
 * `window`, `join` and `dedupe` in a pipeline, against slow models that see only the list of events. Each seed draws events (out of
 * order, with absent fields and wrong clocks), and then pauses, restarts, batch sizes and slow handler calls. None of these may
 * change the result.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { VirtualClock } from '../../../../runtime/app/testing.ts';
import { seededChance } from '../../../../runtime/testing/seeded-chance.ts';
import { startTestPipelines, testPlugin } from '../../../support/pipelines.ts';
import { newWorld, world } from '../../../support/plugins/model-propagator.ts';
import { assert, suite } from '../../../support/suite.ts';
import { type Draw, FUTURE_MS, NOW_MS, pick, type Row, rowsOf } from './random-rows.ts';

const t = suite('plugins/operators (against a model)');

const SEEDS = 12;

/** A pipeline that a seed treats badly. */
class RoughRun {
  readonly clock = new VirtualClock(NOW_MS);
  readonly discarded: Record<string, number> = {};
  readonly #draw: Draw;
  readonly #operator: unknown;
  #running: Awaited<ReturnType<typeof startTestPipelines>> | null = null;

  constructor(draw: Draw, operator: unknown) {
    this.#draw = draw;
    this.#operator = operator;
    newWorld();
  }

  /** Publishes the rows, with trouble in between. @returns what the handler got */
  async play(rows: Iterable<Row>): Promise<readonly CloudEvent[]> {
    let pipelines = await this.#restart();
    try {
      for (const { id, side, ms, key, value } of rows) {
        const data = JSON.parse(JSON.stringify({ id, key, value }));
        await pipelines.publish('in', [{ id, type: side, time: new Date(ms).toISOString(), data }]);
        const chance = this.#draw();
        if (chance < 0.05) pipelines = await this.#restart();
        else if (chance < 0.15) await pipelines.pause('p');
        else if (chance < 0.35) await pipelines.resume('p');
        await this.clock.advance(300);
      }
      await pipelines.resume('p');
      while ((await pipelines.lag('p')) !== 0) await this.clock.advance(5000);
      await this.clock.advance(30_000);
    } finally {
      await this.#close();
    }
    const out = world.topics.get('out');
    return out?.disk[0]?.slice(0, out.highWater(0)) ?? [];
  }

  async #restart() {
    await this.#close();
    const use = async (event: CloudEvent) => {
      if (this.#draw() < 0.15) await this.clock.wait(4000, new AbortController().signal);
      return { events: [{ topic: 'out', event }] };
    };
    const propagator = { use: testPlugin('model-propagator') };
    const handler = { use, batchMax: pick(this.#draw, [1, 3, 100]) };
    const pipelines = [
      { name: 'p', topic: 'in', propagator, operators: [this.#operator], handler },
      { name: 'out', topic: 'out', propagator },
    ];
    this.#running = await startTestPipelines({ pipelines }, world.znodes, this.clock);
    return this.#running.pipelines;
  }

  async #close(): Promise<void> {
    if (this.#running === null) return;
    const { pipelines } = this.#running;
    // Lets commits end, so that this life's counts are complete. A slow handler call is cut off.
    await this.clock.advance(0);
    const status = pipelines.status().pipelines.find(({ name }) => name === 'p');
    for (const [cause, count] of Object.entries(status?.discarded ?? {})) {
      this.discarded[cause] = (this.discarded[cause] ?? 0) + count;
    }
    let isClosed = false;
    const closing = pipelines.close().finally(() => {
      isClosed = true;
    });
    await this.clock.advance(0);
    while (!isClosed) await this.clock.advance(1000);
    await closing;
  }
}

/** What a model expects. */
class Expected {
  readonly lines: string[] = [];
  /** The same for a window's early results. */
  readonly early: string[] = [];
  readonly discarded: Record<string, number> = {};

  discard(cause: string): void {
    this.discarded[cause] = (this.discarded[cause] ?? 0) + 1;
  }
}

function newestOf(rows: readonly Row[]): number {
  return Math.max(...rows.map(({ ms }) => ms).filter((ms) => ms !== FUTURE_MS));
}

function windowLine(startMs: number, endMs: number, rows: readonly Row[]): string {
  const values = rows.flatMap(({ value }) => (typeof value === 'number' ? value : []));
  const sum = values.length === 0 ? null : values.reduce((a, b) => a + b);
  const median = values.toSorted((a, b) => a - b)[Math.ceil(values.length / 2) - 1] ?? null;
  const distinct = new Set(rows.map(({ value }) => value).filter(Boolean)).size;
  return JSON.stringify([rows[0]?.key ?? '', startMs, endMs, rows.length, sum, median, distinct, rows.length]);
}

function resultLine({ data }: CloudEvent): string {
  const { key, start, end, count, sum, median, distinct, ids } = propertiesOf(data);
  return JSON.stringify([key, Date.parse(String(start)), Date.parse(String(end)), count, sum, median, distinct, ids]);
}

const isEarly = ({ data }: CloudEvent): boolean => propertiesOf(data).final === false;

/** The last revision of each window. */
function windowLines(events: readonly CloudEvent[]): readonly string[] {
  assert.is(new Set(events.map(({ id }) => id)).size, events.length, 'no window twice');
  const last = new Map(events.filter((event) => !isEarly(event)).map((event) => [event.id.split('~')[0], event]));
  return [...last.values()].map(resultLine);
}

function checkEarly(events: readonly CloudEvent[], { early }: Expected): void {
  const lines = events.filter((event) => isEarly(event) && event.partitionkey !== 'last').map(resultLine);
  // The handler keeps only the order of each key.
  const byKey = (a: string, b: string): number => JSON.parse(a)[0].localeCompare(JSON.parse(b)[0]);
  assert.equal(lines.toSorted(byKey), early.toSorted(byKey));
}

function fixedModel(rows: readonly Row[], { sizeMs = 0, everyMs = 0, outOfOrderMs = 0, lateMs = 0 }): Expected {
  const expected = new Expected();
  const windows = new Map<string, Row[]>();
  for (const [index, row] of rows.entries()) {
    const watermarkMs = newestOf(rows.slice(0, index)) - outOfOrderMs;
    const ends = Array.from({ length: sizeMs / everyMs }, (_, n) => (Math.floor(row.ms / everyMs) + n + 1) * everyMs);
    const open = ends.filter((endMs) => endMs + lateMs > watermarkMs);
    if (row.ms === FUTURE_MS) expected.discard('too-early');
    else if (open.length < ends.length) expected.discard('late');
    if (row.ms !== FUTURE_MS)
      for (const endMs of open) {
        const name = `${endMs} ${row.key ?? ''}`;
        const members = [...(windows.get(name) ?? []), row];
        windows.set(name, members);
        if (endMs > watermarkMs && row.id !== 'last') expected.early.push(windowLine(endMs - sizeMs, endMs, members));
      }
  }
  for (const [name, members] of windows) {
    const endMs = Number.parseInt(name, 10);
    if (members[0]?.id !== 'last') expected.lines.push(windowLine(endMs - sizeMs, endMs, members));
  }
  return expected;
}

function sessionModel(rows: readonly Row[], { gapMs = 0, outOfOrderMs = 0 }): Expected {
  const expected = new Expected();
  const startOf = (session: readonly Row[]) => Math.min(...session.map(({ ms }) => ms));
  const lineOf = (session: readonly Row[]) => windowLine(startOf(session), newestOf(session) + gapMs, session);
  let sessions: (readonly Row[])[] = [];
  for (const [index, row] of rows.slice(0, -1).entries()) {
    const watermarkMs = newestOf(rows.slice(0, index)) - outOfOrderMs;
    const touched = sessions.filter(
      (session) =>
        newestOf(session) + gapMs > watermarkMs &&
        session.some(({ key, ms }) => (key ?? '') === (row.key ?? '') && Math.abs(ms - row.ms) < gapMs),
    );
    if (row.ms === FUTURE_MS) expected.discard('too-early');
    else if (touched.length === 0 && row.ms + gapMs <= watermarkMs) expected.discard('late');
    else {
      const joined = [...touched.flat(), row];
      sessions = [...sessions.filter((session) => !touched.includes(session)), joined];
      expected.early.push(lineOf(joined));
    }
  }
  expected.lines.push(...sessions.map(lineOf));
  return expected;
}

function joinModel(rows: readonly Row[], { withinMs = 0, outOfOrderMs = 0, unmatched = 'none' }): Expected {
  const expected = new Expected();
  const [kept, matched] = [[] as Row[], new Set<Row>()];
  const line = (one: Row, other?: Row) =>
    one.side === 'l' ? `${one.id}+${other?.id ?? ''}` : `${other?.id ?? ''}+${one.id}`;
  const alone = (row: Row) => unmatched === 'both' || unmatched[0] === row.side;
  for (const row of rows.slice(0, -1)) {
    const oldestMs = newestOf([...kept, row]) - outOfOrderMs - withinMs;
    const partners = kept.filter(
      ({ side, key, ms }) =>
        side !== row.side && key === row.key && Math.abs(ms - row.ms) <= withinMs && ms >= oldestMs,
    );
    if (!row.key && alone(row)) expected.lines.push(line(row));
    else if (!row.key) expected.discard('no-key');
    else if (row.ms === FUTURE_MS) expected.discard('too-early');
    else if (row.ms < oldestMs && partners.length === 0) expected.discard('late');
    else kept.push(row);
    for (const other of partners) {
      matched.add(row).add(other);
      expected.lines.push(line(row, other));
    }
  }
  expected.lines.push(...kept.filter((row) => !matched.has(row) && alone(row)).map((row) => line(row)));
  return expected;
}

function dedupeModel(rows: readonly Row[], withinMs: number): Expected {
  const expected = new Expected();
  const passed: { readonly row: Row; readonly sinceMs: number }[] = [];
  for (const [index, row] of rows.entries()) {
    const newestMs = newestOf(rows.slice(0, index + 1).filter(({ key }) => key));
    const first = passed.findLast((one) => one.row.key === row.key);
    const isRemembered = first !== undefined && first.sinceMs >= newestMs - withinMs;
    if (row.key && isRemembered && (first.sinceMs === first.row.ms || Math.abs(first.row.ms - row.ms) <= withinMs))
      continue;
    expected.lines.push(row.id);
    passed.push({ row, sinceMs: row.ms === FUTURE_MS || row.ms < newestMs - withinMs ? newestMs : row.ms });
  }
  return expected;
}

function property(name: string, check: (draw: Draw, same: Same) => Promise<void>): void {
  t(name, async () => {
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      await check(seededChance(seed), (lines, { discarded }, expected) => {
        assert.ok(expected.lines.length > 0);
        assert.equal([seed, lines.toSorted(), discarded], [seed, expected.lines.toSorted(), expected.discarded]);
      });
    }
  });
}

type Same = (lines: readonly string[], run: RoughRun, expected: Expected) => void;

const WINDOW = {
  aheadMs: 3_600_000,
  by: 'data.key',
  aggregates: {
    count: { by: 'count' },
    sum: { by: 'sum', of: 'data.value' },
    median: { by: 'percentile', of: 'data.value', p: 50 },
    distinct: { by: 'distinct', of: 'data.value' },
    ids: { by: 'distinct', of: 'id' },
  },
};
const SIDES = { left: { part: 'type', is: 'l' }, right: { part: 'type', is: 'r' }, by: 'data.key' };
const ids = (events: readonly CloudEvent[]) => events.map(({ id }) => id);

property('tumbling and hopping windows', async (draw, same) => {
  const hopping = { sizeMs: 2000, everyMs: pick(draw, [500, 2000]) };
  const rules = { outOfOrderMs: pick(draw, [0, 700]), lateMs: pick(draw, [0, 1500]) };
  const [rows, run] = [rowsOf(draw), new RoughRun(draw, { use: 'window', options: { ...WINDOW, hopping, ...rules } })];
  same(windowLines(await run.play(rows)), run, fixedModel(rows, { ...hopping, ...rules }));
});

property('sessions', async (draw, same) => {
  const [session, outOfOrderMs] = [{ gapMs: pick(draw, [800, 1500]) }, pick(draw, [0, 1000])];
  const run = new RoughRun(draw, { use: 'window', options: { ...WINDOW, session, outOfOrderMs } });
  const rows = rowsOf(draw);
  same(windowLines(await run.play(rows)), run, sessionModel(rows, { ...session, outOfOrderMs }));
});

/** Mostly one key, so that windows have more values than their entries hold. */
function crowdedRows(draw: Draw): readonly Row[] {
  return rowsOf(draw).map((row) => (row.key === 'last' || draw() < 0.1 ? row : { ...row, key: 'a' }));
}

property('early results of crowded hopping windows', async (draw, same) => {
  const hopping = { sizeMs: 12_000, everyMs: pick(draw, [4000, 12_000]) };
  const rules = { outOfOrderMs: pick(draw, [0, 700]), lateMs: pick(draw, [0, 1500]) };
  const run = new RoughRun(draw, { use: 'window', options: { ...WINDOW, hopping, ...rules, early: true } });
  const rows = crowdedRows(draw);
  const [events, expected] = [await run.play(rows), fixedModel(rows, { ...hopping, ...rules })];
  same(windowLines(events), run, expected);
  checkEarly(events, expected);
});

property('early results of crowded sessions', async (draw, same) => {
  const [session, outOfOrderMs] = [{ gapMs: pick(draw, [900, 1500]) }, pick(draw, [0, 7000])];
  const run = new RoughRun(draw, { use: 'window', options: { ...WINDOW, session, outOfOrderMs, early: true } });
  const rows = crowdedRows(draw);
  const [events, expected] = [await run.play(rows), sessionModel(rows, { ...session, outOfOrderMs })];
  same(windowLines(events), run, expected);
  checkEarly(events, expected);
});

property('joins', async (draw, same) => {
  const rules = {
    withinMs: 1200,
    outOfOrderMs: pick(draw, [0, 1000]),
    unmatched: pick(draw, ['none', 'left', 'both']),
  };
  const [rows, run] = [
    rowsOf(draw),
    new RoughRun(draw, { use: 'join', options: { ...SIDES, aheadMs: 3_600_000, ...rules } }),
  ];
  same(ids(await run.play(rows)), run, joinModel(rows, rules));
});

property('dedupe', async (draw, same) => {
  const rows = rowsOf(draw);
  const withinMs = pick(draw, [800, 3000]);
  const run = new RoughRun(draw, { use: 'dedupe', options: { by: ['data.key'], withinMs } });
  same(ids(await run.play(rows)), run, dedupeModel(rows, withinMs));
});

/** Events with the time at which they are published. Each is also added to `rows`. */
function* punctual(draw: Draw, clock: VirtualClock, rows: Row[]): Iterable<Row> {
  for (const row of rowsOf(draw).slice(0, -1)) {
    const now = { ...row, ms: clock.now() };
    rows.push(now);
    yield now;
  }
  // For the models; in the pipeline, idle time closes the rest.
  rows.push({ id: 'last', side: 'l', ms: clock.now() + 60_000, key: 'last', value: 0 });
}

property('windows with idleMs count every punctual event', async (draw, same) => {
  const run = new RoughRun(draw, { use: 'window', options: { ...WINDOW, tumbling: { sizeMs: 1000 }, idleMs: 1000 } });
  const rows: Row[] = [];
  const lines = windowLines(await run.play(punctual(draw, run.clock, rows)));
  same(lines, run, fixedModel(rows, { sizeMs: 1000, everyMs: 1000 }));
});

property('joins with idleMs pair every punctual event', async (draw, same) => {
  const rules = { withinMs: 1200, unmatched: 'both' };
  const run = new RoughRun(draw, { use: 'join', options: { ...SIDES, aheadMs: 3_600_000, ...rules, idleMs: 1000 } });
  const rows: Row[] = [];
  same(ids(await run.play(punctual(draw, run.clock, rows))), run, joinModel(rows, rules));
});

t.run();
