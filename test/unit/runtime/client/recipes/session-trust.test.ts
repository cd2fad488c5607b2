import { SpecialXid } from '../../../../../core/ensemble/jute/op-code.ts';
import { Client } from '../../../../../runtime/client/client.ts';
import { trustOf } from '../../../../../runtime/client/recipes/session-trust.ts';
import { ScriptedClock, ScriptedServers } from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const TIMEOUT_MS = 30_000;
const TRUSTED_MS = 20_000;

const t = suite('recipes/session trust');

function start() {
  const servers = new ScriptedServers();
  const clock = new ScriptedClock();
  const client = new Client('a', { clock, openTransport: servers.openTransport, sessionTimeoutMs: TIMEOUT_MS });
  const told: string[] = [];
  return { servers, clock, client, told, trust: trustOf(client) };
}

t('a session is trusted for two thirds of its timeout from the last request that was answered', async () => {
  const { servers, clock, trust, told } = start();
  assert.not(trust.isTrusted, 'before there is a session');
  servers.last.accept({ timeoutMs: TIMEOUT_MS });
  trust.onDoubt((code) => told.push(code));
  await clock.advance(TRUSTED_MS - 1);
  assert.ok(trust.isTrusted);
  await clock.advance(1);
  assert.not(trust.isTrusted);
  assert.equal(told, ['SESSION_IN_DOUBT']);
});

t('a ping that is answered renews the trust, from the moment at which it was sent', async () => {
  const { servers, clock, client, trust, told } = start();
  servers.last.accept({ timeoutMs: TIMEOUT_MS });
  trust.onDoubt((code) => told.push(code));
  // The ping leaves after a third of the timeout.
  await clock.advance(10_000);
  assert.equal(servers.last.ops, [11]);
  await clock.advance(5000);
  servers.last.reply(SpecialXid.ping);
  assert.is(client.confirmedMs, 10_000);
  await clock.advance(TRUSTED_MS - 5000 - 1);
  assert.ok(trust.isTrusted);
  assert.equal(told, []);
  await clock.advance(1);
  assert.equal(told, ['SESSION_IN_DOUBT']);
});

t('an answer that lay about while the process stood still renews nothing', async () => {
  const { servers, clock, trust } = start();
  servers.last.accept({ timeoutMs: TIMEOUT_MS });
  await clock.advance(10_000);
  await clock.jump(60_000);
  servers.last.reply(SpecialXid.ping);
  assert.not(trust.isTrusted);
});

t('a doubt that a holder has seen is reported, although a reply arrives before the late timer', async () => {
  const { servers, clock, trust, told } = start();
  servers.last.accept({ timeoutMs: TIMEOUT_MS });
  trust.onDoubt((code) => told.push(code));
  await clock.advance(10_000);
  const seen: boolean[] = [];
  clock.startTimer(1, () => {
    seen.push(trust.isTrusted);
    servers.last.reply(SpecialXid.ping);
    seen.push(trust.isTrusted);
  });
  await clock.jump(TRUSTED_MS - 9000);
  assert.equal({ seen, told }, { seen: [false, false], told: ['SESSION_IN_DOUBT'] });
  assert.ok(trust.isTrusted, 'for the next hold');
});

t('a connection that is replaced in time leaves the trust whole', async () => {
  const { servers, clock, client, trust, told } = start();
  servers.last.accept({ timeoutMs: TIMEOUT_MS });
  trust.onDoubt((code) => told.push(code));
  await clock.advance(5000);
  servers.last.close();
  await clock.advance(100);
  assert.ok(trust.isTrusted);
  servers.last.accept({ timeoutMs: TIMEOUT_MS });
  assert.is(client.state, 'reconnected');
  await clock.advance(TRUSTED_MS - 1000);
  assert.equal(told, []);
});

t('the end of the session is reported once, and at once to later callers', async () => {
  const { servers, client, trust, told } = start();
  servers.last.accept({ timeoutMs: TIMEOUT_MS });
  trust.onDoubt((code) => told.push(code));
  client.detach();
  assert.equal(told, ['SESSION_ENDED']);
  trust.onDoubt((code) => told.push(code));
  assert.equal(told, ['SESSION_ENDED', 'SESSION_ENDED']);
  assert.not(trust.isTrusted);
});

t('there is a timer only while there are listeners', () => {
  const { servers, clock, trust } = start();
  servers.last.accept({ timeoutMs: TIMEOUT_MS });
  const before = clock.timerCount;
  const stops = [trust.onDoubt(() => undefined), trust.onDoubt(() => undefined)];
  assert.is(clock.timerCount, before + 1);
  for (const stop of stops) stop();
  assert.is(clock.timerCount, before);
});

t.run();
