import { systemClock } from '../../../../../../runtime/events/shared/seams.ts';
import { isTurnOver } from '../../../../../../runtime/kit/take-turn.ts';
import type { CheckedPipeline } from '../../../../../../runtime/pipelines/base/config/check-pipelines.ts';
import { codeDigestOf } from '../../../../../../runtime/pipelines/base/config/step-facts.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { withThreadTime } from '../../../../../support/thread-time.ts';

const t = suite('pipelines/config/step-facts');

t("lets the host in while it reads a handler's files", async () => {
  const handler = { step: { name: 'own', source: { url: import.meta.url } } };
  const checked = { config: { operators: [] }, operators: [], handler } as unknown as CheckedPipeline;
  await withThreadTime(async (spend) => {
    const seen: string[] = [];
    setImmediate(() => seen.push('host'));
    assert.not.ok(isTurnOver());
    spend(15);
    await codeDigestOf(checked, systemClock);
    assert.equal(seen, ['host']);
  });
});

t.run();
