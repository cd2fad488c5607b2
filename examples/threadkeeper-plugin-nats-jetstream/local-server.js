/** A `nats-server` for tests, on a free loopback port. It keeps its data when it is killed and started again. */

import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect, nanos } from '@nats-io/transport-node';

export class LocalServer {
  #token = randomUUID();
  #folder;
  #port;
  #child;

  /** @param port  by default, the server chooses one at its first start */
  constructor(folder, port = -1) {
    this.#folder = folder;
    this.#port = port;
  }

  async start() {
    const flags = `--jetstream --addr 127.0.0.1 --port ${this.#port} --auth ${this.#token}`.split(' ');
    this.#child = spawn('nats-server', [...flags, '--store_dir', this.#folder]);
    let log = '';
    await new Promise((resolve, reject) => {
      this.#child.on('error', reject).on('close', () => reject(new Error(log)));
      this.#child.stderr.on('data', (text) => {
        log += text;
        if (log.includes('Server is ready')) resolve();
      });
    });
    this.#port = /client connections on 127\.0\.0\.1:(\d+)/.exec(log)[1];
  }

  async stop() {
    if (this.#child?.kill('SIGKILL')) await once(this.#child, 'close');
  }

  /** Creates a stream with a subject of the same name, and its consumer. Returns the generator's options. */
  async addStream(stream, ackWaitMs) {
    await this.#manage(async ({ streams, consumers }) => {
      await streams.add({ name: stream, subjects: [stream] });
      await consumers.add(stream, { durable_name: 'reader', ack_policy: 'explicit', ack_wait: nanos(ackWaitMs) });
    });
    return { url: this.#url, token: this.#token, stream, consumer: 'reader' };
  }

  publish(stream, bodies) {
    return this.#manage((manager) => {
      const client = manager.jetstream();
      return Promise.all(bodies.map((body) => client.publish(stream, body)));
    });
  }

  async backlog(stream) {
    const info = await this.#manage(({ consumers }) => consumers.info(stream, 'reader'));
    return { unread: info.num_pending, unacknowledged: info.num_ack_pending };
  }

  get #url() {
    return `nats://127.0.0.1:${this.#port}`;
  }

  async #manage(use) {
    const connection = await connect({ servers: this.#url, token: this.#token });
    try {
      return await use(await jetstreamManager(connection, { timeout: 60_000 }));
    } finally {
      await connection.close();
    }
  }
}
