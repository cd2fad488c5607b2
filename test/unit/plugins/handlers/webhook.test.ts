import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { recordOf } from '../../../../core/events/envelope/plain-record.ts';
import { failureOf, UnavailableError } from '../../../../core/events/results/failure.ts';
import { editedEvent, redrivenEvent } from '../../../../core/events/results/redrive.ts';
import type { Handler } from '../../../../core/hooks/steps.ts';
import webhook from '../../../../plugins/handlers/webhook.ts';
import { eventually } from '../../../support/eventually.ts';
import { makeBench, makeHandler } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const handler = suite('plugins/handlers/webhook');

const EVENT: CloudEvent = { specversion: '1.0', id: '7', source: '/s', type: 't', data: { a: 1 } };

interface Receiver {
  readonly url: string;
  readonly seen: { readonly headers: IncomingMessage['headers']; readonly body: string }[];
  /** What the next answers are; the last one stays. */
  answers: ((response: ServerResponse) => void)[];
  close(): void;
}

async function receive(): Promise<Receiver> {
  const receiver = { url: '', seen: [] as Receiver['seen'], answers: [] as Receiver['answers'], close: () => {} };
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk);
    receiver.seen.push({ headers: request.headers, body: Buffer.concat(chunks).toString() });
    const answer = receiver.answers.length > 1 ? receiver.answers.shift() : receiver.answers[0];
    (answer ?? ((ok) => ok.writeHead(204).end()))(response);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  receiver.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hook?secret=1`;
  receiver.close = () => {
    server.closeAllConnections();
    server.close();
  };
  return receiver;
}

const status = (code: number) => (response: ServerResponse) => void response.writeHead(code).end('because');

async function send(hook: Handler, event = EVENT, { signal } = new AbortController()): Promise<unknown> {
  return await hook.handle?.(event, {
    topic: 't',
    partition: 0,
    offset: 0,
    key: null,
    event,
    attempt: 1,
    record: recordOf(event),
    signal,
    replyLater: () => null,
  });
}

function isFinal(error: unknown): boolean {
  return error instanceof Error && error.name === 'NonRetryableError';
}

handler('posts each event in the configured mode, with the configured headers', async () => {
  const receiver = await receive();
  await send(await makeHandler(webhook, { url: receiver.url, headers: { 'x-token': 'abc' } }, makeBench()));
  await send(await makeHandler(webhook, { url: receiver.url, mode: 'structured' }, makeBench()));
  const [binary, structured] = receiver.seen;
  assert.is(binary?.body, '{"a":1}');
  assert.is(binary?.headers['ce-id'], '7');
  assert.is(binary?.headers['x-token'], 'abc');
  assert.equal(JSON.parse(structured?.body ?? ''), EVENT);
  receiver.close();
});

handler('name and password of the URL are sent as basic authentication and appear in no message', async () => {
  const receiver = await receive();
  receiver.answers = [status(500)];
  const url = receiver.url.replace('//', '//me:p%40ss@');
  const failed = send(await makeHandler(webhook, { url }, makeBench()));
  await assert.rejects(failed, (error: unknown) => /answered 500/.test(String(error)) && !/p%40ss/.test(String(error)));
  assert.is(receiver.seen[0]?.headers.authorization, `Basic ${Buffer.from('me:p@ss').toString('base64')}`);
  receiver.close();
});

handler('retries temporary failures, and never final ones', async () => {
  const receiver = await receive();
  const hook = await makeHandler(webhook, { url: receiver.url, breakerFailures: 0 }, makeBench());
  for (const code of [408, 425, 429, 500, 503]) {
    receiver.answers = [status(code)];
    await assert.rejects(send(hook), (error: unknown) => !isFinal(error) && String(error).includes(`answered ${code}`));
  }
  for (const code of [301, 400, 404, 410]) {
    receiver.answers = [status(code)];
    await assert.rejects(send(hook), (error: unknown) => isFinal(error) && String(error).includes(`answered ${code}`));
  }
  receiver.close();
});

handler('messages omit path and query, which may contain a secret', async () => {
  const receiver = await receive();
  receiver.answers = [status(500)];
  const hook = await makeHandler(webhook, { url: receiver.url }, makeBench());
  await assert.rejects(
    send(hook),
    (error: unknown) => !/secret|hook/.test(String(error)) && String(error).includes('127.0.0.1'),
  );
  receiver.close();
});

handler('a receiver that does not answer in time counts as failed', async () => {
  const receiver = await receive();
  receiver.answers = [() => {}];
  const hook = await makeHandler(webhook, { url: receiver.url, timeoutMs: 50 }, makeBench());
  await assert.rejects(send(hook), /no answer in time/);
  receiver.close();
});

handler('after several failures in a row the breaker opens, and later lets one request through', async () => {
  const receiver = await receive();
  receiver.answers = [status(500)];
  const hook = await makeHandler(webhook, { url: receiver.url, breakerFailures: 2, breakerMs: 100 }, makeBench());
  await assert.rejects(send(hook), /answered 500/);
  await assert.rejects(send(hook), /answered 500/);
  await assert.rejects(send(hook), /no requests for a while/);
  assert.is(receiver.seen.length, 2);
  receiver.answers = [status(204)];
  for (let isOpen = true; isOpen;) {
    isOpen = await send(hook).then(
      () => false,
      () => true,
    );
  }
  assert.is(receiver.seen.length, 3);
  receiver.close();
});

handler('an open breaker closes in time even if the clock was set back by an hour', async () => {
  const receiver = await receive();
  receiver.answers = [status(500)];
  const hook = await makeHandler(webhook, { url: receiver.url, breakerFailures: 1, breakerMs: 50 }, makeBench());
  await assert.rejects(send(hook), /answered 500/);
  receiver.answers = [status(204)];
  const machineNow = Date.now;
  Date.now = () => machineNow() - 3_600_000;
  try {
    const isSent = async (): Promise<boolean> => (await send(hook).catch(() => 'open')) !== 'open';
    await eventually(isSent);
  } finally {
    Date.now = machineNow;
  }
  assert.is(receiver.seen.length, 2);
  receiver.close();
});

handler('a refused connection is retried, and an invalid URL is refused at the start', async () => {
  const receiver = await receive();
  receiver.close();
  await assert.rejects(send(await makeHandler(webhook, { url: receiver.url }, makeBench())), /ECONNREFUSED/);
  await assert.rejects(makeHandler(webhook, { url: 'ftp://x/y' }, makeBench()), /expected an http or https address/);
  const unsendable = { url: receiver.url, headers: { 'two words': 'x' } };
  await assert.rejects(makeHandler(webhook, unsendable, makeBench()), /headers: expected names and values that HTTP/);
});

handler('a configured header replaces the event’s own, in any case', async () => {
  const receiver = await receive();
  const headers = { 'Content-Type': 'application/vnd.mine+json', 'CE-Source': '/mine' };
  await send(await makeHandler(webhook, { url: receiver.url, headers }, makeBench()));
  assert.is(receiver.seen[0]?.headers['content-type'], 'application/vnd.mine+json');
  assert.is(receiver.seen[0]?.headers['ce-source'], '/mine');
  assert.is(receiver.seen[0]?.body, '{"a":1}');
  receiver.close();
});

handler('waits as long as retry-after says, in seconds or until a date', async () => {
  const receiver = await receive();
  const bench = makeBench();
  const hook = await makeHandler(webhook, { url: receiver.url, breakerFailures: 0 }, bench);
  const waitAfter = async (code: number, retryAfter: string): Promise<unknown> => {
    receiver.answers = [(response) => response.writeHead(code, { 'retry-after': retryAfter }).end()];
    return failureOf(await assert.rejects(send(hook), new RegExp(`answered ${code}`))).retryAfterMs;
  };
  assert.is(await waitAfter(429, '120'), 120_000);
  const inTwoMinutes = new Date(Math.ceil(bench.clock.now() / 1000) * 1000 + 120_000).toUTCString();
  assert.is(await waitAfter(503, inTwoMinutes), Date.parse(inTwoMinutes) - bench.clock.now());
  assert.is(await waitAfter(503, 'Thu, 01 Jan 1970 00:00:00 GMT'), 0);
  assert.is(await waitAfter(429, 'soon'), undefined);
  assert.is(await waitAfter(503, '999999999'), 999_999_999_000, 'the retry rules limit it');
  receiver.close();
});

handler('503, a failed connection and an open breaker mean unavailable; 500 and a slow receiver do not', async () => {
  const receiver = await receive();
  const isUnavailable = async (hook: Handler): Promise<boolean> =>
    (await assert.rejects(send(hook), /127\.0\.0\.1/)) instanceof UnavailableError;
  const hook = await makeHandler(webhook, { url: receiver.url, breakerFailures: 3, breakerMs: 600_000 }, makeBench());
  receiver.answers = [status(503), status(500), (response) => response.destroy()];
  assert.equal([await isUnavailable(hook), await isUnavailable(hook), await isUnavailable(hook)], [true, false, true]);
  const sent = receiver.seen.length;
  const open = await assert.rejects(send(hook), UnavailableError);
  assert.ok((failureOf(open).retryAfterMs ?? 0) > 300_000, 'it waits for the breaker');
  assert.is(receiver.seen.length, sent);
  const impatient = await makeHandler(webhook, { url: receiver.url, timeoutMs: 300, breakerFailures: 0 }, makeBench());
  receiver.answers = [() => {}];
  // On a busy machine the time may be over before there is a connection.
  await eventually(async () => !(await isUnavailable(impatient)));
  receiver.close();
  assert.ok(await isUnavailable(await makeHandler(webhook, { url: receiver.url }, makeBench())));
});

handler("a proxy's 502 and 504 are outages too", async () => {
  const receiver = await receive();
  const hook = await makeHandler(webhook, { url: receiver.url }, makeBench());
  for (const code of [502, 504]) {
    receiver.answers = [status(code)];
    await assert.rejects(send(hook), UnavailableError);
  }
  receiver.close();
});

handler('a redrive keeps the id that the receiver knows, and each edit has a new one', async () => {
  const receiver = await receive();
  const hook = await makeHandler(webhook, { url: receiver.url }, makeBench());
  const cause = { plugin: 'webhook', hook: 'handle', message: 'answered 400' };
  const letter = { pipeline: 'p', topic: 't', partition: 0, offset: 0, attempts: 1, time: '', cause };
  let event = EVENT;
  for (const edit of [null, null, 'first', null, 'second']) {
    const failed = { ...letter, event };
    event = (edit === null ? redrivenEvent(failed) : editedEvent(failed, { ...EVENT, data: edit })) ?? EVENT;
    await send(hook, event);
  }
  await send(hook, { ...event, id: 'a copy' });
  assert.equal(
    receiver.seen.map(({ headers }) => headers['ce-id']),
    ['7', '7', '7~r3', '7~r3', '7~r5', 'a%20copy'],
  );
  receiver.close();
});

handler("the delivery's signal ends the request", async () => {
  const receiver = await receive();
  let isClosed = false;
  const delivery = new AbortController();
  receiver.answers = [
    (response) => {
      response.on('close', () => {
        isClosed = true;
      });
      delivery.abort(new Error('the partition was lost'));
    },
  ];
  const hook = await makeHandler(webhook, { url: receiver.url, timeoutMs: 600_000 }, makeBench());
  await assert.rejects(send(hook, EVENT, delivery), /the partition was lost/);
  await eventually(() => isClosed);
  receiver.close();
});

handler("sends the event's trace in the W3C headers, in both modes", async () => {
  const receiver = await receive();
  const trace = { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, tracestate: 'shop=1,bank=2' };
  for (const mode of ['binary', 'structured']) {
    const hook = await makeHandler(webhook, { url: receiver.url, mode }, makeBench());
    await send(hook, { ...EVENT, ...trace });
    const { traceparent, tracestate } = receiver.seen.at(-1)?.headers ?? {};
    assert.equal({ traceparent, tracestate }, trace);
    await send(hook, { ...EVENT, ...trace, tracestate: 'two\nlines' });
    assert.is(receiver.seen.at(-1)?.headers.tracestate, undefined);
  }
  receiver.close();
});

handler('sends nothing more after 410', async () => {
  const receiver = await receive();
  receiver.answers = [status(410), status(204)];
  const hook = await makeHandler(webhook, { url: receiver.url }, makeBench());
  await assert.rejects(send(hook), (error: unknown) => isFinal(error) && /answered 410/.test(String(error)));
  await assert.rejects(send(hook), (error: unknown) => isFinal(error) && /nothing more is sent/.test(String(error)));
  assert.is(receiver.seen.length, 1);
  receiver.close();
});

handler('an answer may take longer than five minutes if timeoutMs allows it', async () => {
  const receiver = await receive();
  const { setTimeout: realTimeout } = globalThis;
  receiver.answers = [(response) => void realTimeout(() => response.writeHead(204).end(), 3000)];
  // Timers of half a second and more run 500 times faster, and with them the deadlines of an HTTP client.
  const fast = (run: () => void, ms = 0) => realTimeout(run, ms < 400 ? ms : ms / 500);
  globalThis.setTimeout = Object.assign(fast, realTimeout) as typeof realTimeout;
  try {
    await send(await makeHandler(webhook, { url: receiver.url, timeoutMs: 400_000 }, makeBench()));
  } finally {
    globalThis.setTimeout = realTimeout;
    receiver.close();
  }
});

handler.run();
