/** The API reference of commit 7561a5d lists these members. They are `@internal` now, so the comparison of types does not see them. */

import { Runtime } from '../../../../../runtime/app/assembly/runtime.ts';
import { Pipelines } from '../../../../../runtime/pipelines/pipelines.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('compat/listed members');

const LISTED = [
  [Runtime, 'addEntryPoint compare connections handOverBackup momentKeeper watchers'],
  [Pipelines, 'betweenReloads emittedTo endHold followPauses hasState heldFor hold keysWithTimeline lend withdraw'],
] as const;

for (const [{ name, prototype }, members] of LISTED) {
  t(`${name} still has them`, () => {
    const missing = members.split(' ').filter((member) => !(member in prototype));
    assert.equal(missing, []);
  });
}

t.run();
