/** A thread that reads and writes on every server, one request at a time, and notes the longest waits. */

import { setTimeout as delay } from 'node:timers/promises';
import { workerData } from 'node:worker_threads';
import { connect, type ObservableClient } from '../../runtime/client/index.ts';
import { exposeControl } from '../../runtime/kit/bus/control.ts';

export interface Waits {
  readMs: number;
  writeMs: number;
}

export type Bystanders = typeof bystanders;

const PATH = '/bystanders';
/** Leaves the processors to the servers. */
const PAUSE_MS = 1;

let longest: Waits = { readMs: 0, writeMs: 0 };
const writers: ObservableClient[] = [];
const underWay = new Set<Promise<unknown>>();

const bystanders = {
  async start(servers: readonly string[], pathsToCreate: readonly string[]): Promise<void> {
    const first = connect(servers.join());
    await Promise.all([PATH, ...pathsToCreate].map((path) => first.create(path)));
    await first.close();
    for (const server of servers) {
      // Two sessions, since a read waits for the writes of its own.
      const [reader, writer] = [connect(server), connect(server)];
      await Promise.all([reader.sync('/'), writer.sync('/')]);
      writers.push(writer);
      void repeat('readMs', () => reader.getData(PATH));
      void repeat('writeMs', () => writer.setData(PATH, 'x'));
    }
  },

  /** Waits for the servers that lag, and for the requests that they hold up. */
  async takeLongestWaits(): Promise<Waits> {
    await Promise.all(writers.map((writer) => writer.sync('/')));
    await Promise.all(underWay);
    const waits = longest;
    longest = { readMs: 0, writeMs: 0 };
    return waits;
  },
};

async function repeat(kind: keyof Waits, send: () => Promise<unknown>): Promise<never> {
  for (;;) {
    const beganMs = performance.now();
    const request = send();
    underWay.add(request);
    await request;
    underWay.delete(request);
    longest[kind] = Math.max(longest[kind], performance.now() - beganMs);
    await delay(PAUSE_MS);
  }
}

exposeControl(bystanders, workerData);
