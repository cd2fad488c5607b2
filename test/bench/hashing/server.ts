/** A web server that keeps a backlog of hashing jobs, and responds with the number of finished ones. Arguments: threads, dataDir. */

import { createServer } from 'node:http';
import { defineApp } from 'threadkeeper';
import { runsOf } from 'threadkeeper/workflow';
import { hash } from './job.ts';

/** More than the slots of two threads. */
const OPEN_JOBS = 40;

const [threads, dataDir] = process.argv.slice(2);
const pipelines = [{ name: 'hash', handler: { threads: Number(threads) } }];
const app = defineApp({ handlers: [hash], config: { ensemble: { dataDir }, pipelines }, log: () => {} });
const hashes = runsOf(app, hash);
let done = 0;

await app.start();
const server = createServer((_, response) => response.end(String(done)));
server.listen(0, '127.0.0.1', () => process.send?.(server.address()));
process.on('disconnect', () => process.exit(1));

await Promise.all(
  Array.from({ length: OPEN_JOBS }, async () => {
    for (; ; done += 1) await hashes.result((await hashes.start(null)).key);
  }),
);
