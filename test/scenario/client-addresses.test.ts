/** Where clients that follow the ensemble's configuration go: to addresses that it names, and else nowhere. */

import type { Runtime } from '../../runtime/app/index.ts';
import { connect, type ObservableClient } from '../../runtime/client/index.ts';
import { SYSTEM_CLOCK } from '../../runtime/client/session/clock.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { startTcpProxy } from '../support/tcp-proxy.ts';

const t = suite('scenario/client addresses');
const MEMORY = { clientPort: 0, inMemory: true, heartbeatTimeoutMs: 20_000 } as const;

let runtime: Runtime | null = null;
let client: ObservableClient | null = null;

t.after.each(async () => {
  await client?.close();
  await runtime?.close();
  client = runtime = null;
});

/** Chance moves it wherever it may. */
function follow(server: string): ObservableClient {
  client = connect(server, { followsConfig: true, clock: { ...SYSTEM_CLOCK, random: () => 0 } });
  return client;
}

async function configThrough(follower: ObservableClient): Promise<string> {
  const { text } = await follower.getConfig();
  // Its own reading came before, and whatever that set in motion too.
  await follower.exists('/');
  return text;
}

t('a client that was sent to a relay stays there: nobody has named another address', async () => {
  runtime = await start({ config: { ensemble: MEMORY } });
  const [port = 0] = runtime.clientPorts;
  const relay = await startTcpProxy(port);
  try {
    const follower = follow(`127.0.0.1:${relay.port}`);
    const text = await configThrough(follower);
    assert.match(text, /^server\.1=127\.0\.0\.1:2888:3888:participant\n/);
    assert.not.match(text, ';');
    assert.is(follower.server, `127.0.0.1:${relay.port}`);
    relay.cut();
    await eventually(() => follower.state === 'reconnected');
    assert.is(follower.server, `127.0.0.1:${relay.port}`);
  } finally {
    await client?.close();
    await relay.stop();
  }
});

t('the address of a host that is named is told, as it always was, and is no reason to leave a relay', async () => {
  runtime = await start({ config: { ensemble: { ...MEMORY, host: '127.0.0.1' } } });
  const { clientPorts } = runtime;
  const relay = await startTcpProxy(clientPorts[0] ?? 0);
  try {
    const follower = follow(`127.0.0.1:${relay.port}`);
    const text = await configThrough(follower);
    const told = [...text.matchAll(/participant;127\.0\.0\.1:(\d+)/g)].map((match) => Number(match[1]));
    assert.equal(told, [...clientPorts]);
    assert.is(follower.server, `127.0.0.1:${relay.port}`);
    relay.refuse();
    await eventually(() => follower.state === 'reconnected');
    assert.ok(clientPorts.some((port) => follower.server === `127.0.0.1:${port}`));
  } finally {
    await client?.close();
    await relay.stop();
  }
});

t.run();
