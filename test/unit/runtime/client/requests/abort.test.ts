import { Client } from '../../../../../runtime/client/client.ts';
import type { CallOptions } from '../../../../../runtime/client/requests/call-options.ts';
import { SessionHandle } from '../../../../../runtime/client/session/session-handle.ts';
import { ScriptedClock, ScriptedServers, settle } from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/abort');

const none = (): void => undefined;

/** Every call that waits for a server, by the method's name. */
const CALLS: Readonly<Record<string, (client: Client, options: CallOptions) => Promise<unknown>>> = {
  connected: (client, options) => client.connected(options),
  addAuth: (client, options) => client.addAuth('digest', 'u:p', options),
  create: (client, options) => client.create('/a', null, options),
  create2: (client, options) => client.create2('/a', null, options),
  delete: (client, options) => client.delete('/a', options),
  exists: (client, options) => client.exists('/a', options),
  getData: (client, options) => client.getData('/a', options),
  setData: (client, options) => client.setData('/a', null, options),
  getChildren: (client, options) => client.getChildren('/a', options),
  sync: (client, options) => client.sync('/a', options),
  multi: (client, options) => client.multi([{ type: 'delete', path: '/a' }], options),
  multiRead: (client, options) => client.multiRead([{ type: 'getData', path: '/a' }], options),
  getAcl: (client, options) => client.getAcl('/a', options),
  setAcl: (client, options) => client.setAcl('/a', [], options),
  whoAmI: (client, options) => client.whoAmI(options),
  getEphemerals: (client, options) => client.getEphemerals('/', options),
  getAllChildrenNumber: (client, options) => client.getAllChildrenNumber('/', options),
  getConfig: (client, options) => client.getConfig(options),
  reconfig: (client, options) => client.reconfig({ leaving: [1] }, options),
  addWatch: (client, options) => client.addWatch('/a', none, options),
  checkWatches: (client, options) => client.checkWatches('/a', 'any', options),
  removeWatches: (client, options) => client.removeWatches('/a', options),
};

/** What waits for nobody, or for the end alone. */
const WITHOUT_SIGNAL = [
  'constructor',
  'supports',
  'followCommits',
  'onState',
  'onRetry',
  'updateServers',
  'removeWatch',
  'close',
  'detach',
  'run',
];

function start() {
  const servers = new ScriptedServers();
  const clock = new ScriptedClock();
  const client = new Client('a', { clock, openTransport: servers.openTransport });
  return { servers, client };
}

function methodsOf(prototype: object): readonly string[] {
  return Object.entries(Object.getOwnPropertyDescriptors(prototype))
    .filter(([, { value }]) => typeof value === 'function')
    .map(([name]) => name);
}

t('every call of the client that waits for a server takes a signal', () => {
  const methods = new Set([...methodsOf(Client.prototype), ...methodsOf(SessionHandle.prototype)]);
  const known = [...Object.keys(CALLS), ...WITHOUT_SIGNAL];
  assert.equal([...methods].toSorted(), [...new Set(known)].toSorted());
});

t('aborted before it is sent, a call rejects with the reason and is never sent', async () => {
  for (const [name, call] of Object.entries(CALLS)) {
    const { servers, client } = start();
    const controller = new AbortController();
    const reason = new Error(name);
    const failure = assert.rejects(call(client, { signal: controller.signal }));
    controller.abort(reason);
    assert.is(await failure, reason, name);
    assert.is(await assert.rejects(call(client, { signal: controller.signal })), reason, name);
    servers.last.accept();
    await settle();
    assert.equal(servers.last.ops, [], name);
  }
});

t('aborted after it was sent, a call rejects with the reason, and the late answer is ignored', async () => {
  for (const [name, call] of Object.entries(CALLS)) {
    if (name === 'connected') continue;
    const { servers, client } = start();
    servers.last.accept();
    const controller = new AbortController();
    const reason = new Error(name);
    const failure = assert.rejects(call(client, { signal: controller.signal }));
    await settle();
    controller.abort(reason);
    assert.is(await failure, reason, name);
    const later = client.exists('/later');
    await settle();
    assert.is(servers.last.received.length, 2, name);
    const [given, asked] = servers.last.received;
    servers.last.reply(given?.xid ?? 0, { error: 0 });
    servers.last.reply(asked?.xid ?? 0, { error: -101 });
    assert.is(await later, null, name);
    assert.is(client.state, 'connected', name);
  }
});

t('a call removes its listener from a signal that outlives it', async () => {
  for (const [name, call] of Object.entries(CALLS)) {
    const { servers, client } = start();
    const controller = new AbortController();
    let listeners = 0;
    const { signal } = controller;
    const add = signal.addEventListener.bind(signal);
    const remove = signal.removeEventListener.bind(signal);
    signal.addEventListener = (...parameters: Parameters<typeof add>) => {
      listeners += 1;
      add(...parameters);
    };
    signal.removeEventListener = (...parameters: Parameters<typeof remove>) => {
      listeners -= 1;
      remove(...parameters);
    };
    servers.last.accept();
    const ended = call(client, { signal }).catch(none);
    await settle();
    const xid = servers.last.received[0]?.xid;
    if (xid !== undefined) servers.last.reply(xid, { error: -101 });
    await ended;
    assert.is(listeners, 0, name);
  }
});

t.run();
