// timeout: 900s
/** Each kind of step and each operator continues the open state of the last release (E122). interop/open-streams has the same on Apache Kafka. */

import { suite } from '../support/suite.ts';
import { checkKilledSplits, checkUpgrade, ENDINGS, ON_LOG } from './open-streams/story.ts';

const t = suite('release/open-streams', { timeoutMs: 400_000 });

for (const ending of ENDINGS)
  t(`after a ${ending} of the last release, all results are as if it had continued`, () =>
    checkUpgrade(ON_LOG, ending),
  );

t('a kill while its groups of waiting values are split loses and repeats nothing', () => checkKilledSplits(ON_LOG));

t.run();
