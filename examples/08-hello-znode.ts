/**
 * First steps with a client: create, read, watch and change a znode. It is ephemeral, so it disappears with its session.
 *
 * Run it: node dist/examples/08-hello-znode.js [host:port]
 * Without an address it starts an ensemble in memory; with one, it uses that server of Threadkeeper or Apache ZooKeeper.
 */

import { start } from 'threadkeeper';
import { connect } from 'threadkeeper/client';

const address = process.argv[2];
const runtime = address === undefined ? await start({ config: { ensemble: { clientPort: 0, inMemory: true } } }) : null;
const client = runtime?.client() ?? connect(String(address));

const path = await client.create('/hello-', 'world', { mode: 'ephemeralSequential' });
console.log(`created ${path}`);

const { data, stat } = await client.getData(path, {
  watch: (event) => console.log(`watch: ${event.type} of ${event.path}`),
});
console.log(`it holds "${data}", version ${stat.version}`);

// The watch fires before the write resolves.
await client.setData(path, 'everybody', { version: stat.version });
console.log(`now it holds "${(await client.getData(path)).data}"`);

// The version has changed since the first read, so a second write that is based on it is refused.
await client.setData(path, 'nobody', { version: stat.version }).catch((error) => console.log(`refused: ${error.code}`));

await client.close();
console.log(`closed: ${path} is gone with its session`);
await runtime?.close();
