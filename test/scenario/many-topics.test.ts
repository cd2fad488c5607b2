/** A configuration of many durable topics: what it asks of its ensemble grows with their number, and not faster. */

import { EVENT_REQUESTS } from '../../runtime/app/api/requests/event-requests.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { AdminRequests } from '../../runtime/kit/admin/admin-requests.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { ask } from '../support/text-port.ts';

const topics = suite('scenario/many topics');

let runtime: Runtime | null = null;
topics.after.each(async () => {
  await runtime?.close();
  runtime = null;
});

async function begin(count: number): Promise<Runtime> {
  const pipelines = Array.from({ length: count }, (_, index) => ({
    name: `p${index}`,
    topic: `t${index}`,
    propagator: { use: 'log', options: { partitions: 2 } },
    handler: { use: 'log', threads: 0 },
  }));
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, fourLetterWords: ['*'] };
  runtime = await start({ config: { ensemble, pipelines }, log: () => undefined });
  return runtime;
}

/** Requests that the ensemble has had. */
async function requests({ clientPorts }: Runtime): Promise<number> {
  return Number(/zk_packets_received\s+(\d+)/.exec(await ask(clientPorts[0] ?? 0, 'mntr'))?.[1]);
}

topics('thirty topics are given to their owners in a few rounds', async () => {
  const { moveRounds, movedPartitions } = (await (await begin(30)).eventLog()).report();
  assert.is(movedPartitions, 60);
  assert.ok(moveRounds < 10, `${moveRounds} rounds`);
});

topics('`events lag` asks for each topic once', async () => {
  const asked: number[] = [];
  for (const count of [10, 40]) {
    const host = await begin(count);
    const lag = () => {
      const answer = new AdminRequests([EVENT_REQUESTS]).answer(
        'events.lag',
        {},
        { host, signal: new AbortController().signal },
      );
      return answer.type === 'value' ? answer.value : null;
    };
    // The first one reads the offsets that are not known yet.
    await lag();
    const costs: number[] = [];
    for (let round = 0; round < 5; round++) {
      const before = await requests(host);
      assert.is(((await lag()) as readonly unknown[]).length, count);
      costs.push((await requests(host)) - before);
    }
    // Some meet what pipelines ask for when they begin.
    asked.push(Math.min(...costs));
    await host.close();
  }
  const [few = 0, many = 0] = asked;
  assert.ok(many <= 5 * few, `${few} requests for 10 topics, ${many} for 40`);
});

topics.run();
