/** Fills a queue, empties it, and kills itself as soon as the last job shows as cancelled. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/index.ts';

const [dataDir = '', count] = process.argv.slice(2);
const job = defineJob({ name: 'resize', concurrency: 1, run: () => new Promise(() => {}) });
const jobs = runsOf(defineApp({ handlers: [job], config: { ensemble: { dataDir } }, log() {} }), job);

await jobs.start('running', { key: 'y' });
while ((await jobs.get('y'))?.phase !== 'running') await nextTurn();
await Promise.all(Array.from({ length: Number(count) - 1 }, () => jobs.start('old')));
await jobs.start('old', { key: 'z' });
void jobs.cancel({ keepRunning: true });
while ((await jobs.get('z'))?.phase !== 'cancelled') await nextTurn();
process.kill(process.pid, 'SIGKILL');
