import { createHmac } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer as createHttpServer, type Server, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import type { EventInit } from '../../../../../core/events/envelope/envelope.ts';
import type { AnsweredEvents, HealthReport, StepContext } from '../../../../../core/hooks/steps.ts';
import { limitConnections } from '../../../../../plugins/generators/http/connections.ts';
import http from '../../../../../plugins/generators/http/index.ts';
import { eventually } from '../../../../support/eventually.ts';
import { makeBench, makeGenerator } from '../../../../support/plugin-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';

const generator = suite('plugins/generators/http');

const JSON_TYPE = { 'content-type': 'application/json' };

/** A source at work: `next` is asked as the runtime asks, only when the batch before was taken. */
async function serve(options: Readonly<Record<string, unknown>> = {}, context: Partial<StepContext> = {}) {
  const made = makeBench();
  const bench = { ...made, context: { ...made.context, ...context } };
  const source = (await makeGenerator(http, { port: 0, ...options }, bench)) as AsyncIterable<AnsweredEvents>;
  const batches = source[Symbol.asyncIterator]();
  let pending = batches.next();
  await eventually(() => bench.lines.length > 0);
  const url = /http:\S+$/.exec(bench.lines[0] ?? '')?.[0] ?? '';
  return {
    url,
    lines: bench.lines,
    post: (body: string | Buffer, headers: Readonly<Record<string, string>> = JSON_TYPE, path = '') =>
      fetch(url + path, { method: 'POST', headers, body }),
    /** The batch that waits; asking for it says that the one before is taken. */
    next: async () => {
      const { events } = (await pending).value as AnsweredEvents;
      pending = batches.next();
      return events;
    },
    /** The batch that waits, not taken. */
    peek: async (): Promise<readonly EventInit[]> => ((await pending).value as AnsweredEvents).events,
    /** The topic has no room for the batch that waits, at the moment. */
    refuse: async () => {
      const { refused } = (await pending).value as AnsweredEvents;
      refused('the disk is full');
      pending = batches.next();
    },
    end: () => batches.return?.(undefined),
    stop: async () => {
      bench.stop.abort(new Error('the test is over'));
      await pending;
      await batches.return?.(undefined);
    },
  };
}

generator('answers 204 only once the events are in the topic', async () => {
  const server = await serve({ type: 'reading' });
  let answered: number | null = null;
  const answer = server.post('[{"c":1},{"c":2}]').then(({ status }) => {
    answered = status;
  });
  assert.equal(await server.peek(), [
    { type: 'reading', data: { c: 1 } },
    { type: 'reading', data: { c: 2 } },
  ]);
  // A request that comes later and is refused was answered: so the first one had its chance.
  assert.is((await server.post('{', JSON_TYPE)).status, 400);
  assert.is(answered, null);
  await server.next();
  await answer;
  assert.is(answered, 204);
  await server.stop();
});

generator('answers 503 for events that the topic did not take, so that the sender tries again', async () => {
  const server = await serve();
  const answer = server.post('{}');
  await server.peek();
  await server.end();
  const { status, headers } = await answer;
  assert.is(status, 503);
  assert.is(headers.get('retry-after'), '1');
});

generator('a sender whose events the topic cannot take now is told at once, and others are served', async () => {
  const server = await serve();
  const refused = server.post('1');
  await server.peek();
  await server.refuse();
  assert.is((await refused).status, 503);
  const taken = server.post('2');
  assert.equal(await server.next(), [{ type: 'http', data: 2 }]);
  assert.is((await taken).status, 204);
  await server.stop();
});

generator('a request with an event that violates the schema is refused with 400 and not published', async () => {
  const faultsOf: StepContext['faultsOf'] = async (events) => {
    return events.map(({ data }) => (data === 'odd' ? 'data must be even' : null));
  };
  const server = await serve({}, { faultsOf });
  const answer = await server.post('["even","odd"]');
  assert.equal([answer.status, await answer.json()], [400, { error: 'event 2: data must be even' }]);
  const taken = server.post('"even"');
  assert.equal(await server.next(), [{ type: 'http', data: 'even' }]);
  assert.is((await taken).status, 204);
  await server.stop();
});

generator('accepts CloudEvents in binary and structured mode unchanged', async () => {
  const server = await serve();
  const event = { specversion: '1.0', id: '1', source: '/s', type: 't', partitionkey: 'k', data: [1] };
  const answers = [server.post(JSON.stringify(event), { 'content-type': 'application/cloudevents+json' })];
  assert.equal(await server.next(), [event]);
  const { data, ...attributes } = event;
  const headers = Object.fromEntries(Object.entries(attributes).map(([name, value]) => [`ce-${name}`, value]));
  answers.push(server.post(JSON.stringify(data), { ...headers, ...JSON_TYPE }));
  assert.equal(await server.next(), [{ ...event, datacontenttype: 'application/json' }]);
  for (const answer of answers) assert.is((await answer).status, 204);
  await server.stop();
});

const FORM_TYPE = { 'content-type': 'application/x-www-form-urlencoded' };
const TEXT_TYPE = { 'content-type': 'text/plain; charset=UTF-8' };

/** The events that one request becomes. */
async function eventsOf(
  server: Awaited<ReturnType<typeof serve>>,
  body: string | Buffer,
  headers: Readonly<Record<string, string>>,
): Promise<readonly EventInit[]> {
  const response = server.post(body, headers);
  const refusal = response.then(async (early) => (early.ok ? null : `${early.status} ${await early.text()}`));
  const events = await Promise.race([server.peek().then(() => server.next()), refusal]);
  assert.is(await refusal, null);
  return Array.isArray(events) ? events : [];
}

generator('takes forms, text, and JSON that is labelled as either', async () => {
  const server = await serve();
  const latin = { 'content-type': `${FORM_TYPE['content-type']}; charset=windows-1252` };
  for (const [body, headers, data] of [
    ['{"state":"ALARM"}', TEXT_TYPE, [{ state: 'ALARM' }]],
    [' [1, 2]', TEXT_TYPE, [1, 2]],
    ['[warn] disk at 90 %', TEXT_TYPE, ['[warn] disk at 90 %']],
    ['{"q":"a=b&c+d"}', FORM_TYPE, [{ q: 'a=b&c+d' }]],
    [
      'to=%2B49+30&who=Zo%C3%AB&n=1&n=2&sum=a=5%&on\n',
      FORM_TYPE,
      [{ to: '+49 30', who: 'Zoë', n: ['1', '2'], sum: 'a=5%', on: '' }],
    ],
    ['who=Zo%EB', latin, [{ who: 'Zoë' }]],
    [`payload=${encodeURIComponent('{"ref":"main"}')}`, FORM_TYPE, [{ ref: 'main' }]],
    ['payload=heavy', FORM_TYPE, [{ payload: 'heavy' }]],
    ['__proto__=x', FORM_TYPE, [JSON.parse('{"__proto__":"x"}')]],
  ] as const) {
    const events = await eventsOf(server, body, headers);
    assert.is(JSON.stringify(events.map((event) => event.data)), JSON.stringify(data));
  }
  assert.is((await server.post('{"state":', TEXT_TYPE)).status, 400);
  assert.match(await (await server.post('who=Zo%EB', FORM_TYPE)).text(), /not in UTF-8: name its charset/);
  await server.stop();
});

generator('without a token, it refuses whatever a web page sends, unless that origin is allowed', async () => {
  const origin = 'https://shop.example';
  const server = await serve({ origins: [origin] });
  for (const type of [FORM_TYPE, TEXT_TYPE, JSON_TYPE]) {
    const refused = await server.post('1', { ...type, origin: 'https://other.example' });
    assert.equal([refused.status, refused.headers.get('access-control-allow-origin')], [403, null]);
    assert.match(await refused.text(), 'the origin https://other.example is not allowed: add it to the option origins');
  }
  const headers = { origin, 'access-control-request-headers': 'content-type' };
  const preflight = await fetch(server.url, { method: 'OPTIONS', headers });
  assert.is(preflight.headers.get('access-control-allow-origin'), origin);
  assert.is(preflight.headers.get('access-control-allow-headers'), 'content-type');
  assert.is((await eventsOf(server, '{}', { ...JSON_TYPE, origin })).length, 1);
  assert.is((await eventsOf(server, '{}', { ...JSON_TYPE, 'x-forwarded-host': 'tunnel.example' })).length, 1);
  await server.stop();
});

generator('takes the token from the query too, from any origin, and shows it nowhere', async () => {
  const server = await serve({ token: 'se+cret' });
  const headers = { ...JSON_TYPE, origin: 'events.example' };
  assert.is((await server.post('1', headers, '?access_token=wrong')).status, 401);
  for (const query of ['?access_token=se%2Bcret', '?a=1&access_token=se+cret']) {
    const answer = server.post('1', headers, query);
    assert.equal(await server.next(), [{ type: 'http', data: 1 }]);
    assert.is((await answer).status, 204);
  }
  const lost = await server.post('1', headers, 'other?access_token=se+cret');
  assert.equal([lost.status, /cret/.test([await lost.text(), ...server.lines].join())], [404, false]);
  await server.stop();
});

generator('copies the named headers and no others, and takes key and id from the event', async () => {
  const server = await serve({ headers: ['X-Kind', 'x-delivery'], key: 'data.user.id', id: 'xdelivery' });
  const headers = { ...JSON_TYPE, 'x-kind': 'push', 'x-delivery': 'd1', cookie: 'private' };
  const data = { user: { id: 0 } };
  assert.equal(await eventsOf(server, JSON.stringify(data), headers), [
    { type: 'http', data, xkind: 'push', xdelivery: 'd1', partitionkey: '0', id: 'd1' },
  ]);
  const several = await eventsOf(server, '[{"user":{"id":"ada"}},{"user":{"id":null}},{}]', headers);
  assert.equal(
    several.map(({ id, partitionkey }) => `${id} ${partitionkey}`),
    ['d1#1 ada', 'd1#2 undefined', 'd1#3 undefined'],
  );
  assert.is(server.lines.filter((line) => line.includes('has no data.user.id')).length, 1);
  assert.equal(await eventsOf(server, '1', JSON_TYPE), [{ type: 'http', data: 1 }]);
  await server.stop();
  await assert.rejects(serve({ headers: ['Time'] }), /not named like an attribute/);
});

generator('takes a request only if its signature matches the bytes that were sent', async () => {
  const server = await serve({ signature: { secret: 'Jefe', header: 'X-Signature' } });
  const signed = (signature: string, type: object = TEXT_TYPE) => ({ ...type, 'x-signature': signature });
  // Test case 2 of RFC 4231.
  const body = 'what do ya want for nothing?';
  const hex = '5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843';
  const base64 = Buffer.from(hex, 'hex').toString('base64');
  for (const signature of [hex, `sha256=${hex.toUpperCase()}`, base64, `v1=${'0'.repeat(64)},v1=${hex}`])
    assert.equal(await eventsOf(server, body, signed(signature)), [{ type: 'http', data: body }]);
  for (const signature of ['', 'sha256=', hex.slice(0, 62), hex.replace('5b', '5c')])
    assert.is((await server.post(body, signed(signature))).status, 401, signature);
  assert.is((await server.post(`${body} `, signed(hex))).status, 401);
  assert.match(await (await server.post(body, TEXT_TYPE)).text(), /expected a signature in the header X-Signature/);
  const zipped = gzipSync('{ "a" : 1 }');
  const signature = createHmac('sha256', 'Jefe').update(zipped).digest('hex');
  const [event] = await eventsOf(server, zipped, signed(signature, { ...JSON_TYPE, 'content-encoding': 'gzip' }));
  assert.equal(event?.data, { a: 1 });
  await server.stop();
});

generator('events join the trace of the request, unless they have their own or it is invalid', async () => {
  const server = await serve();
  const trace = { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, tracestate: 'shop=1' };
  assert.equal(await eventsOf(server, '1', { ...JSON_TYPE, ...trace }), [{ type: 'http', data: 1, ...trace }]);
  assert.equal(await eventsOf(server, '1', { ...JSON_TYPE, ...trace, traceparent: 'x' }), [{ type: 'http', data: 1 }]);
  const own = {
    specversion: '1.0',
    id: '1',
    source: '/s',
    type: 't',
    traceparent: trace.traceparent.replace('a', 'c'),
  };
  const structured = { 'content-type': 'application/cloudevents+json', ...trace };
  assert.equal(await eventsOf(server, JSON.stringify(own), structured), [own]);
  await server.stop();
});

generator('refuses wrong paths, methods, tokens, content types and bodies that are too long', async () => {
  const server = await serve({ path: '/in', token: 'secret', bodyBytesMax: 10 });
  const known = { ...JSON_TYPE, authorization: 'Bearer secret' };
  const origin = new URL(server.url).origin;
  const at = async (path: string, init: RequestInit): Promise<number> => (await fetch(origin + path, init)).status;
  assert.is(await at('/elsewhere', { method: 'POST', headers: known }), 404);
  assert.is(await at('/in', { headers: known }), 405);
  assert.is(await at('/in', { method: 'POST', headers: JSON_TYPE, body: '{}' }), 401);
  assert.is(await at('/in', { method: 'POST', headers: { ...known, authorization: 'Bearer secre' }, body: '{}' }), 401);
  assert.is(await at('/in', { method: 'POST', headers: known, body: '"12345678901"' }), 413);
  const stream = new ReadableStream({
    start(controller) {
      for (let chunk = 0; chunk < 4; chunk += 1) controller.enqueue(Buffer.from('[1,2,'));
      controller.close();
    },
  });
  // Without a length in front, the bound holds while the body comes.
  assert.is(await at('/in', { method: 'POST', headers: known, body: stream, duplex: 'half' } as RequestInit), 413);
  assert.is(await at('/in', { method: 'POST', headers: { ...known, 'content-type': 'text/html' }, body: 'x' }), 415);
  const answer = server.post('1', known);
  assert.equal(await server.next(), [{ type: 'http', data: 1 }]);
  assert.is((await answer).status, 204);
  await server.stop();
});

generator('answers 503 at once while the queue is full, and accepts requests again when there is room', async () => {
  const server = await serve({ waitingMax: 2 });
  const first = server.post('1');
  await server.peek();
  const second = server.post('2');
  // What is malformed is refused as such while there is room, and never waits.
  await eventually(async () => (await server.post('{')).status === 503);
  await server.next();
  assert.is((await first).status, 204);
  assert.equal(await server.next(), [{ type: 'http', data: 2 }]);
  assert.is((await second).status, 204);
  await server.stop();
});

for (const [kind, body, headers] of [
  ['unpacked bytes', gzipSync(JSON.stringify('a'.repeat(20_000))), { ...JSON_TYPE, 'content-encoding': 'gzip' }],
  ['many tiny events', JSON.stringify(new Array(100).fill(1)), JSON_TYPE],
] as const) {
  generator(`answers 503 while ${kind} fill bufferBytesMax, and accepts requests again afterwards`, async () => {
    const server = await serve({ bufferBytesMax: 10_000 });
    const first = server.post(body, headers);
    await server.peek();
    assert.is((await server.post('2')).status, 503);
    await server.next();
    assert.is((await first).status, 204);
    const third = server.post('3');
    assert.equal(await server.next(), [{ type: 'http', data: 3 }]);
    assert.is((await third).status, 204);
    await server.stop();
  });
}

generator('refuses unfinished bodies beyond bufferBytesMax, and serves the next sender', async () => {
  const server = await serve({ bufferBytesMax: 10_000 });
  const responses: string[] = [];
  const stalled = Array.from({ length: 5 }, () => {
    const socket = connect(Number(new URL(server.url).port), '127.0.0.1');
    socket.write(`POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 9000\r\n\r\n${' '.repeat(4000)}`);
    return socket.once('data', (chunk) => responses.push(String(chunk)));
  });
  await eventually(() => responses.length === 3);
  for (const response of responses) assert.match(response, /^HTTP\/1.1 503.*unfinished requests take more than 10000/s);
  const data = 'a'.repeat(200_000);
  const taken = server.post(JSON.stringify(data));
  assert.equal(await server.next(), [{ type: 'http', data }]);
  assert.is((await taken).status, 204);
  for (const socket of stalled) socket.destroy();
  await server.stop();
});

generator('closes the idlest connection over the limit, but none whose request waits', async () => {
  const bench = makeBench();
  const waiting: ServerResponse[] = [];
  const server = createHttpServer((request, response) => request.resume().on('end', () => waiting.push(response)));
  limitConnections(server, bench.context.log, 2);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const answer = fetch(`http://127.0.0.1:${port}`, { method: 'POST', body: '1' });
  await eventually(() => waiting.length === 1);
  const idle: Socket[] = [];
  while (idle.length < 3) {
    idle.push(connect(port, '127.0.0.1').resume());
    await once(server, 'connection');
  }
  await eventually(() => idle[0]?.destroyed === true);
  assert.equal([idle[1]?.destroyed, idle[2]?.destroyed], [false, false]);
  assert.match(bench.lines.join(), /more than 2 connections are open/);
  waiting[0]?.end();
  assert.is((await answer).status, 200);
  server.close().closeAllConnections();
});

generator('unpacks gzip up to the limit, and names unsupported encodings', async () => {
  const server = await serve({ bodyBytesMax: 100 });
  const zipped = (body: Buffer, encoding = 'gzip') => server.post(body, { ...JSON_TYPE, 'content-encoding': encoding });
  for (const encoding of ['gzip', 'X-GZIP', 'identity, gzip']) {
    const answer = zipped(gzipSync('{"a":"ä"}'), encoding);
    assert.equal(await server.next(), [{ type: 'http', data: { a: 'ä' } }]);
    assert.is((await answer).status, 204);
  }
  assert.is((await zipped(gzipSync(`"${'a'.repeat(1000)}"`))).status, 413);
  assert.is((await zipped(Buffer.from('{}'))).status, 400);
  const refused = await zipped(Buffer.from('{}'), 'br');
  assert.is(refused.status, 415);
  assert.match(await refused.text(), 'content encoding \\"br\\"');
  assert.is(refused.headers.get('accept-encoding'), 'gzip, identity');
  await server.stop();
});

/** Sends a request as it is written, and reads what comes until the server closes. */
async function talk(url: string, head: string, body = Buffer.alloc(0)): Promise<string> {
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname);
  socket.write(`${head}\r\nhost: ${hostname}\r\n\r\n`);
  socket.write(body);
  return await text(socket);
}

generator('a refused sender receives the reason, however much it still has to send', async () => {
  const server = await serve({ token: 'secret' });
  const body = Buffer.alloc(20_000_000);
  const length = `content-length: ${body.length}`;
  for (const [head, status] of [
    [`POST /elsewhere HTTP/1.1\r\n${length}`, 404],
    [`POST / HTTP/1.1\r\n${length}`, 401],
    [`POST / HTTP/1.1\r\nauthorization: Bearer secret\r\n${length}`, 413],
  ] as const) {
    assert.match(await talk(server.url, head, body), new RegExp(`^HTTP/1.1 ${status} [^]*\\{"error":"[^]*"\\}\\n$`));
  }
  const patient = `POST / HTTP/1.1\r\nexpect: 100-continue\r\n${length}`;
  assert.match(await talk(server.url, patient), /^HTTP\/1.1 401 /);
  await server.stop();
});

generator('a slow upload succeeds, and a silent sender is disconnected', async () => {
  const server = await serve();
  const found = new Promise<{ server: Server; socket: Socket }>((resolve) => {
    const see = (message: unknown): void => {
      unsubscribe('http.server.request.start', see);
      resolve(message as { server: Server; socket: Socket });
    };
    subscribe('http.server.request.start', see);
  });
  const answer = talk(
    server.url,
    'POST / HTTP/1.1\r\ncontent-type: application/json\r\ncontent-length: 9',
    Buffer.from('[1,'),
  );
  const { server: listening, socket } = await found;
  assert.is(listening.requestTimeout, 0);
  assert.is(socket.timeout, 30_000);
  // As after 30 seconds without a byte.
  socket.emit('timeout');
  assert.match(await answer, /^HTTP\/1.1 408 /);
  await server.stop();
});

generator('keeps idle connections open for keepAliveMs', async () => {
  for (const [keepAliveMs, expected] of [
    [60_000, /keep-alive: timeout=60/i],
    [0, /connection: close/i],
  ] as const) {
    const server = await serve({ keepAliveMs });
    const headers = await fetch(server.url, { method: 'OPTIONS' }).then((response) => [...response.headers]);
    assert.match(headers.map(([name, value]) => `${name}: ${value}`).join('\n'), expected);
    await server.stop();
  }
});

generator('accepts its token with "bearer" in any case', async () => {
  const server = await serve({ token: 'Secret' });
  const answer = server.post('1', { ...JSON_TYPE, authorization: 'bearer Secret' });
  assert.equal(await server.next(), [{ type: 'http', data: 1 }]);
  assert.is((await answer).status, 204);
  assert.is((await server.post('1', { ...JSON_TYPE, authorization: 'Bearer secret' })).status, 401);
  await server.stop();
});

generator('answers the validation handshake of CloudEvents’ webhooks', async () => {
  const server = await serve({ token: 'secret' });
  const headers = { 'webhook-request-origin': 'events.example.com', 'webhook-request-rate': '120' };
  const answer = await fetch(server.url, { method: 'OPTIONS', headers });
  assert.is(answer.status, 200);
  assert.is(answer.headers.get('webhook-allowed-origin'), 'events.example.com');
  assert.is(answer.headers.get('webhook-allowed-rate'), '*');
  assert.is(answer.headers.get('allow'), 'POST, OPTIONS');
  await server.stop();
});

/** Holds a port until `free` is called. */
async function takePort(): Promise<{ readonly port: number; free(): Promise<void> }> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  return { port, free: async () => void (await once(server.close(), 'close')) };
}

generator('tries again with growing pauses while its port is taken, and reports its state', async () => {
  const taken = await takePort();
  const bench = makeBench();
  const reports: HealthReport[] = [];
  const context = { ...bench.context, report: (health: HealthReport) => void reports.push(health) };
  const source = await makeGenerator(http, { port: taken.port }, { ...bench, context });
  assert.equal(
    reports.map(({ state }) => state),
    ['failing'],
  );
  assert.match(reports[0]?.detail ?? '', new RegExp(`127\\.0\\.0\\.1:${taken.port}.*EADDRINUSE`));
  const batches = source[Symbol.asyncIterator]();
  const first = batches.next();
  for (const [attempts, pauseMs] of [100, 200, 400].entries()) {
    await bench.clock.untilWaiting();
    await bench.clock.advance(pauseMs - 1);
    assert.is(reports.length, attempts + 1);
    await bench.clock.advance(1);
    await eventually(() => reports.length === attempts + 2);
  }
  await taken.free();
  await bench.clock.untilWaiting();
  await bench.clock.advance(800);
  await eventually(() => reports.at(-1)?.state === 'ok');
  const answer = fetch(`http://127.0.0.1:${taken.port}`, { method: 'POST', headers: JSON_TYPE, body: '1' });
  assert.equal(((await first).value as AnsweredEvents).events, [{ type: 'http', data: 1 }]);
  const end = batches.next();
  assert.is((await answer).status, 204);
  bench.stop.abort(new Error('the test is over'));
  await end;
});

generator('throws for a taken port without report', async () => {
  const taken = await takePort();
  await assert.rejects(makeGenerator(http, { port: taken.port }, makeBench()), /EADDRINUSE/);
  await taken.free();
});

generator('releases its port when it is stopped before anybody asks for events', async () => {
  const { port, free } = await takePort();
  await free();
  const bench = makeBench();
  await makeGenerator(http, { port }, bench);
  const url = `http://127.0.0.1:${port}`;
  assert.is((await fetch(url)).status, 405);
  bench.stop.abort(new Error('the test is over'));
  await eventually(() =>
    fetch(url).then(
      () => false,
      () => true,
    ),
  );
});

generator.run();
