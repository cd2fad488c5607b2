/**
 * The manual of a door as tests: every public function has an example, and every example runs. A door joins with one file:
 *
 *     doorExamples({ name: './client', path: 'runtime/client/index.ts', documents: ['runtime/client/'] }, stage);
 */

import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { readDoor } from './doc-examples/read-entry-point.ts';
import { type ExampleNames, runExample } from './doc-examples/run-example.ts';
import { assert, suite } from './suite.ts';

export interface Door {
  /** As in package.json's `exports`. */
  readonly name: string;
  /** Of its source, from the project's root. */
  readonly path: string;
  /** Prefixes of the sources whose every public function must have an example, which is run here. Others are another door's. */
  readonly documents: readonly string[];
}

/** Where examples take place. */
export interface Stage {
  start(): Promise<void>;
  stop(): Promise<void>;
  /** Prepares a place for one example alone, with what its code names; `close` ends what it left open. */
  open(index: number, code: string): Promise<ExampleNames & { close(): Promise<void> }>;
}

export function doorExamples({ name, path, documents }: Door, stage: Stage): void {
  const root = fileURLToPath(packageUrl(''));
  const members = readDoor(root, path).filter(({ file }) => documents.some((prefix) => file.startsWith(prefix)));
  const t = suite(`examples of door ${name}`);
  t.before(() => stage.start());
  t.after(() => stage.stop());

  t('every public function has an example', () => {
    assert.ok(members.length > 0, `${path} shows no function of ${documents.join(' or ')}`);
    assert.equal(
      members
        .filter(({ examples, isInternal }) => examples.length === 0 && !isInternal)
        .map((member) => `${member.file}: ${member.name}`),
      [],
    );
  });

  let index = 0;
  for (const member of members) {
    for (const example of member.examples) {
      index += 1;
      const place = index;
      t(`${example.file}:${example.line}: ${member.name} does what its example says`, async () => {
        const { close, ...names } = await stage.open(place, example.code);
        try {
          await runExample(example, names);
        } finally {
          await close();
        }
      });
    }
  }
  t.run();
}
