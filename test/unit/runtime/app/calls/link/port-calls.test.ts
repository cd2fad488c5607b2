/** A link whose owner is on another thread keeps the rules that it has over HTTP. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type PortRoutes, PortServer } from '../../../../../../runtime/app/api/sockets/port-server.ts';
import { HttpLink } from '../../../../../../runtime/app/calls/link/http-link.ts';
import { PortClient } from '../../../../../../runtime/app/calls/link/port-client.ts';
import { makeSlots } from '../../../../../../runtime/app/calls/link/port-frames.ts';
import { makeLinkPorts } from '../../../../../../runtime/kit/bus/link-ports.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('app/port-calls');
const cleanUps: (() => void)[] = [];

function makeLink(connectTimeoutMs = 300_000): HttpLink {
  const link = new HttpLink({
    url: new URL('http://localhost:0/'),
    password: undefined,
    ca: undefined,
    connectTimeoutMs,
    warn() {},
  });
  cleanUps.push(() => link.close());
  return link;
}

/** Until `serve`, the owner reads nothing, as if its thread were blocked. */
function addOwner(link: HttpLink) {
  const { port1, port2 } = makeLinkPorts();
  const unclaimed = makeSlots();
  const client = new PortClient({ port: port1, unclaimed });
  const die = (): void => port2.close();
  link.ownersPort = () => client;
  cleanUps.push(die);
  return { die, serve: (routes: PortRoutes) => new PortServer({ port: port2, unclaimed }, routes) };
}

function responding(respond: (...call: Parameters<PortRoutes>) => unknown): PortRoutes {
  return (...call) => ({ type: 'value', value: Promise.resolve(respond(...call)) });
}

t.after.each(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});

t(
  'after a death, a change that the owner has not read goes to the next one, and one that it has read is lost',
  async () => {
    const link = makeLink();
    const first = addOwner(link);
    const unread = link.call('change', '{}');
    first.die();
    const second = addOwner(link);
    second.serve(responding((name) => (name === 'fatal' ? second.die() : 'done')));
    assert.is(await unread, 'done');
    assert.is(await link.call('fatal', '{}').catch(({ code }) => code), 'CONNECTION_LOST');
  },
);

t('a change that has given up on a blocked owner says that it was not applied, and never runs', async () => {
  const link = makeLink(1);
  const owner = addOwner(link);
  assert.equal(await link.call('early', '{}').catch(({ code, applied }) => [code, applied]), ['UNREACHABLE', 'no']);
  const names: string[] = [];
  owner.serve(responding((name) => names.push(name)));
  assert.is(await link.ownersPort()?.responds(300_000), true);
  assert.equal(names, []);
});

t('a burst beyond what the link holds arrives whole and in order', async () => {
  const link = makeLink();
  let count = 0;
  addOwner(link).serve(responding(() => count++));
  const body = JSON.stringify({ text: 'x'.repeat(50_000) });
  const numbers = [...Array(100).keys()];
  assert.equal(await Promise.all(numbers.map(() => link.call('change', body))), numbers);
});

t('a refusal has the class and the code that it has over HTTP', async () => {
  const link = makeLink();
  addOwner(link).serve(responding((code) => Promise.reject(Object.assign(new RangeError('no'), { code }))));
  const refusalOf = (route: string) => link.call(route, '{}').catch(({ name, code }) => [name, code]);
  assert.equal(await refusalOf('ODD'), ['TypeError', 'ODD']);
  assert.equal(await refusalOf('UNKNOWN_REQUEST'), ['RuntimeConnectionError', 'REFUSED']);
  await assert.rejects(link.call('change', ' '.repeat(41 << 20)), /more than 41943040 bytes/);
});

t(
  'a closing owner sends all responses to the calls that it has begun, and leaves later calls to the next one',
  async () => {
    const link = makeLink();
    const finishers: (() => void)[] = [];
    const server = addOwner(link).serve(
      responding((_name, _params, { onStored }) => {
        onStored();
        return new Promise((resolve) => finishers.push(() => resolve('x'.repeat(300_000))));
      }),
    );
    let stored = 0;
    const begun = Array.from({ length: 5 }, () => link.call<string>('change', '{}', { onStored: () => stored++ }));
    await eventually(() => stored === 5);
    const [closing, late] = [server.close(), link.call('change', '{}')];
    addOwner(link).serve(responding(() => 'next'));
    await nextTurn();
    for (const finish of finishers) finish();
    assert.is((await Promise.all(begun)).join('').length, 1_500_000);
    assert.is(await late, 'next');
    await closing;
  },
);

t('an endless stream waits for its reader, and ends when that leaves', async () => {
  const link = makeLink();
  let [made, read, hasEnded] = [0, 0, false];
  async function* pieces() {
    try {
      for (; made < 1000; made += 1) yield { piece: 'x'.repeat(100_000) };
    } finally {
      hasEnded = true;
    }
  }
  addOwner(link).serve(() => ({ type: 'stream', pieces: pieces() }));
  const leaving = new AbortController();
  await assert.rejects(
    link.readOnce('feed', { onPiece: () => ++read === 30 && leaving.abort(), signal: leaving.signal }),
  );
  await eventually(() => hasEnded);
  assert.ok(read === 30 && made < 60, `${made} were made`);
});

t.run();
