/** Power failures under an owner with a journal: what it has acknowledged is there afterwards, at its offset. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { JOURNAL_FOLDER } from '../../core/events/log/journal-record.ts';
import { Journal } from '../../runtime/events/broker/journal.ts';
import { replayJournals } from '../../runtime/events/broker/journal-replay.ts';
import { type SyncedPartition, SyncRounds } from '../../runtime/events/broker/sync-rounds.ts';
import type { PartitionLog } from '../../runtime/events/storage/partition/partition-log.ts';
import { memoryFileSystem } from '../../runtime/events/storage/segments/memory-file-system.ts';
import type { FileSystem } from '../../runtime/kit/files/file-system.ts';
import { Prng } from '../simulation/prng.ts';
import { CrashDisk } from '../support/crash-disk.ts';
import { batch, contentOf, openLog, store } from '../support/partition-records.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/journal: power failures');

const ACTS = 'round round round round round round tick tick clean move die'.split(' ');
const PARTITIONS = [0, 1, 2];

interface Owner {
  readonly files: FileSystem;
  readonly journal: Journal;
  readonly rounds: SyncRounds;
  readonly homes: SyncedPartition[];
}

class World {
  readonly prng: Prng;
  readonly disk: CrashDisk;
  /** Starts at which the replay made a segment longer. */
  savedByReplay = 0;
  readonly #cleanup: 'delete' | 'compact';
  /** By partition: `offset key=number`, ascending. */
  readonly #promised = PARTITIONS.map((): string[] => []);
  #owner: Owner | null = null;
  #epoch = 1;
  #owners = 0;
  #count = 0;

  constructor(seed: number, cleanup: 'delete' | 'compact') {
    this.prng = new Prng(seed);
    this.disk = new CrashDisk(this.prng.fork());
    this.#cleanup = cleanup;
  }

  async start(): Promise<void> {
    const files = this.disk.files();
    const sizeBefore = segmentBytes(files);
    await replayJournals('', {
      directory: '/events',
      files,
      warn: (text) => assert.match(text, /cannot be read at byte/),
    });
    if (segmentBytes(files) > sizeBefore) this.savedByReplay += 1;
    this.#owners += 1;
    const journal = journalOf(files, `1.${this.#owners}`);
    const owner: Owner = { files, journal, rounds: new SyncRounds(journal), homes: [] };
    this.#owner = owner;
    for (const partition of PARTITIONS) await this.#open(owner, partition);
  }

  /** The machine starts again: with the same owner, or another one. */
  async restart(): Promise<void> {
    this.disk.restart();
    if (this.prng.chance(0.5)) this.#epoch += 1;
    // The power may fail again at once.
    if (this.prng.chance(0.3)) this.disk.crashAt = this.disk.steps + this.prng.between(1, 30);
    await this.untilDown(() => this.start());
    this.disk.crashAt = Number.POSITIVE_INFINITY;
    if (this.disk.isDown) await this.restart();
  }

  async untilDown(act: () => Promise<void>): Promise<void> {
    try {
      await act();
    } catch (error) {
      if (!this.disk.isDown) throw error;
    }
  }

  async act(): Promise<void> {
    const owner = this.#owner as Owner;
    const home = this.prng.pick(owner.homes);
    switch (this.prng.pick(ACTS)) {
      case 'round':
        await Promise.all(owner.homes.filter(() => this.prng.chance(0.8)).map((one) => this.#write(owner, one)));
        return;
      case 'tick':
        return owner.journal.tick();
      case 'clean':
        for (let slice = 0; slice < 12; slice++) {
          home.log.clean();
          await nextTurn();
        }
        return;
      case 'move':
        await home.log.close();
        this.#epoch += 1;
        return await this.#open(owner, home.partition);
      default:
        owner.journal.keep();
        await owner.journal.empty();
        this.#epoch += 1;
        return await this.start();
    }
  }

  check(when: string): void {
    for (const { partition, log } of this.#owner?.homes ?? []) {
      const seen = contentOf(log);
      const promised = this.#promised[partition] ?? [];
      const isReplaced = (line: string): boolean =>
        seen.some((later) => keyIn(later) === keyIn(line) && Number.parseInt(later, 10) > Number.parseInt(line, 10));
      const missing = promised.filter(
        (line) => !seen.includes(line) && !(this.#cleanup === 'compact' && isReplaced(line)),
      );
      assert.equal(missing, [], `${when}, partition ${partition}`);
    }
  }

  async #open({ files, journal, homes }: Owner, partition: number): Promise<void> {
    const log = await openLog({
      directory: `/events/t/${partition}`,
      files,
      epoch: this.#epoch,
      onJournalNeeded: () => journal.keep(),
      settings: {
        segmentBytesMax: 1500,
        preallocateBytes: 0,
        cleanup: this.#cleanup,
        retentionMs: null,
        dirtyRatioMin: 0.1,
      },
    });
    homes[partition] = homeOf(partition, log);
  }

  async #write({ rounds }: Owner, home: SyncedPartition): Promise<void> {
    this.#count += 1;
    const key = `k${this.prng.below(4)}`;
    const value = `${key}=${this.#count}${'.'.repeat(this.prng.below(300))}`;
    const { first } = home.log.append(batch([{ key, value }]), 'client');
    const failure = await new Promise((resolve) => rounds.afterSync(home, resolve));
    if (failure !== null) throw failure;
    this.#promised[home.partition]?.push(`${first} ${value}`);
  }
}

function journalOf(files: FileSystem, name: string): Journal {
  const directory = `/events/${JOURNAL_FOLDER}`;
  const journal: Journal = new Journal({
    directory,
    name,
    files,
    warn: () => undefined,
    onFailed: () => journal.keep(),
  });
  return journal;
}

function homeOf(partition: number, log: PartitionLog): SyncedPartition {
  return { topic: 't', partition, log, waitsForDisk: true, onSynced: () => undefined };
}

function keyIn(line: string): string | undefined {
  return / (k\d)=/.exec(line)?.[1];
}

function segmentBytes(files: FileSystem): number {
  let bytes = 0;
  for (const directory of PARTITIONS.map((partition) => `/events/t/${partition}`)) {
    for (const name of files.list(directory).filter((one) => one.endsWith('.log'))) {
      const fd = files.open(`${directory}/${name}`, 'read');
      bytes += files.size(fd);
      files.close(fd);
    }
  }
  return bytes;
}

for (const cleanup of ['delete', 'compact'] as const) {
  t(`wherever the power fails, what was acknowledged is there (cleanup: ${cleanup})`, async () => {
    let savedByReplay = 0;
    for (const seed of seedsToPlay(8)) {
      const world = new World(seed, cleanup);
      await world.start();
      for (let life = 1; life <= 8; life++) {
        world.disk.crashAt = world.disk.steps + world.prng.between(1, 300);
        while (!world.disk.isDown) await world.untilDown(() => world.act());
        await world.restart();
        world.check(`seed ${seed}, life ${life}`);
      }
      savedByReplay += world.savedByReplay;
    }
    assert.ok(savedByReplay > 0, 'some events were in the journal alone');
  });
}

t(
  'the journal of a replaced owner does not reach a segment that its successor has made under the same name',
  async () => {
    const files = memoryFileSystem();
    const open = (partition: number, epoch: number) => openLog({ files, directory: `/events/t/${partition}`, epoch });
    const [old, other] = [await open(0, 1), await open(1, 1)];
    const rounds = new SyncRounds(journalOf(files, '1.old'));
    const write = (word: string) =>
      Promise.all(
        [old, other].map((log, partition) => {
          log.append(batch([word]), 'client');
          return new Promise((resolve) => rounds.afterSync(homeOf(partition, log), resolve));
        }),
      );
    await write('first');
    // An empty segment keeps the next offset.
    old.removeBefore(1);
    old.clean();
    old.clean();
    const next = await open(0, 2);
    await store(next, batch(['new-1']), batch(['new-2']));
    await write('OLD-1');
    await write('OLD-2');
    await replayJournals('1.', { directory: '/events', files, warn: assert.unreachable });
    await next.close();
    assert.equal(contentOf(await open(0, 2)), ['1 new-1', '2 new-2']);
  },
);

t.run();
