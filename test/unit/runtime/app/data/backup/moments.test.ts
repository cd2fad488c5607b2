/** The stored form of moments, and the conditional writes of a folder. */

import { join } from 'node:path';
import { FolderLocation } from '../../../../../../runtime/app/data/continuous-backup/folder-location.ts';
import {
  basesFor,
  blockName,
  encodeMoment,
  readMoments,
  type StoredFile,
  type StoredMoment,
} from '../../../../../../runtime/app/data/continuous-backup/moments.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('app/data/backup/moments');

const EMPTY: StoredFile = { copies: [], stamp: '', blocks: [], tail: Buffer.alloc(0) };

class Objects extends FolderLocation {
  readonly bodies = new Map<string, Buffer>();
  reads = 0;

  override async get(name: string): Promise<Buffer | null> {
    this.reads += 1;
    return this.bodies.get(name) ?? null;
  }
}

t(
  'each of 600 random moments reads back as it was, from a few dozen objects, also when a new writer continues',
  async () => {
    const [random, objects] = [new Prng(1), new Objects('memory')];
    const files = new Map<string, StoredFile>();
    let moments: readonly StoredMoment[] = [];
    for (let step = 0; step < 600; step += 1) {
      const path = `events/${Math.floor(random.unit() * 4)}`;
      const [file = EMPTY, bytes, choice] = [files.get(path), Buffer.from(`${step},`), random.unit()];
      const block = { name: blockName(step, bytes), bytes: bytes.length };
      if (choice < 0.05) files.delete(path);
      else if (choice < 0.1) files.set(path, { ...EMPTY, blocks: file.blocks.slice(0, 1), tail: bytes });
      else if (choice < 0.2) files.set(path, { ...EMPTY, blocks: [...file.blocks, block] });
      else files.set(path, { ...file, tail: Buffer.concat([file.tail, bytes]) });
      const ends = new Map(
        step % 7 === 0 ? [] : [['events/a/0', { folder: 'events/a/0', topicId: 'a', endOffset: step >> 2 }]],
      );
      const contents = { origin: 'test', zxid: String(step), files: new Map(files), ends };
      const { name, body } = encodeMoment(contents, {
        number: step + 1,
        timeMs: step,
        step,
        base: basesFor(step, moments).at(-1),
      });
      objects.bodies.set(name, body);
      objects.reads = 0;
      moments = await readMoments(objects, name);
      assert.equal(moments.at(-1), { name, step, ...contents });
      const digits = [...step.toString(16)].reduce((sum, digit) => sum + Number.parseInt(digit, 16), 0);
      assert.is(objects.reads, 1 + digits);
    }
  },
);

t('a moment with a path that leads out of the directory is refused', async () => {
  const objects = new Objects('memory');
  const contents = { origin: 'test', zxid: '1', files: new Map([['../outside', EMPTY]]), ends: new Map() };
  const { name, body } = encodeMoment(contents, { number: 1, timeMs: 1, step: 0, base: undefined });
  objects.bodies.set(name, body);
  await assert.rejects(() => readMoments(objects, name), /is invalid/);
});

t(
  "of writers that replace the same version of a folder's head, one succeeds, and an old version never does",
  async () => {
    const directory = makeTemporaryDirectory('head');
    try {
      const folder = new FolderLocation(join(directory.path, 'backup'));
      const tags: (string | null)[] = [null];
      for (let round = 0; round < 3; round += 1) {
        const bodies = ['a', 'b', 'c'];
        const results = await Promise.all(
          bodies.map((body) => folder.replaceHead(Buffer.from(body), tags.at(-1) ?? null)),
        );
        const head = await folder.readHead();
        assert.equal(
          bodies.filter((_, at) => results[at] !== null),
          [head?.body.toString()],
        );
        for (const tag of tags) assert.is(await folder.replaceHead(Buffer.from('late'), tag), null);
        tags.push(head?.tag ?? null);
      }
    } finally {
      directory.remove();
    }
  },
);

t.run();
