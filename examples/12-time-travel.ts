/**
 * Who changed this, when, and what was it before? The ensemble's own log answers.
 *
 * Run it: node dist/examples/12-time-travel.js
 */

import { startTestEnsemble } from 'threadkeeper/testing';

// Three replicas on disk, in a temporary directory. In your own program, `connect` creates the client.
const ensemble = await startTestEnsemble({ inMemory: false });
const client = ensemble.client();
const colleague = ensemble.client();

const { stat } = await client.create2('/config', 'pool = 10');
await client.create('/config/limits', 'none');
await colleague.setData('/config', 'pool = 1000');
await colleague.delete('/config/limits');

const past = client.at(stat.czxid);
console.log(`it was:  ${(await past.getData('/config')).data}`);
console.log(`it is:   ${(await client.getData('/config')).data}`);

for (const { path, type, by } of await client.diff(stat.czxid, undefined, { path: '/config' })) {
  console.log(`since:   ${path} ${type} by ${by.op} at ${new Date(by.time).toISOString()}`);
}

const { changed, children } = await client.blame('/config');
const byColleague = changed?.session?.lo === colleague.sessionId?.lo;
console.log(`blame:   the last write was ${byColleague ? "the colleague's" : 'mine'}`);
console.log(`blame:   the last child that came or went: ${children?.name}, ${children?.change}`);

await ensemble.close();
