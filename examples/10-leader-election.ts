/**
 * Three workers elect a leader. When the leader's session ends without warning, the next one takes over.
 *
 * Run it: node dist/examples/10-leader-election.js [host:port]
 * Without an address it starts an ensemble in memory.
 */

import { start } from 'threadkeeper';
import { connect, LeaderLatch } from 'threadkeeper/client';

const address = process.argv[2];
const runtime = address === undefined ? await start({ config: { ensemble: { clientPort: 0, inMemory: true } } }) : null;

const workers = ['ada', 'grace', 'edsger'].map((id) => {
  const client = runtime?.client() ?? connect(String(address));
  const latch = new LeaderLatch(client, '/examples/election', { id });
  latch.leadership$.subscribe({
    next: (leadership) => {
      if (leadership !== null) console.log(`${id} leads, with token ${leadership.token.zxid}`);
    },
    complete: () => console.log(`${id} is out`),
  });
  return { client, latch };
});

/** The first of these to become leader. */
const leaderOf = (candidates: typeof workers) =>
  Promise.any(candidates.map((worker) => worker.latch.untilLeader().then(() => worker)));

for (const { latch } of workers) latch.start();
const leader = await leaderOf(workers);

// As if the leader's process ended: its session is gone, and its place in the queue too.
await leader.client.close();
const next = await leaderOf(workers.filter((worker) => worker !== leader));
console.log(`everybody agrees: ${(await next.latch.leader())?.id} leads`);

for (const { client, latch } of workers) {
  await latch.close();
  await client.close();
}
await runtime?.close();
