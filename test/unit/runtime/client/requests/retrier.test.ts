import { OpCode } from '../../../../../core/ensemble/jute/op-code.ts';
import { EnsembleError } from '../../../../../core/kit/errors.ts';
import { Client } from '../../../../../runtime/client/client.ts';
import type { ClientOptions } from '../../../../../runtime/client/options.ts';
import type { RetryEvent } from '../../../../../runtime/client/requests/retrier.ts';
import type { RetryPolicy } from '../../../../../runtime/client/requests/retry-policy.ts';
import { eventually } from '../../../../support/eventually.ts';
import { ScriptedClock, ScriptedServers, settle } from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/retrier');

/** Pauses of the shortest kind: what is tested is how often and what, not how long. */
const SHORT = { firstDelayMs: 1, delayMsMax: 1 } as const;

function start(retry: RetryPolicy | undefined, options: ClientOptions = {}) {
  const servers = new ScriptedServers();
  const clock = new ScriptedClock();
  const client = new Client('a,b', { clock, openTransport: servers.openTransport, retry, ...options });
  const events: RetryEvent[] = [];
  client.onRetry((event) => events.push(event));
  servers.last.accept();
  /** The connection is lost under what was asked, and there is another one. */
  const lose = async (): Promise<void> => {
    await settle();
    servers.last.close();
    await clock.advance(0);
    servers.last.accept();
  };
  const answer = (error: number): void => {
    servers.last.reply(servers.last.received.at(-1)?.xid ?? 0, { error });
  };
  /** Pauses pass meanwhile. */
  const untilAsked = async (op: number): Promise<void> => {
    for (let ms = 0; servers.last.ops.at(-1) !== op; ms += 1) {
      assert.ok(ms < 100, `asked for ${servers.last.ops.at(-1)}, not ${op}`);
      await clock.advance(1);
    }
  };
  return { servers, clock, client, events, lose, answer, untilAsked };
}

t('a read is asked again after a lost connection, and each retry is shown with its reason', async () => {
  const { client, events, lose, answer, untilAsked } = start({ type: 'forever', ...SHORT });
  const read = client.exists('/a');
  for (let round = 0; round < 3; round++) {
    await lose();
    await untilAsked(OpCode.exists);
  }
  answer(-101);
  assert.is(await read, null);
  assert.equal(
    events.map(({ operation, path, attempt, delayMs, error }) => [operation, path, attempt, delayMs, error.code]),
    [1, 2, 3].map((attempt) => ['exists', '/a', attempt, 1, 'CONNECTION_LOSS']),
  );
});

t('without a policy nothing is asked again', async () => {
  const { client, events, lose, servers } = start(undefined);
  const read = assert.rejects(client.exists('/a'), EnsembleError);
  await lose();
  assert.is((await read).code, 'CONNECTION_LOSS');
  assert.equal(servers.last.ops, []);
  assert.equal(events, []);
});

t('a write in doubt is not repeated, unless it cannot be applied twice or its caller allows it', async () => {
  const { client, lose, answer, untilAsked } = start({ type: 'forever', ...SHORT });
  const refused = [
    () => client.create('/a'),
    () => client.setData('/a', 'x'),
    () => client.delete('/a', { version: 0 }),
    () => client.multi([{ type: 'check', path: '/a', version: 0 }]),
  ];
  for (const write of refused) {
    const failure = assert.rejects(write(), EnsembleError);
    await lose();
    const { code, applied } = await failure;
    assert.equal([code, applied], ['CONNECTION_LOSS', 'unknown'], String(write));
  }
  const repeated = [
    [OpCode.setData, () => client.setData('/a', 'x', { version: 0 })],
    [OpCode.setACL, () => client.setAcl('/a', [], { version: 0 })],
    [OpCode.create, () => client.create('/a', null, { idempotent: true })],
    [OpCode.delete, () => client.delete('/a', { idempotent: true })],
    [OpCode.reconfig, () => client.reconfig({ leaving: [1], fromVersion: 1 })],
  ] as const;
  for (const [op, write] of repeated) {
    const failure = assert.rejects(write(), EnsembleError);
    await lose();
    await untilAsked(op);
    answer(-103);
    assert.is((await failure).code, 'BAD_VERSION', String(write));
  }
});

t('an answer that may be to an own earlier attempt says so; one without such an attempt does not', async () => {
  const { client, lose, answer, untilAsked } = start({ type: 'forever', ...SHORT });
  const repeated = assert.rejects(client.setData('/a', 'x', { version: 3 }), EnsembleError);
  await lose();
  await untilAsked(OpCode.setData);
  answer(-103);
  const { code, applied, message } = await repeated;
  assert.equal([code, applied], ['BAD_VERSION', 'unknown']);
  assert.match(message, 'an earlier attempt');
  const direct = assert.rejects(client.setData('/a', 'x', { version: 3 }), EnsembleError);
  await untilAsked(OpCode.setData);
  await settle();
  answer(-103);
  assert.is((await direct).applied, 'no');
});

t('a bounded policy gives up after its attempts, with the last error', async () => {
  const { client, events, lose, untilAsked } = start({ type: 'boundedExponential', attemptsMax: 3, ...SHORT });
  const failure = assert.rejects(client.exists('/a'), EnsembleError);
  for (let round = 0; round < 3; round++) {
    await untilAsked(OpCode.exists);
    await lose();
  }
  assert.is((await failure).code, 'CONNECTION_LOSS');
  assert.equal(
    events.map(({ attempt }) => attempt),
    [1, 2],
  );
});

t('a policy until a time has elapsed begins no attempt after it, and pauses no longer than to it', async () => {
  const { client, clock, events, lose, answer, untilAsked } = start({
    type: 'untilElapsed',
    elapsedMsMax: 1000,
    firstDelayMs: 60_000,
  });
  const late = assert.rejects(client.exists('/late'), EnsembleError);
  await settle();
  await clock.advance(1000);
  await lose();
  await late;
  assert.equal(events, []);
  const early = client.exists('/early');
  await settle();
  await clock.advance(999);
  await lose();
  await untilAsked(OpCode.exists);
  answer(-101);
  assert.is(await early, null);
  assert.equal(
    events.map(({ delayMs }) => delayMs),
    [1],
  );
});

t('an abort ends a pause at once, with its reason', async () => {
  const { client, events, lose } = start({ type: 'forever', firstDelayMs: 60_000, delayMsMax: 60_000 });
  const controller = new AbortController();
  const failure = assert.rejects(client.exists('/a', { signal: controller.signal }));
  await lose();
  await eventually(() => events.length === 1);
  const reason = new Error('enough');
  controller.abort(reason);
  assert.is(await failure, reason);
});

t('a call that was aborted in its pause is over: the end of the session does not start it again', async () => {
  const { client, events, lose } = start({ type: 'forever', firstDelayMs: 60_000, delayMsMax: 60_000 });
  const controller = new AbortController();
  const failure = assert.rejects(client.exists('/a', { signal: controller.signal }), /enough/);
  await lose();
  await eventually(() => events.length === 1);
  controller.abort(new Error('enough'));
  await failure;
  const unhandled: unknown[] = [];
  const onUnhandled = (reason: unknown): void => void unhandled.push(reason);
  process.on('unhandledRejection', onUnhandled);
  client.detach();
  // Rejections that nobody handles are told at the end of the turn.
  await settle();
  process.off('unhandledRejection', onUnhandled);
  assert.equal(unhandled, []);
});

t('the end of the session ends a pause at once', async () => {
  const { client, events, lose } = start({ type: 'forever', firstDelayMs: 60_000, delayMsMax: 60_000 });
  const failure = assert.rejects(client.exists('/a'), EnsembleError);
  await lose();
  await eventually(() => events.length === 1);
  client.detach();
  assert.is((await failure).code, 'SESSION_EXPIRED');
});

t('no more calls are repeated at a time than requests may be unanswered; one more fails at once', async () => {
  const { client, events, lose, answer, untilAsked } = start({ type: 'forever', firstDelayMs: 5 }, { requestsMax: 1 });
  const asked = client.exists('/asked');
  const held = assert.rejects(client.exists('/refused'), EnsembleError);
  const more = assert.rejects(client.exists('/more'), EnsembleError);
  assert.is((await more).code, 'THROTTLED_OP');
  await untilAsked(OpCode.exists);
  answer(-101);
  assert.is(await asked, null);
  await eventually(() => events.length > 0);
  await untilAsked(OpCode.exists);
  await lose();
  client.detach();
  assert.is((await held).code, 'SESSION_EXPIRED');
});

t('a removed listener is not called any more', async () => {
  const { client, lose, events, untilAsked } = start({ type: 'forever', ...SHORT });
  let count = 0;
  const stop = client.onRetry(() => {
    count += 1;
    stop();
  });
  void client.exists('/a').catch(() => undefined);
  await lose();
  await eventually(() => events.length === 1);
  await untilAsked(OpCode.exists);
  await lose();
  await eventually(() => events.length === 2);
  client.detach();
  assert.is(count, 1);
});

t.run();
