import type { HandlerResult } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { recordOf } from '../../../../core/events/envelope/plain-record.ts';
import { checkBatchResult } from '../../../../core/events/results/handler-result.ts';
import type { Handler, Handling } from '../../../../core/hooks/steps.ts';
import { ConfigError } from '../../../../core/kit/errors.ts';
import forward from '../../../../plugins/handlers/forward.ts';
import log from '../../../../plugins/handlers/log.ts';
import aggregate from '../../../../plugins/handlers/znode-aggregate.ts';
import { foldEffects, planOps } from '../../../../runtime/pipelines/base/effects/effect-plan.ts';
import { makeBench, makeHandler } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const parseHandlerResult = (value: unknown) => checkBatchResult(value, [], () => {}).result;
const handlers = suite('plugins/handlers');

function quake(mag: unknown, place?: string, time = '2018-02-01T10:30:00Z'): CloudEvent {
  const data = { mag, ...(place === undefined ? {} : { place }) };
  return { specversion: '1.0', id: '1', source: '/t', type: 't', time, data };
}

function deliver(events: readonly CloudEvent[]): readonly Handling[] {
  const { signal } = new AbortController();
  return events.map((event, offset) => ({
    topic: 't',
    partition: 0,
    offset,
    key: null,
    event,
    attempt: 1,
    signal,
    replyLater: () => null,
    record: recordOf(event),
  }));
}

async function handle(handler: Handler, events: readonly CloudEvent[]): Promise<HandlerResult> {
  return parseHandlerResult(await handler.handleBatch?.(events, deliver(events)));
}

/** What the znodes hold after the result, on an empty tree. */
function tree({ znodes = [] }: HandlerResult): Readonly<Record<string, unknown>> {
  const changes = foldEffects(znodes);
  const { after } = planOps(changes, new Map([...changes.keys()].map((path) => [path, null])));
  return Object.fromEntries([...changes.keys()].map((path) => [path, JSON.parse(after.get(path)?.data ?? 'null')]));
}

const GROUPS = {
  'by-magnitude': { by: 'data.mag', floor: 1 },
  'by-region': { by: 'data.place', after: ', ' },
  'by-hour': { every: 'hour' },
};

handlers('aggregates all events and each group', async () => {
  const handler = await makeHandler(aggregate, { root: '/quakes', value: 'data.mag', groups: GROUPS }, makeBench());
  const result = tree(await handle(handler, [quake(4.5, '3km N of Lima, Peru'), quake(1.5, 'Mid-Atlantic Ridge')]));
  const last = '2018-02-01T10:30:00Z';
  const one = (value: number): unknown => ({ count: 1, sum: value, mean: value, min: value, max: value, last });
  assert.equal(result, {
    '/quakes/total': { count: 2, sum: 6, mean: 3, min: 1.5, max: 4.5, last },
    '/quakes/by-magnitude/4': one(4.5),
    '/quakes/by-magnitude/1': one(1.5),
    '/quakes/by-region/Peru': one(4.5),
    '/quakes/by-region/Mid-Atlantic Ridge': one(1.5),
    '/quakes/by-hour/2018-02-01T10': { count: 2, sum: 6, mean: 3, min: 1.5, max: 4.5, last },
  });
});

handlers('events without the part of a group only count in the total', async () => {
  const handler = await makeHandler(aggregate, { root: '/q', groups: { region: { by: 'data.place' } } }, makeBench());
  assert.equal(Object.keys(tree(await handle(handler, [quake(1)]))), ['/q/total']);
});

handlers('the name of a group is always a valid znode name in its folder, and no other group has it', async () => {
  const handler = await makeHandler(aggregate, { root: '/q', groups: { place: { by: 'data.place' } } }, makeBench());
  const places = ['a/b', 'a_b', 'a%2Fb', '5% 🎉', '..', ' '];
  const { znodes = [] } = await handle(
    handler,
    places.map((place) => quake(1, place)),
  );
  assert.equal(
    znodes.map(({ path }) => path),
    ['/q/total', ...['a%2Fb', 'a_b', 'a%252Fb', '5% %F0%9F%8E%89', '%2E%2E'].map((name) => `/q/place/${name}`)],
  );
});

handlers('numbers are rounded down without floating-point errors', async () => {
  const handler = await makeHandler(
    aggregate,
    { root: '/q', groups: { m: { by: 'data.mag', floor: 0.1 } } },
    makeBench(),
  );
  const { znodes = [] } = await handle(handler, [quake(0.3), quake(0.79), quake(-0.25)]);
  assert.equal(
    znodes.map(({ path }) => path),
    ['/q/total', '/q/m/0.3', '/q/m/0.7', '/q/m/-0.3'],
  );
});

handlers('a group with floor fails an event whose part is no number, and does not leave it out', async () => {
  const options = { root: '/q', groups: { m: { by: 'data.mag', floor: 1 } } };
  const handler = await makeHandler(aggregate, options, makeBench());
  await assert.rejects(handle(handler, [quake('4.5')]), /data.mag is "4.5", not a number/);
  assert.equal(Object.keys(tree(await handle(handler, [quake(null)]))), ['/q/total']);
});

handlers('forward fails an event whose data lacks a part, and passes a tombstone on', async () => {
  for (const option of ['key', 'data']) {
    const handler = await makeHandler(forward, { topic: 'out', [option]: 'data.place' }, makeBench());
    const send = async (event: CloudEvent) => {
      const [delivery] = deliver([event]);
      return delivery && JSON.parse(JSON.stringify(await handler.handle?.(event, delivery))).events[0].event;
    };
    assert.is((await send(quake(1, 'Lima')))[option === 'key' ? 'partitionkey' : 'data'], 'Lima');
    await assert.rejects(send(quake(1)), /event 1 has no data.place to forward/);
    const { data: _, ...tombstone } = { ...quake(1), partitionkey: 'a' };
    assert.equal(await send(tombstone), tombstone);
  }
});

handlers('a missing value counts as an event, and changes neither sum nor mean', async () => {
  const handler = await makeHandler(aggregate, { root: '/q', value: 'data.mag' }, makeBench());
  const batches = [[null, 'NA'], [4, ''], [2], [undefined]].map((mags) => mags.map((mag) => quake(mag)));
  const results = await Promise.all(batches.map((batch) => handle(handler, batch)));
  assert.equal(tree({ znodes: results.flatMap(({ znodes = [] }) => znodes) }), {
    '/q/total': { count: 6, missing: 4, sum: 6, mean: 3, min: 2, max: 4, last: '2018-02-01T10:30:00Z' },
  });
});

handlers('groups by day follow the time zone', async () => {
  const options = { root: '/q', groups: { day: { every: 'day' } }, timezone: 'Pacific/Pago_Pago' };
  const handler = await makeHandler(aggregate, options, makeBench());
  assert.equal(Object.keys(tree(await handle(handler, [quake(1)]))), ['/q/total', '/q/day/2018-01-31']);
});

handlers('an event without a number fails with its id', async () => {
  const handler = await makeHandler(aggregate, { root: '/q', value: 'data.mag' }, makeBench());
  await assert.rejects(handle(handler, [quake('big')]), /event 1: data\.mag is "big", not a number/);
});

handlers('wrong options are configuration errors with the key', async () => {
  await assert.rejects(
    makeHandler(aggregate, { root: '/q', groups: { g: { every: 'year' } } }, makeBench()),
    (error: unknown) => error instanceof ConfigError && error.problems[0]?.key === 'options.groups.g.every',
  );
});

handlers('log fills its template and skips events below atLeast', async () => {
  const bench = makeBench();
  const options = { text: 'M {data.mag} {data.place}{data.none}', field: 'data.mag', atLeast: 3 };
  const handler = await makeHandler(log, options, bench);
  for (const event of [quake(2.9, 'x'), quake(3, 'Lima')]) {
    const [delivery] = deliver([event]);
    if (delivery !== undefined) await handler.handle?.(event, delivery);
  }
  assert.equal(bench.lines, ['M 3 Lima']);
});

handlers('log writes one line for each event, in which no data can control a terminal', async () => {
  const bench = makeBench();
  const event = quake(3, 'Lima\r\nM 9\t\x1b[2J\x9b');
  for (const options of [{ text: '{data.place}' }, {}]) {
    const handler = await makeHandler(log, options, bench);
    for (const delivery of deliver([event])) await handler.handle?.(event, delivery);
  }
  const [filled, json = ''] = bench.lines;
  assert.is(filled, 'Lima\\u000d\\u000aM 9\t\\u001b[2J\\u009b');
  assert.equal([JSON.parse(json), /\p{Cc}/u.test(json)], [event, false]);
});

handlers.run();
