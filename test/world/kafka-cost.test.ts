/** What a process costs its Kafka broker. Which fetches share a request depends on their timing, so this needs a simulated clock. */

import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import type { Thread } from './machine/contracts.ts';
import { Socket } from './machine/socket.ts';
import { simulate } from './simulate.ts';
import { PORTS } from './sites/backends.ts';

const t = suite('world/kafka cost');
const [JOBS, JOB_EVERY_MS] = [90, 25];
const { receive } = Socket.prototype;
const traffic = { sockets: new Set<Socket>(), requests: 0, read: 0, written: 0 };
/** Added to each response of the broker. */
let delayMs = 0;

t.before(() => {
  Socket.prototype.receive = function (packet) {
    if (Buffer.isBuffer(packet) && this.remotePort === PORTS.broker) traffic.read += packet.length;
    if (Buffer.isBuffer(packet) && this.localPort === PORTS.broker) {
      traffic.sockets.add(this);
      traffic.requests += 1;
      traffic.written += packet.length;
    }
    if (delayMs > 0 && this.remotePort === PORTS.broker) this.thread.later(delayMs, () => receive.call(this, packet));
    else receive.call(this, packet);
  };
});
t.after.each(() => {
  traffic.sockets.clear();
  delayMs = 0;
});
t.after(() => {
  Socket.prototype.receive = receive;
});

const connections = (): number => [...traffic.sockets].filter(({ destroyed }) => !destroyed).length;

async function startApp(thread: Thread, types: number, run = (): unknown => 'x'.repeat(30_000)) {
  const { threadkeeper, workflow } = libraryOf(thread);
  const ports = { clientPort: PORTS.ensemble, kafkaPort: PORTS.broker };
  const ensemble = { ...ports, replicas: 1, dataDir: '/servers', kafkaInitialRebalanceDelayMs: 0 };
  await threadkeeper.start({ config: { ensemble }, log() {} });
  const handlers = Array.from({ length: types }, (_, type) => workflow.defineJob({ name: `job-${type}`, run }));
  const config = {
    ensemble: { connect: `127.0.0.1:${PORTS.ensemble}/app`, storeDir: '/stores' },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${PORTS.broker}`, partitions: 1 } },
  };
  const app = threadkeeper.defineApp({ handlers, signals: false, config });
  await app.start();
  return { app, queues: handlers.map((job) => workflow.runsOf(app, job)) };
}

t(
  'thirty job types do not queue for a distant broker, share connections and requests at rest, and a stop closes all',
  async () => {
    const cost = await simulate(async (thread, clock) => {
      let [begun, waitedMs] = [0, 0];
      const { app, queues } = await startApp(thread, 30, () => {
        begun += 1;
        waitedMs += clock.nowMs;
      });
      const meanWaitMs = async (types: number): Promise<number> => {
        [begun, waitedMs] = [0, 0];
        for (let job = 0; job < JOBS; job += 1) {
          waitedMs -= clock.nowMs;
          void queues[job % types]?.start({});
          await thread.sleep(JOB_EVERY_MS);
        }
        while (begun < JOBS) await thread.sleep(100);
        return waitedMs / JOBS;
      };
      await Promise.all(queues.map(async (queue) => await queue.result((await queue.start({})).key)));
      delayMs = 50;
      const waits = { allMs: await meanWaitMs(30), oneMs: await thread.sleep(2000).then(() => meanWaitMs(1)) };
      await thread.sleep(6000);
      const [before, fromMs] = [traffic.requests, clock.nowMs];
      await thread.sleep(5000);
      const idle = {
        connections: connections(),
        perSecond: (1000 * (traffic.requests - before)) / (clock.nowMs - fromMs),
      };
      await app.stop();
      await thread.sleep(1000);
      return { ...waits, ...idle, left: connections() };
    });
    assert.ok(cost.allMs <= 1.5 * cost.oneMs, JSON.stringify(cost));
    assert.ok(cost.connections > 30 && cost.connections <= 45 && cost.perSecond <= 50, JSON.stringify(cost));
    assert.is(cost.left, 0);
  },
);

t('a process reads each state record once, also while callers wait and read', async () => {
  const share = await simulate(async (thread) => {
    const [queue] = (await startApp(thread, 1)).queues;
    assert.ok(queue);
    const { read, written } = traffic;
    const call = async (): Promise<void> => {
      for (let round = 0; round < 4; round += 1) {
        await queue.result((await queue.start({})).key);
        await queue.counts();
      }
    };
    await Promise.all([call(), call(), call()]);
    return (traffic.read - read) / (traffic.written - written);
  });
  assert.ok(share > 0.8 && share < 1.2, `it reads ${share} times what it writes`);
});

t.run();
