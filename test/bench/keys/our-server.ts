/**
 * Our side of the `keys` benchmark, as a process: `our-server.js CHECKOUT DATA_DIR PORT HANDLER`. It has the defaults and an HTTP port.
 * On a message from its parent, it calls `runtime.request` in a loop, and responds with what it measured.
 */

import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { entryFile } from '../../support/releases.ts';
import { type Load, runCallers } from './callers.ts';

const [checkout = '', dataDir = '', port = '', handler = ''] = process.argv.slice(2);
const entry = pathToFileURL(entryFile(checkout, '.')).href;
const { start }: typeof import('../../../runtime/app/index.ts') = await import(entry);
process.env.BENCH_WORKFLOW_URL = pathToFileURL(
  join(entryFile(checkout, '.'), '../../../plugins/workflow/index.js'),
).href;

const pipeline = {
  name: 'counters',
  topic: 'commands',
  generator: {
    use: 'http',
    options: { port: Number(port), type: 'command', key: 'data.key', reply: true, replyTimeoutMs: 100_000 },
  },
  propagator: { use: 'log' },
  handler: { use: fileURLToPath(new URL(`./${handler}.js`, import.meta.url)) },
};
const config = { ensemble: { clientPort: 0, dataDir }, pipelines: [pipeline] };
const runtime = await start({ config, log: () => undefined });

process.on('message', async (load: Load) => {
  const sample = await runCallers(load, [process.pid], (data) =>
    runtime.request('commands', { type: 'command', partitionkey: data.key, data }),
  );
  process.send?.(sample);
});
process.once('SIGTERM', () => void runtime.stop().then(() => process.exit(0)));
process.once('disconnect', () => process.exit(1));
