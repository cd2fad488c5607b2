import { once } from 'node:events';
import { type AddressInfo, connect as connectTo, createServer, type Server, type Socket } from 'node:net';
import { HostAddresses } from '../../../../../runtime/client/connection/host-addresses.ts';
import { SocketTransport, socketTransport } from '../../../../../runtime/client/connection/socket-transport.ts';
import { connect, type ObservableClient } from '../../../../../runtime/client/index.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/socket-transport');

const opened: { readonly server: Server; readonly sockets: readonly Socket[] }[] = [];
let client: ObservableClient | null = null;

/** Listens at one of this machine's own addresses, on a port that is free at it. */
async function listenAt(address: string, port = 0): Promise<{ port: number; sockets: Socket[] }> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    socket.on('error', () => undefined);
  });
  server.listen(port, address);
  await once(server, 'listening');
  opened.push({ server, sockets });
  const { port: taken } = server.address() as AddressInfo;
  return { port: taken, sockets };
}

/** Opens a transport and tells what becomes of it, in order. */
function open(port: number, addresses: HostAddresses) {
  const told: string[] = [];
  const transport = socketTransport(addresses)(
    { host: 'zk.test', port },
    {
      onOpen: () => told.push('open'),
      onChunk: (chunk) => told.push(Buffer.from(chunk).toString()),
      onClose: ({ message }) => told.push(message),
    },
  );
  return { told, transport };
}

function named(...addresses: string[]): HostAddresses {
  return new HostAddresses(
    async () => addresses,
    () => 0,
  );
}

t.after.each(async () => {
  await client?.close();
  client = null;
  for (const { server, sockets } of opened.splice(0)) {
    for (const socket of sockets) socket.destroy();
    await once(server.close(), 'close');
  }
});

t('an address that refuses is passed over for the next one of the same name', async () => {
  const { port, sockets } = await listenAt('127.0.0.3');
  const { told, transport } = open(port, named('127.0.0.1', '127.0.0.2', '127.0.0.3'));
  await eventually(() => told.length > 0 && sockets.length > 0);
  sockets[0]?.write('hello');
  await eventually(() => told.length > 1);
  assert.equal(told, ['open', 'hello']);
  transport.close();
});

t('if no address answers, each is named with its failure', async () => {
  const { port } = await listenAt('127.0.0.3');
  const { told } = open(port, named('127.0.0.1', '127.0.0.2'));
  await eventually(() => told.length > 0);
  assert.match(told[0] ?? '', new RegExp(`ECONNREFUSED 127.0.0.1:${port}; .*ECONNREFUSED 127.0.0.2:${port}`));
});

t('a name without an address is a failed attempt, with its reason', async () => {
  const { told } = open(1, new HostAddresses(() => Promise.reject(new Error('no such name'))));
  await eventually(() => told.length > 0);
  assert.equal(told, ['no such name']);
});

t('a transport that is closed while it resolves or connects opens nothing and reports nothing', async () => {
  const { port, sockets } = await listenAt('127.0.0.1');
  const early = open(port, named('127.0.0.1'));
  early.transport.close();
  const control = open(port, named('127.0.0.1'));
  await eventually(() => control.told.length > 0 && sockets.length > 0);
  control.transport.close();
  assert.equal(early.told, []);
  assert.is(sockets.length, 1);
});

t('a socket that is made after its transport was given up is ended at once', async () => {
  const { port } = await listenAt('127.0.0.1');
  const transport = new SocketTransport(
    { host: 'zk.test', port },
    { onOpen: () => assert.unreachable(), onChunk: () => assert.unreachable(), onClose: () => assert.unreachable() },
  );
  let made: Socket | null = null;
  const opening = transport.open(named('127.0.0.1'), {
    connect: async () => {
      transport.close();
      made = connectTo(port, '127.0.0.1');
      return made;
    },
    openEvent: 'connect',
  });
  await opening;
  await eventually(() => made?.destroyed === true);
});

t('the end of the other side is reported once, by name', async () => {
  const { port, sockets } = await listenAt('127.0.0.1');
  const { told, transport } = open(port, named('127.0.0.1'));
  await eventually(() => sockets.length > 0 && told.length > 0);
  sockets[0]?.end();
  await eventually(() => told.length > 1);
  transport.close();
  assert.equal(told, ['open', `zk.test:${port} closed the connection`]);
});

t('a client asks for the addresses at each attempt, and follows its server behind the same name', async () => {
  const old = await listenAt('127.0.0.1');
  const present = await listenAt('127.0.0.2', old.port);
  const answers = [['127.0.0.1'], ['127.0.0.2']];
  client = connect(`zk.test:${old.port}`, { lookUp: async () => answers.shift() ?? [] });
  await eventually(() => old.sockets.length === 1);
  old.sockets[0]?.destroy();
  await eventually(() => present.sockets.length === 1);
});

t.run();
