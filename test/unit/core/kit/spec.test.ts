/** core/SPEC.md and the code speak of the same numbers. */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../../../runtime/kit/own-files.ts';
import { listProjectFiles } from '../../../support/source-graph.ts';
import { assert, suite } from '../../../support/suite.ts';

const root = fileURLToPath(packageUrl(''));
const specText = readFileSync(`${root}/core/SPEC.md`, 'utf8');
const defined = [...specText.matchAll(/^\| ([AIDG]\d+) \|/gm)].map(([, number]) => number ?? '');
const sources = listProjectFiles(root)
  .filter((path) => /^(core|test\/simulation)\/.*\.ts$/.test(path))
  .map((path) => ({ path, text: readFileSync(`${root}/${path}`, 'utf8') }));

const spec = suite('spec');

spec('numbers each entry once, without a gap', () => {
  for (const kind of ['A', 'I', 'D', 'G']) {
    const numbers = defined.filter((number) => number.startsWith(kind)).map((number) => Number(number.slice(1)));
    assert.ok(numbers.length > 5, kind);
    assert.equal(
      numbers.sort((a, b) => a - b),
      numbers.map((_, index) => index + 1),
      kind,
    );
  }
});

spec('gives each rule on events one number and a name, and has every such rule that the product cites', () => {
  const rules = [...specText.matchAll(/^\| (E\d+) \| (\*\*.+?\.\*\* )?/gm)];
  const numbers = rules.map(([, number]) => number);
  const unnamed = rules.filter(([, , name]) => name === undefined).map(([, number]) => number);
  assert.equal([unnamed, numbers], [[], [...new Set(numbers)]]);
  const unknown = listProjectFiles(root)
    .filter((path) => /^((core|runtime|plugins)\/.*\.(ts|md)|ARCHITECTURE\.md)$/.test(path))
    .flatMap((path) =>
      [...readFileSync(`${root}/${path}`, 'utf8').matchAll(/\bE\d{1,3}\b/g)]
        .filter(([number]) => !numbers.includes(number))
        .map(([number]) => `${path}: ${number}`),
    );
  assert.equal(unknown, []);
});

spec('names files that exist, each so that only one can be meant', () => {
  const files = listProjectFiles(root);
  const named = [...specText.matchAll(/`([\w/.-]+\.ts)`/g)].map(([, name = '']) => name);
  assert.ok(named.length > 50);
  assert.equal(
    named.filter((name) => files.filter((path) => path.endsWith(`/${name}`)).length !== 1),
    [],
  );
});

spec('holds every number that a claim, a comment or the page itself refers to', () => {
  const text = [...sources, { path: 'core/SPEC.md', text: specText }];
  const unknown = text.flatMap((file) =>
    [...file.text.matchAll(/\b([AIDG]\d{1,2})\b(?=[:,;.)|]| to | and | is | has )/g)]
      .filter(([, number]) => !defined.includes(number ?? ''))
      .map(([, number]) => `${file.path}: ${number}`),
  );
  assert.equal(unknown, []);
});

spec('says of each invariant that the simulation checks where it stands in a claim', () => {
  const claimed = new Set(
    sources.flatMap(({ text }) => [...text.matchAll(/['`](I\d+): /g)].map(([, number]) => number ?? '')),
  );
  const rows = [...specText.matchAll(/^\| (I\d+) \|.*\|([^|]*)\|$/gm)];
  const missing = rows.filter(
    ([, number, checks]) => /\b(sim|zab|inv)\b/.test(checks ?? '') && !claimed.has(number ?? ''),
  );
  assert.equal(
    missing.map(([, number]) => number),
    // These follow from the others that the agreement checker states.
    ['I3', 'I5', 'I6'],
  );
});

spec.run();
