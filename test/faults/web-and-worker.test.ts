// timeout: 900s
/** A web process and a worker on one data directory, stopped and killed in a seeded order. `SEED` and `ROUNDS` choose another run. */

import { join } from 'node:path';
import { defineApp } from 'threadkeeper';
import { Prng } from '../simulation/prng.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('faults/web-and-worker', { timeoutMs: 800_000 });
const [SEED, ROUNDS] = [Number(process.env.SEED ?? 1), Number(process.env.ROUNDS ?? 6)];
const directory = makeTemporaryDirectory('web-and-worker');
const main = join(import.meta.dirname, '../kills/web-or-worker.js');
const [webs, workers]: [ThreadkeeperProcess[], ThreadkeeperProcess[]] = [[], []];
const reader = defineApp({ cwd: directory.path, env: {}, signals: false });

function launch(role: 'worker' | 'bare' | 'without-pipelines'): ThreadkeeperProcess {
  const child = new ThreadkeeperProcess([role], { cwd: directory.path, main });
  (role === 'worker' ? workers : webs).push(child);
  return child;
}

async function untilProgress(child: ThreadkeeperProcess): Promise<void> {
  const before = child.stdout.length;
  let hasEnded = false;
  void child.ended.then(() => (hasEnded = true));
  await eventually(() => hasEnded || child.stdout.length > before + 40);
  assert.not.ok(hasEnded, child.stderr);
}

t.after(async () => {
  await reader.stop();
  await Promise.all([...webs, ...workers].map((child) => child.kill9()));
  directory.remove();
});

t(`every acknowledged job takes effect once, and none runs in the web process (seed ${SEED})`, async () => {
  const random = new Prng(SEED);
  const end = (child: ThreadkeeperProcess) => child.signal(random.pick(['SIGTERM', 'SIGKILL'] as const));
  let web = launch('without-pipelines');
  await untilProgress(web);
  let worker = launch('worker');
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all([untilProgress(web), untilProgress(worker)]);
    const victims = random.pick([[web], [worker], [worker], [web, worker]]);
    if (random.chance(0.5)) await Promise.all(victims.map(end));
    else for (const victim of victims.toReversed()) await end(victim);
    if (victims.includes(web)) web = launch(random.pick(['bare', 'without-pipelines'] as const));
    // Without a worker, the web process has then taken over.
    if (random.chance(0.6)) await untilProgress(web);
    if (victims.includes(worker)) worker = launch('worker');
  }
  await Promise.all([untilProgress(web), untilProgress(worker)]);
  assert.is(await web.signal('SIGTERM'), 0);

  const added = webs.flatMap(({ stdout }) => stdout.match(/(?<=^added ).+/gm) ?? []);
  const counts = new Map<string, unknown>();
  await eventually(async () => {
    for await (const { key, state } of reader.states('jobs')) counts.set(key, state);
    return added.every((key) => counts.has(key));
  });
  assert.equal(new Set(counts.values()), new Set([1]));
  for (const { stdout, stderr } of webs) assert.not.match(stdout + stderr, /^ran$|forget|Error|ERROR/m);
  const handovers = webs.flatMap(({ stderr }) => stderr.match(/handing data directory/g) ?? []);
  console.log(`${added.length} jobs, ${webs.length + workers.length} processes, ${handovers.length} handovers`);
});

t.run();
