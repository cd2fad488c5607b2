/** A worker on Kafka that has no partition of a job type. */

import { assert, suite } from '../support/suite.ts';
import { libraryOf } from './contracts.ts';
import type { Thread } from './machine/contracts.ts';
import { Socket } from './machine/socket.ts';
import { simulate } from './simulate.ts';
import { PORTS } from './sites/backends.ts';

const t = suite('world/spare worker');
const [JOBS, RESULT_BYTES] = [20, 10_000];
const { receive } = Socket.prototype;
const readByPid = new Map<number, number>();

t.before(() => {
  Socket.prototype.receive = function (packet) {
    const { pid } = this.thread;
    if (Buffer.isBuffer(packet) && this.remotePort === PORTS.broker)
      readByPid.set(pid, (readByPid.get(pid) ?? 0) + packet.length);
    receive.call(this, packet);
  };
});
t.after(() => {
  Socket.prototype.receive = receive;
});

async function startWorker(thread: Thread) {
  const { threadkeeper, workflow } = libraryOf(thread);
  const ran: unknown[] = [];
  const job = workflow.defineJob({ name: 'mail', run: ({ data }) => ran.push(data) && 'x'.repeat(Number(data)) });
  const config = {
    ensemble: { connect: `127.0.0.1:${PORTS.ensemble}/app`, storeDir: `/stores/${thread.pid}` },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${PORTS.broker}`, partitions: 1 } },
  };
  const app = threadkeeper.defineApp({ handlers: [job], signals: false, config });
  await app.start();
  return { app, ran, mails: workflow.runsOf(app, job), bytesRead: () => readByPid.get(thread.pid) ?? 0 };
}

t("a spare worker reads the owner's work within seconds, and not at its takeover", async () => {
  const read = await simulate(async (thread) => {
    const ports = { clientPort: PORTS.ensemble, kafkaPort: PORTS.broker };
    const ensemble = { ...ports, replicas: 1, dataDir: '/servers', kafkaInitialRebalanceDelayMs: 0 };
    await libraryOf(thread).threadkeeper.start({ config: { ensemble }, log() {} });
    const [first, second] = [await startWorker(thread), await startWorker(thread.computer.spawn())];
    await thread.sleep(15_000);
    await Promise.all(Array.from({ length: JOBS }, () => first.mails.start(RESULT_BYTES)));
    await thread.sleep(7000);
    const [owner, spare] = first.ran.length > 0 ? [first, second] : [second, first];
    assert.equal([owner.ran.length, spare.ran.length], [JOBS, 0]);

    const before = spare.bytesRead();
    await owner.app.stop();
    await spare.mails.start(1);
    while (spare.ran.length === 0) await thread.sleep(100);
    return { before, atTakeover: spare.bytesRead() - before };
  });
  assert.ok(read.before > JOBS * RESULT_BYTES && read.atTakeover < 2 * RESULT_BYTES, JSON.stringify(read));
});

t.run();
