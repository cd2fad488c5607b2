/** An ensemble that restarts keeps old sessions for a while, so a process that has joined again has two znodes. */

import { ownFacts, PROCESSES_PATH } from '../../runtime/app/services/health/process-facts.ts';
import { Membership } from '../../runtime/app/services/processes/membership.ts';
import { CALLS_PATH } from '../../runtime/app/services/processes/process-calls.ts';
import { Sealer } from '../../runtime/app/services/processes/sealing.ts';
import { seedZnodes } from '../../runtime/events/shared/client-znodes.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/a process joins again');

t('it has ended only once its last znode is gone', async () => {
  const server = await start({ config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1 } }, log: () => {} });
  const client = server.client();
  const closing = new AbortController();
  await seedZnodes(() => client, { [PROCESSES_PATH]: '', [CALLS_PATH]: '' }, closing.signal);
  for (const [name, id] of Object.entries({ a: 'own', 'a-2': 'own', b: 'other', 'b-2': 'other' }))
    await client.create(`${PROCESSES_PATH}/${name}`, JSON.stringify({ ...ownFacts(id, 'key'), generators: [] }));
  const gone: string[] = [];
  const membership = new Membership({
    client,
    name: 'a-2',
    id: 'own',
    sealer: new Sealer(),
    respond: unchecked(null),
    closing: closing.signal,
    warn: () => {},
    onGone: ({ name }) => void gone.push(name),
  });
  try {
    membership.share(unchecked({ followed: {} }));
    for (const [deleted, name] of ['a', 'b', 'b-2'].entries()) {
      await eventually(() => membership.processes.length === 4 - deleted);
      await client.delete(`${PROCESSES_PATH}/${name}`);
    }
    await eventually(() => gone.includes('b-2'));
    assert.equal(gone, ['b-2']);
  } finally {
    closing.abort();
    await membership.end();
    await server.close();
  }
});

t.run();
