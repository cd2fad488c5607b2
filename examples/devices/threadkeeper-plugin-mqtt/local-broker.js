/** A `mosquitto` on a loopback port, for tests and demos. It keeps its sessions when it is stopped and started again. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { delimiter, join } from 'node:path';
import mqtt from 'mqtt';

export class LocalBroker {
  #folder;
  #port;
  #child;

  constructor(folder, port) {
    this.#folder = folder;
    this.#port = port;
  }

  get url() {
    return `mqtt://127.0.0.1:${this.#port}`;
  }

  async start() {
    const settings = [
      `listener ${this.#port} 127.0.0.1`,
      'allow_anonymous true',
      'persistence true',
      'max_queued_messages 1000000',
      'set_tcp_nodelay true',
      'connection_messages false',
      // If root starts it, it would change to a user who cannot write the folder.
      `user ${userInfo().username}`,
    ];
    mkdirSync(this.#folder, { recursive: true });
    writeFileSync(join(this.#folder, 'mosquitto.conf'), `${settings.join('\n')}\n`);
    // Debian installs it outside a user's path.
    const env = { ...process.env, PATH: `${process.env.PATH}${delimiter}/usr/sbin` };
    this.#child = spawn('mosquitto', ['-c', 'mosquitto.conf'], { cwd: this.#folder, env });
    let log = '';
    await new Promise((resolve, reject) => {
      this.#child.on('error', ({ code }) => reject(new Error(`cannot run mosquitto (${code}): install it`)));
      this.#child.on('close', () => reject(new Error(`mosquitto has ended:\n${log}`)));
      this.#child.stderr.on('data', (text) => {
        log += text;
        if (/version \S+ running/.test(log)) resolve();
      });
    });
  }

  /** Not a kill, because mosquitto saves its messages only now and then, and when it stops. */
  async stop() {
    if (this.#child?.pid !== undefined && this.#child.kill('SIGTERM')) await once(this.#child, 'close');
  }

  /** Resolves once the broker has acknowledged each `{ topic, body }`. */
  async publish(messages) {
    const client = await mqtt.connectAsync(this.url, { reconnectPeriod: 0 }, false);
    try {
      for (const { topic, body, ...flags } of messages) await client.publishAsync(topic, body, { qos: 1, ...flags });
    } finally {
      await client.endAsync();
    }
  }
}
