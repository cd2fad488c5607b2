/**
 * A real process writes transactions of a Kafka client, and is stopped or killed. Then one file of one partition, or a journal, is
 * damaged, and a runtime starts on the directory. It loses nothing or reports exactly what it lost, `verify` names the same offsets,
 * no aborted record is read, and no other partition notices. CI takes one kind of damage for segments and for half of the other
 * kinds of files; with `SEEDS` (`npm run soak -- seeds`), all.
 */
import { cpSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { verifyDirectory } from '../../runtime/app/data/directory/verify-directory.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { nodeFileSystem } from '../../runtime/kit/files/file-system.ts';
import { Prng } from '../simulation/prng.ts';
import { HARMS, type Harm, harmFile, kindOf } from '../support/file-damage.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const sweep = suite('faults/event log: every kind of file damaged');
const directory = makeTemporaryDirectory('event-sweep');
sweep.after(() => directory.remove());

const PARTITIONS = [0, 1, 2];
const HIT = 1;
const TRANSACTIONS = 14;
const WRITTEN = join(directory.path, 'written');
const DAMAGED = join(directory.path, 'damaged');
const IS_LONG = process.env.SEEDS !== undefined || process.env.SEED !== undefined;

function configOf(dataDir: string, more: object = {}) {
  const options = { partitions: PARTITIONS.length, segmentBytes: 100_000 };
  const ensemble = { clientPort: 0, replicas: 1, dataDir, ...more };
  return { ensemble, pipelines: [{ name: 't', topic: 't', propagator: { use: 'log', options } }] };
}

/** Each transaction writes to all partitions at once, so that the owner uses its journal. @returns how many were committed */
async function write(prng: Prng, signal: 'SIGTERM' | 'SIGKILL'): Promise<number> {
  rmSync(WRITTEN, { recursive: true, force: true });
  const file = join(directory.path, 'config.json');
  writeFileSync(file, JSON.stringify(configOf(WRITTEN, { kafkaPort: 0 })));
  const run = await startThreadkeeper([file]);
  let committed = 0;
  try {
    const brokers = [`127.0.0.1:${/ kafkaPorts=(\d+)/.exec(run.stdout)?.[1]}`];
    const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, connectionTimeout: 30_000 });
    const producer = kafka.producer({ transactionalId: 'sweep', createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    for (let index = 0; index < TRANSACTIONS; index++) {
      const isCommit = index % 4 !== 1 && prng.chance(0.7);
      const transaction = await producer.transaction();
      const value = JSON.stringify(
        `${isCommit ? 'committed' : 'aborted'} ${index}`.padEnd(prng.between(15_000, 20_000)),
      );
      await transaction.send({ topic: 't', messages: PARTITIONS.map((partition) => ({ partition, value })) });
      await (isCommit ? transaction.commit() : transaction.abort());
      if (isCommit) committed += 1;
    }
    await producer.disconnect();
  } finally {
    await run.signal(signal);
  }
  return committed;
}

/** The committed records of a partition, as `offset value`, and where it ends. */
async function read(runtime: Runtime, partition: number): Promise<{ lines: string[]; end: number }> {
  const reader = await (await runtime.eventLog()).reader('t');
  const end = await reader.offsetAt(partition, 'end');
  const lines: string[] = [];
  for (let from = 0; from < end;) {
    const { events, next } = await reader.read(partition, from, 30_000);
    lines.push(...events.map(({ offset, event }) => `${offset} ${String(event.data).trim()}`));
    from = next;
  }
  return { lines, end };
}

async function onCopy<Result>(damage: () => void, use: (runtime: Runtime) => Promise<Result>): Promise<Result> {
  rmSync(DAMAGED, { recursive: true, force: true });
  cpSync(WRITTEN, DAMAGED, { recursive: true });
  damage();
  const runtime = await start({ config: configOf(DAMAGED), log: () => undefined });
  try {
    return await use(runtime);
  } finally {
    await runtime.close();
  }
}

/** By kind, relative to the data directory. The last segment is a kind of its own. */
function filesByKind(): Map<string, string[]> {
  const below = (folder: string): string[] =>
    nodeFileSystem
      .list(join(WRITTEN, folder))
      .sort()
      .map((name) => join(folder, name));
  const paths = [...below(`events/t/${HIT}`), ...below('events/@journal')];
  const last = paths.findLast((path) => path.endsWith('.log'));
  const kinds = new Map<string, string[]>();
  for (const path of paths) {
    const kind = path === last ? 'last log' : kindOf(path.slice(path.lastIndexOf('/') + 1));
    kinds.set(kind, [...(kinds.get(kind) ?? []), path]);
  }
  return kinds;
}

function lostIn(texts: readonly string[]): number[] {
  const ranges = [...texts.join('\n').matchAll(/offsets (\d+) to (\d+) are lost/g)].map((match) =>
    match.slice(1).map(Number),
  );
  const offsets = ranges.flatMap(([first = 0, last = 0]) =>
    Array.from({ length: last + 1 - first }, (_, at) => first + at),
  );
  return [...new Set(offsets)].sort((a, b) => a - b);
}

type Content = Awaited<ReturnType<typeof read>>;

/** @returns what became of the partition */
async function play(whole: readonly Content[], path: string, how: { harm: Harm; prng: Prng }): Promise<string> {
  let verified: string[] = [];
  const damage = (): void => {
    harmFile(nodeFileSystem, join(DAMAGED, path), how);
    const { findings } = verifyDirectory({ directory: DAMAGED, logDirectory: DAMAGED, onProgress: () => undefined });
    for (const found of findings) assert.match(found.path, /events\/(t\/1|@journal)\//);
    verified = findings.map(({ problem }) => problem);
  };
  return await onCopy(damage, async (runtime) => {
    const damaged = async () => (await runtime.status()).damaged ?? [];
    for (const other of PARTITIONS) if (other !== HIT) assert.equal(await read(runtime, other), whole[other]);
    if (verified.some((problem) => problem.includes('does not open'))) {
      assert.match((await damaged())[0]?.stoppedFor ?? '', 'belongs to the topic');
      return 'stopped';
    }
    const { lines, end } = await read(runtime, HIT);
    const reported = await damaged();
    const lost = lostIn(reported.flatMap(({ losses }) => losses.map(({ message }) => message)));
    assert.equal(
      reported.map(({ partition }) => partition),
      lost.length === 0 ? [] : [HIT],
    );
    assert.equal(
      lines,
      whole[HIT]?.lines.filter((line) => !lost.includes(Number.parseInt(line, 10))),
    );
    assert.is(end, whole[HIT]?.end);
    // The journal brings back what `verify` finds damaged, or shows that a missing segment reached further.
    if (readdirSync(join(WRITTEN, 'events/@journal')).length === 0) assert.equal(lostIn(verified), lost);
    if (!path.endsWith('.log')) assert.equal(lost, []);
    return lost.length === 0 ? 'lost nothing' : 'reported its loss';
  });
}

for (const seed of seedsToPlay(1)) {
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    sweep(
      `after ${signal}, damage loses nothing or reports exactly what it lost, in its partition alone (seed ${seed})`,
      async () => {
        const prng = new Prng(seed * 2 + Number(signal === 'SIGKILL'));
        const committed = await write(prng, signal);
        const whole = await onCopy(
          () => undefined,
          (runtime) => Promise.all(PARTITIONS.map((one) => read(runtime, one))),
        );
        for (const { lines } of whole)
          assert.equal(
            lines.map((line) => line.split(' ')[1]),
            Array(committed).fill('committed'),
          );
        const outcomes = new Map<string, number>();
        const kinds = filesByKind();
        for (const kind of ['log', 'index', 'timeindex', 'txnindex', 'snapshot', 'synced-end'])
          assert.ok(kinds.has(kind), kind);
        for (const [index, [kind, paths]] of [...kinds].entries()) {
          if (!IS_LONG && !kind.endsWith('log') && index % 2 === Number(signal === 'SIGKILL')) continue;
          for (const harm of IS_LONG ? HARMS : [prng.pick(HARMS)]) {
            const path = prng.pick(paths);
            const outcome = await play(whole, path, { harm, prng }).catch((error: unknown) => {
              if (error instanceof Error) error.message = `${harm} ${path}: ${error.message}`;
              throw error;
            });
            outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
          }
        }
        if (IS_LONG) console.log(`seed ${seed}, ${signal}, ${[...kinds.keys()].join(' ')}:`, outcomes);
      },
    );
  }
}

sweep.run();
