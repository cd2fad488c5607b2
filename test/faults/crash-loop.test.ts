/** An event ends the process whenever it is handled, and a service manager starts the process again each time. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('faults/crash loop');
const directory = makeTemporaryDirectory('crash-loop');
let service: ThreadkeeperProcess | null = null;

t.after(async () => {
  await service?.kill9();
  directory.remove();
});

t('the event becomes a dead letter in the end, and its neighbors lose no attempt', async () => {
  const place = { ensemble: { clientPort: 0, replicas: 1, dataDir: join(directory.path, 'data') }, propagator: 'log' };
  const writer = await start({ log: () => {}, config: { ...place, topics: { images: {} } } });
  await writer.publish(
    'images',
    ['before', 'huge', 'after'].map((id) => ({ type: 'image', id })),
  );
  await writer.close();
  const handler = { use: testPlugin('process-ending-handler'), retry: { attempts: 2 } };
  const file = join(directory.path, 'config.json');
  writeFileSync(file, JSON.stringify({ ...place, pipelines: [{ name: 'resize', topic: 'images', handler }] }));
  let output = '';
  for (let starts = 0; !output.includes('dead letter 1'); starts += 1) {
    assert.ok(starts < 10, output);
    const life = new ThreadkeeperProcess(['start', file], { cwd: directory.path });
    service = life;
    let hasEnded = false;
    void life.ended.then(() => (hasEnded = true));
    await eventually(() => hasEnded || (life.stdout.includes('call after') && life.stderr.includes('dead letter 1')));
    output += life.stdout + life.stderr;
  }
  assert.match(output, /dead letter 1: .*the process ended 2 times while this event ran alone/);
  assert.equal(new Set(output.match(/^call .*/gm)), new Set(['call before 1', 'call huge 1', 'call after 1']));
});

t.run();
