/** `consume` in processes that are killed and stopped, and behind a backlog. `EVENTS=1000000` sets the size of that backlog. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { retry } from 'rxjs';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { eventually } from '../support/eventually.ts';
import { collectGarbage } from '../support/garbage.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/consume');

const PROGRAM = fileURLToPath(new URL('../kills/consume-program.js', import.meta.url));
const [COUNT, KEYS] = [600, 12];
const BACKLOG = Number(process.env.EVENTS ?? 60_000);

let folder: TemporaryDirectory;

const log = (): void => {};
const configOf = () => ({
  ensemble: { dataDir: join(folder.path, 'data'), replicas: 1, clientPort: null },
  topics: { orders: { propagator: { use: 'log', options: { partitions: 4 } } } },
});

t.before.each(() => {
  folder = makeTemporaryDirectory('consume');
});

t.after.each(() => folder.remove());

/** Follows the notes of one process after another. Event n has the key n % KEYS. */
class Verdict {
  readonly ended = new Set<number>();
  /** These ended in a process that then stopped in order. */
  readonly #committed = new Set<number>();

  judge(lines: readonly string[], signal: NodeJS.Signals): void {
    const [busyKeys, endedHere] = [new Set<number>(), new Set<number>()];
    for (const line of lines) {
      const [what, events] = [line.split(' ')[0], line.split(' ').slice(1).map(Number)];
      for (const event of events) {
        if (what === 'end') for (const set of [this.ended, endedHere]) set.add(event);
        if (what !== 'begin') continue;
        assert.not.ok(busyKeys.has(event % KEYS), `${event} begins while its key runs`);
        assert.not.ok(this.#committed.has(event) || endedHere.has(event), `${event} is repeated without a kill`);
        const isNext = event < KEYS || this.ended.has(event - KEYS) || events.includes(event - KEYS);
        assert.ok(isNext, `${event} begins before its predecessor has ended`);
      }
      for (const event of events) busyKeys[what === 'begin' ? 'add' : 'delete'](event % KEYS);
    }
    if (signal === 'SIGKILL') return;
    assert.equal([...busyKeys], [], 'the stop has not waited for running work');
    for (const event of endedHere) this.#committed.add(event);
  }
}

for (const seed of seedsToPlay(2)) {
  const role = seed % 2 === 0 ? 'guest' : 'owner';
  t(`seed ${seed}, as the ${role}: a kill loses nothing, and a stop also repeats nothing`, async () => {
    const random = seededChance(seed);
    const file = join(folder.path, 'notes');
    const lines = (): string[] => readFileSync(file, 'utf8').split('\n').slice(0, -1);
    const endedNow = (): number[] =>
      lines().flatMap((line) => (line.startsWith('end') ? line.split(' ').slice(1).map(Number) : []));
    const owner = await joinRuntime({ config: configOf(), log });
    const verdict = new Verdict();
    try {
      const events = Array.from({ length: COUNT }, (_, data) => ({
        type: 'order',
        partitionkey: `${data % KEYS}`,
        data,
      }));
      await owner.publish('orders', events);
      if (role === 'owner') await owner.stop();
      for (let life = 0; verdict.ended.size < COUNT; life += 1) {
        writeFileSync(file, '');
        const parameters = [JSON.stringify(configOf()), file, `${seed * 1000 + life}`];
        const child = spawn(process.execPath, [PROGRAM, ...parameters], { stdio: 'inherit' });
        const closed = once(child, 'close');
        const goal = Math.min(COUNT, verdict.ended.size + 50 + random() * 150);
        const signal = life % 2 === 0 ? 'SIGKILL' : 'SIGTERM';
        await eventually(() => new Set([...verdict.ended, ...endedNow()]).size >= goal).finally(() =>
          child.kill(signal),
        );
        await closed;
        verdict.judge(lines(), signal);
      }
    } finally {
      await owner.stop();
    }
  });
}

t(`memory stays bounded behind ${BACKLOG} events, while one call hangs and others are slow or fail`, async () => {
  let app = await joinRuntime({ config: configOf(), log });
  let release = (): void => {};
  try {
    for (let first = 0; first < BACKLOG; first += 1000) {
      const event = (_: unknown, at: number) => ({ type: 'order', data: `${first + at}`.padEnd(300) });
      await app.publish('orders', Array.from({ length: Math.min(1000, BACKLOG - first) }, event));
    }
    // What the publishes have left in memory would hide a growth.
    await app.stop();
    app = await joinRuntime({ config: configOf(), log });
    const used = (): number => {
      collectGarbage();
      return process.memoryUsage().heapUsed + process.memoryUsage().arrayBuffers;
    };
    const before = used();
    let [calls, done, most] = [0, 0, 0];
    const work = async (): Promise<void> => {
      const call = ++calls;
      if (call === 10) throw new Error('the database is away');
      if (call === 100) await new Promise<void>((resolve) => (release = resolve));
      if (call % 20 === 0) await nextTurn();
      if (call % Math.floor(BACKLOG / 10) === 0) most = Math.max(most, used() - before);
      done += 1;
    };
    app.consume('orders', { group: 'report', concurrency: 10 }, work).pipe(retry(1)).subscribe();
    await eventually(() => done === BACKLOG - 1, { withinMs: Math.max(120_000, BACKLOG) });
    if (process.env.EVENTS !== undefined) console.log(`memory grew from ${before} bytes by at most ${most}`);
    assert.ok(most < 16 << 20, `memory grew by ${most} bytes`);
  } finally {
    release();
    await app.stop();
  }
});

t.run();
