/** 0.1.4 has replayed a file without a checkpoint, so the first start of this release has to ask what to do with it. */

import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { propertiesOf } from '../../core/kit/properties.ts';
import { eventually } from '../support/eventually.ts';
import { builtRelease, entryFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('release/replayed-files', { timeoutMs: 200_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(RELEASES['0.1.4']) };
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

function site() {
  const { path: cwd, remove } = makeTemporaryDirectory('replayed-files');
  cleanUps.push(remove);
  writeFileSync(join(cwd, 'rows.csv'), 'time,v\n2020-01-01,a\n2020-01-01,b\n');
  /** Runs a release until its generator has ended. @returns the values that the handler has got */
  const turn = async (age: keyof typeof ROOTS, propagator: string, options: object = {}): Promise<string> => {
    const { start }: typeof import('threadkeeper') = await import(pathToFileURL(entryFile(ROOTS[age], '.')).href);
    const seen: unknown[] = [];
    const generator = { use: 'replay', options: { file: 'rows.csv', type: 'row', ...options } };
    const handler = ({ data }: { readonly data?: unknown }) => void seen.push(propertiesOf(data).v);
    const pipelines = [{ name: 'rows', topic: 'rows', generator, handler }];
    const config = { ensemble: { replicas: 1, clientPort: 0, dataDir: 'data' }, propagator, pipelines };
    const runtime = await start({ config, cwd, env: {}, log: () => undefined });
    cleanUps.push(() => runtime.close());
    await eventually(() => runtime.pipelines.status().pipelines[0]?.generator === 'ended');
    await runtime.catchUp('rows');
    await runtime.stop();
    return seen.join('');
  };
  return { turn, append: (rows: string) => appendFileSync(join(cwd, 'rows.csv'), rows) };
}

for (const [ifReplayed, emitted] of Object.entries({ skip: '', repeat: 'ab' })) {
  t(`the start refuses until ifReplayed is set, and ${ifReplayed} counts once`, async () => {
    const { turn, append } = site();
    assert.is(await turn('old', 'log'), 'ab');
    await assert.rejects(
      turn('new', 'log'),
      /pipeline rows: generator.options.ifReplayed: expected "skip" .* "repeat"/,
    );
    assert.is(await turn('new', 'log', { ifReplayed }), emitted);
    assert.is(await turn('new', 'log', { ifReplayed }), '');
    append('2020-01-01,c\n');
    assert.is(await turn('new', 'log'), 'c');
  });
}

t('a topic in memory gets the file at each start, and once more when it moves to disk', async () => {
  const { turn } = site();
  assert.is(await turn('old', 'memory'), 'ab');
  assert.equal([await turn('new', 'log'), await turn('new', 'log')], ['ab', '']);
  const other = site();
  assert.equal([await other.turn('new', 'memory'), await other.turn('new', 'memory')], ['ab', 'ab']);
});

t.run();
