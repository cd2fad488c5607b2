/** Runs fan-out.ts through a kill and two deploys of changed code. Only the kill may repeat steps. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findFreePorts } from '../support/free-ports.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';
import { postUntilAnswered, untilCount } from './workflows-run.ts';

const AT_ONCE = 10;
const MODULE = new URL('./fan-out.js', import.meta.url).href;

/** @returns the faults */
export async function fanOutRun(children: number): Promise<string[]> {
  const directory = makeTemporaryDirectory('fan-out');
  const [port = 0] = await findFreePorts(1);
  const generator = { use: 'http', options: { port, reply: true, replyTimeoutMs: 2000 } };
  const config = {
    ensemble: { clientPort: 0, replicas: 1, dataDir: 'data' },
    plugins: [MODULE],
    propagator: { use: 'log', options: { partitions: 3 } },
    pipelines: [
      { name: 'uploads', topic: 'uploads', generator, handler: { use: './upload.mjs', threads: 1 } },
      { name: 'chunks', topic: 'chunks', handler: { use: 'chunk', threads: 0 } },
    ],
  };
  writeFileSync(join(directory.path, 'threadkeeper.json'), JSON.stringify(config));
  const ledger = () =>
    readFileSync(join(directory.path, 'ledger'), { encoding: 'utf8', flag: 'a+' }).split('\n').slice(0, -1);
  const starts = () => ledger().filter((line) => line.startsWith('+')).length;
  const launch = (quarter: number) => {
    const code = `import { uploads } from '${MODULE}'; export default uploads[${Math.max(0, quarter - 1)}];`;
    writeFileSync(join(directory.path, 'upload.mjs'), code);
    const env = { CHILDREN_MAX: String(((quarter + 1.25) * children) / 4) };
    return startThreadkeeper(['threadkeeper.json'], { cwd: directory.path, env });
  };
  const stop = new AbortController();
  let server = await launch(0);
  try {
    const data = Array.from({ length: children }, (_, n) => n);
    const answer = postUntilAnswered(port, { key: 'upload', type: 'uploaded', data }, stop.signal);
    for (const quarter of [1, 2, 3]) {
      await untilCount(starts, (quarter * children) / 4, () => server);
      await (quarter === 1 ? server.kill9() : server.signal('SIGTERM'));
      server = await launch(quarter);
    }
    await untilCount(starts, children, () => server);
    const { body } = await answer;
    const most = mostAtOnce(ledger());
    const added = ledger()
      .filter((line) => !/^[+-]/.test(line))
      .join();
    return [
      ...(added === 'scan,publish' ? [] : [`the deploys have added the steps [${added}]`]),
      ...(body.trim() === JSON.stringify(data) ? [] : [`the upload got ${body.slice(0, 300)}`]),
      ...(starts() <= children + AT_ONCE ? [] : [`${children} children ran ${starts()} steps`]),
      ...(most <= AT_ONCE ? [] : [`${most} children ran at once`]),
    ];
  } finally {
    stop.abort();
    await server.kill9();
    directory.remove();
  }
}

function mostAtOnce(lines: readonly string[]): number {
  const running = new Set<string>();
  let most = 0;
  for (const line of lines) {
    if (line.startsWith('+')) most = Math.max(most, running.add(line.slice(1)).size);
    else running.delete(line.slice(1));
  }
  return most;
}
