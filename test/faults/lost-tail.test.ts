/** A single replica loses the end of its log, while the topics keep everything (E392). */

import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { verifyDirectory } from '../../runtime/app/data/directory/verify-directory.ts';
import { depositConfig, KEYS, requestAll } from '../kills/deposits.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/lost tail');
const directory = makeTemporaryDirectory('lost-tail');
const whole = join(directory.path, 'whole');
const ROUNDS = 4;
/** The last partitions stay empty, so they have no files. */
const configOf = (dataDir: string) => ({ ...depositConfig(dataDir), topics: { deposits: { partitions: 8 } } });

t.before(async () => {
  const runtime = await start({ config: configOf(whole), log: () => undefined });
  for (let round = 0; round < ROUNDS; round += 1) await requestAll(runtime, round % 2 ? 'announced' : 'deposit');
  await runtime.stop();
});
t.after(() => directory.remove());

function cutBefore(text: string) {
  return (file: string): void => {
    const at = readFileSync(file).indexOf(text);
    assert.ok(at > 0, `the log has no ${text}`);
    truncateSync(file, at);
  };
}

const DAMAGE: Readonly<Record<string, (file: string) => void>> = {
  'has a zeroed sector'(file) {
    const bytes = readFileSync(file);
    const at = bytes.indexOf('/threadkeeper/transactions/') & ~511;
    writeFileSync(file, bytes.fill(0, at, at + 512));
  },
  'ends before the first transaction': cutBefore('/threadkeeper/transactions/'),
  'ends before the record that the pipeline has state': cutBefore('/own-topics/account.state'),
  'ends before the first offset': cutBefore('notesFrom'),
  'is missing': (file) => rmSync(file),
};

for (const [name, damage] of Object.entries(DAMAGE)) {
  t(`a log that ${name} is refused, and the way out counts nothing twice`, async () => {
    const dataDir = join(directory.path, name.replaceAll(' ', '-'));
    cpSync(whole, dataDir, { recursive: true });
    const history = join(dataDir, 'version-2');
    damage(join(history, readdirSync(history).find((file) => file.startsWith('log.')) ?? ''));
    const { findings } = verifyDirectory({ directory: dataDir, logDirectory: dataDir, onProgress: () => undefined });
    const [, mark = ''] = /delete (\S+):/.exec(findings.find(({ level }) => level === 'damage')?.problem ?? '') ?? [];
    const lines: string[] = [];
    const run = () => start({ config: configOf(dataDir), log: (_, text) => lines.push(text) });
    await assert.rejects(run, /at the last stop\. To start without a backup, delete /);
    rmSync(mark);
    for (const more of [1, 2]) {
      const runtime = await run();
      try {
        await requestAll(runtime, 'deposit');
        assert.equal(await requestAll(runtime, 'read'), Array(KEYS.length).fill(ROUNDS + more));
      } finally {
        await runtime.close();
      }
      assert.is(
        lines.splice(0).some((line) => line.includes('the ensemble has lost writes')),
        more === 1,
      );
    }
  });
}

t.run();
