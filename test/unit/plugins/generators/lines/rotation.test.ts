import {
  appendFileSync,
  copyFileSync,
  mkdirSync,
  readFileSync,
  renameSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import promises, { type FileHandle, open } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { UndecodedEvent } from '../../../../../core/events/envelope/envelope.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { eventually } from '../../../../support/eventually.ts';
import { RotatedLog } from '../../../../support/rotated-log.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';
import { type FollowedFiles, follow } from './followed-files.ts';

const rotation = suite('plugins/generators/lines: rotation');

const directory = makeTemporaryDirectory('rotation');
rotation.after(() => directory.remove());

/** What lasts 5 seconds lasts 50 ms here. */
const SPEED = 100;
const DIRECTORY = { path: '.', from: 'start' };
const FILE = { path: 'app.log', from: 'start' };

let places = 0;

function place(): { readonly path: string; readonly at: (name: string) => string } {
  places += 1;
  const path = join(directory.path, String(places));
  mkdirSync(path);
  return { path, at: (name) => join(path, name) };
}

/** Ends it once it has had the time to read something twice. */
async function finish(following: FollowedFiles): Promise<readonly unknown[]> {
  await following.untilWaiting();
  await following.untilWaiting();
  await following.stop();
  return following.lines;
}

for (const [mode, options] of [
  ['a directory', DIRECTORY],
  ['a file', FILE],
] as const) {
  rotation(`following ${mode}, copytruncate costs no line and repeats none`, async () => {
    const { path, at } = place();
    writeFileSync(at('app.log'), '1\n2\n');
    const following = await follow(path, options, { speed: SPEED });
    await following.until(2);
    appendFileSync(at('app.log'), '3\n');
    copyFileSync(at('app.log'), at('app.log.1'));
    truncateSync(at('app.log'));
    appendFileSync(at('app.log'), '4\n5\n6\n7\n');
    await following.until(7);
    assert.equal([...(await finish(following))].sort(), ['1', '2', '3', '4', '5', '6', '7']);
  });

  rotation(`following ${mode}, what was copied and emptied while nobody followed is read from the copy`, async () => {
    const { path, at } = place();
    writeFileSync(at('app.log'), '1\n2\n');
    const first = await follow(path, options, { speed: SPEED });
    await first.until(2);
    const checkpoint = await first.stop();
    appendFileSync(at('app.log'), '3\n');
    copyFileSync(at('app.log'), at('app.log.1'));
    truncateSync(at('app.log'));
    appendFileSync(at('app.log'), '4\n5\n6\n7\n');
    const second = await follow(path, options, { checkpoint, speed: SPEED });
    await second.until(5);
    assert.equal([...(await finish(second))].sort(), ['3', '4', '5', '6', '7']);
  });

  rotation(`following ${mode}, the last line of a renamed file counts without a line feed`, async () => {
    const { path, at } = place();
    writeFileSync(at('app.log'), '1\n2');
    const following = await follow(path, options, { speed: SPEED });
    await following.until(1);
    renameSync(at('app.log'), at('app.log.1'));
    writeFileSync(at('app.log'), '3\n');
    await following.until(3);
    assert.equal([...(await finish(following))].sort(), ['1', '2', '3']);
  });
}

rotation('ignores compressed backups', async () => {
  const { path, at } = place();
  writeFileSync(at('app.log'), '1\n');
  const following = await follow(path, DIRECTORY, { speed: SPEED });
  await following.until(1);
  renameSync(at('app.log'), at('app.log.1'));
  writeFileSync(at('app.log'), '2\n');
  await following.until(2);
  writeFileSync(
    at('app.log.2.gz'),
    gzipSync(Buffer.concat([readFileSync(at('app.log.1')), Buffer.alloc(5000, 'a\nb')])),
  );
  writeFileSync(at('app.log-20260131.zst'), 'a\nb\n');
  assert.equal(await finish(following), ['1', '2']);
});

rotation('a file that is rewritten in place is read from its beginning, even if it is longer than before', async () => {
  const { path, at } = place();
  writeFileSync(at('app.log'), 'one\n');
  const first = await follow(path, FILE, { speed: SPEED });
  await first.until(1);
  writeFileSync(at('app.log'), 'two\nthree\n');
  await first.until(3);
  const checkpoint = await first.stop();
  writeFileSync(at('app.log'), 'four\nfive\nsix\n');
  const second = await follow(path, FILE, { checkpoint, speed: SPEED });
  await second.until(3);
  assert.equal([...first.lines, ...(await finish(second))], ['one', 'two', 'three', 'four', 'five', 'six']);
});

rotation('a hole that a writer leaves in an emptied file is not part of a line', async () => {
  const { path, at } = place();
  const writer: FileHandle = await open(at('app.log'), 'w');
  try {
    await writer.write('1\n2\n');
    const following = await follow(path, FILE, { speed: SPEED });
    await following.until(2);
    copyFileSync(at('app.log'), at('app.log.1'));
    truncateSync(at('app.log'));
    await writer.write('3\n');
    await following.until(3);
    assert.equal(await finish(following), ['1', '2', '3']);
  } finally {
    await writer.close();
  }
});

rotation('a last line without a line feed counts once the file is quiet, even in another encoding', async () => {
  const { path, at } = place();
  writeFileSync(at('app.log'), Buffer.from('Ende\nZoë', 'latin1'));
  const following = await follow(path, FILE, { speed: SPEED });
  await following.until(2);
  const reason = 'app.log, the line at byte 5: expected text in UTF-8, found another encoding: set encoding';
  assert.equal(await finish(following), ['Ende', new UndecodedEvent({ data_base64: 'Wm/r' }, reason)]);
});

rotation('files with the same content are read separately', async () => {
  const { path, at } = place();
  writeFileSync(at('job-1.json'), '"ok"\n');
  const following = await follow(path, DIRECTORY, { speed: SPEED });
  await following.until(1);
  writeFileSync(at('job-2.json'), '"ok"\n');
  writeFileSync(at('job.json'), '"ok"\n');
  await following.until(3);
  assert.equal(await finish(following), ['"ok"', '"ok"', '"ok"']);
});

rotation('a checkpoint of an earlier version still applies, and old backups are not read', async () => {
  const { path, at } = place();
  writeFileSync(at('app.log.1'), 'old\n');
  writeFileSync(at('app.log'), '1\n2\n');
  const { dev, ino, birthtimeNs } = statSync(at('app.log'), { bigint: true });
  const checkpoint = { [`${dev}:${ino}:${birthtimeNs}`]: 2 };
  const following = await follow(path, FILE, { checkpoint, speed: SPEED });
  await following.until(1);
  assert.equal(await finish(following), ['2']);
});

/** As on file systems without birth times, where Node.js gives the time of the last change instead. @returns how to end that */
async function hideBirthTimes(file: string): Promise<() => void> {
  const handle = await open(file);
  const handles: FileHandle = Object.getPrototypeOf(handle);
  await handle.close();
  const originals = [promises, handles].map((owner) => ({ owner, stat: owner.stat }));
  const replace = (owner: object, stat: unknown): void => {
    Object.assign(owner, { stat });
    syncBuiltinESMExports();
  };
  for (const { owner, stat } of originals) {
    replace(owner, async function (this: unknown, ...args: unknown[]) {
      const stats = await Reflect.apply(stat, this, args);
      return Object.assign(stats, { birthtimeMs: stats.ctimeMs, birthtimeNs: stats.ctimeNs });
    });
  }
  return () => {
    for (const { owner, stat } of originals) replace(owner, stat);
  };
}

rotation('on a file system without birth times, a file that grows is the same file', async () => {
  const { path, at } = place();
  writeFileSync(at('app.log'), '1\n');
  const showBirthTimes = await hideBirthTimes(at('app.log'));
  try {
    const first = await follow(path, FILE, { speed: SPEED });
    await first.until(1);
    appendFileSync(at('app.log'), '2\n');
    await first.until(2);
    const checkpoint = await first.stop();
    appendFileSync(at('app.log'), '3\n');
    const second = await follow(path, FILE, { checkpoint, speed: SPEED });
    await second.until(1);
    assert.equal([...first.lines, ...(await finish(second))], ['1', '2', '3']);
  } finally {
    showBirthTimes();
  }
});

rotation('a file that reuses the inode of a deleted log is not taken for it', async () => {
  const { path, at } = place();
  writeFileSync(at('notes.txt'), 'private\nvery\n');
  writeFileSync(at('app.log'), 'log\n');
  const { dev, ino } = statSync(at('notes.txt'), { bigint: true });
  for (const position of [0, 4]) {
    const following = await follow(path, FILE, {
      checkpoint: { [`${dev}:${ino}`]: [position, 'a', 'b'] },
      speed: SPEED,
    });
    await following.until(1);
    assert.equal(await finish(following), ['log']);
  }
});

type Step = (log: RotatedLog, prng: Prng) => void;

/** What happens to any log. */
const STEPS: Readonly<Record<string, Step>> = {
  append: (log, prng) => log.append(1 + prng.below(4)),
  'append more': (log, prng) => log.append(1 + prng.below(60)),
  truncate: (log) => log.truncate(),
  rewrite: (log, prng) => log.rewrite(1 + prng.below(20)),
  compress: (log) => log.compress(),
  remove: (log) => log.remove(),
};

/** And how it is rotated: always in the same way. */
const ROTATIONS: readonly Readonly<Record<string, Step>>[] = [
  { rename: (log) => log.rename(), 'append late': (log, prng) => log.appendLate(1 + prng.below(3)) },
  { 'rename to date': (log) => log.renameToDate(), 'append late': (log, prng) => log.appendLate(1 + prng.below(3)) },
  { copy: (log) => log.copy() },
];

/** Plays steps by chance, restarts between some of them, and compares the lines received with those written. */
async function play(seed: number, options: Readonly<Record<string, unknown>>): Promise<void> {
  const prng = new Prng(seed);
  const steps = { ...STEPS, ...prng.pick(ROTATIONS) };
  const { path } = place();
  const log = new RotatedLog(path);
  const transcript: string[] = [];
  const received: unknown[] = [];
  const destroyed = new Set<string>();
  log.append(1);
  let following: FollowedFiles | null = await follow(path, options, { speed: SPEED });
  await following.until(1);
  let checkpoint: unknown = null;
  const stop = async (): Promise<void> => {
    if (following === null) return;
    checkpoint = await following.stop();
    received.push(...following.lines);
    following = null;
  };
  for (let count = 0; count < 30; count += 1) {
    // What is copied is emptied next, if only after a few more lines.
    const isCopying = transcript.includes('copy') && !isEmptied(transcript);
    const name = prng.pick(isCopying ? ['append', 'truncate', 'truncate'] : Object.keys(steps));
    // A log that is copied and removed while nobody follows it is read again from its copy: docs/appendix/built-in-plugins.md.
    if (name === 'remove' && following === null) continue;
    if (name === 'remove') await following?.untilWaiting();
    const before = log.lines;
    steps[name]?.(log, prng);
    transcript.push(name);
    // Whatever is in no file any more is known to a follower that was quick enough, and to no other.
    for (const line of before) if (!log.lines.has(line)) destroyed.add(line);
    if (prng.below(4) === 0) {
      transcript.push(following === null ? 'start' : 'stop');
      if (following === null) following = await follow(path, options, { checkpoint, speed: SPEED });
      else await stop();
    } else if (prng.below(3) === 0) {
      transcript.push('wait');
      await following?.untilWaiting();
    }
  }
  following ??= await follow(path, options, { checkpoint, speed: SPEED });
  const last = following;
  const missing = () =>
    [...log.lines].filter((line) => !destroyed.has(line) && !received.includes(line) && !last.lines.includes(line));
  const report = () => `seed ${seed}: ${transcript.join(', ')}`;
  await eventually(() => missing().length === 0).catch(() => {});
  await last.untilWaiting();
  const lost = missing();
  await stop();
  log.close();
  const repeated = received.filter((line, index) => received.indexOf(line) !== index);
  assert.equal({ lost, repeated }, { lost: [], repeated: [] }, report());
}

const isEmptied = (transcript: readonly string[]): boolean =>
  transcript.lastIndexOf('truncate') > transcript.lastIndexOf('copy');

for (const [mode, options] of [
  ['a directory', DIRECTORY],
  ['a file', FILE],
] as const) {
  rotation(
    `following ${mode}, every line arrives once, whatever is done to the files and whenever it restarts`,
    async () => {
      for (const seed of seedsToPlay(8)) await play(seed, options);
    },
  );
}

rotation.run();
