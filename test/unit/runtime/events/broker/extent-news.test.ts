/** When an owner tells the event log how far a partition reaches. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { ExtentNews, type ExtentReport, IGNORED_MAX } from '../../../../../runtime/events/broker/extent-news.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/event-log/owner/extent-news');

function begin() {
  const log = { startOffset: 0, stableOffset: 0 };
  const reports: ExtentReport[] = [];
  const news = new ExtentNews(log, (report) => reports.push(report));
  const grow = (): void => {
    log.stableOffset += 1;
    news.onMoved();
  };
  const growInTurns = async (count: number): Promise<void> => {
    for (let index = 0; index < count; index++) {
      grow();
      await nextTurn();
    }
  };
  return { news, reports, grow, growInTurns };
}

t('reports come in every turn while the event log asks for the partition', async () => {
  const { news, reports, growInTurns } = begin();
  for (let round = 0; round < 3; round++) {
    await growInTurns(IGNORED_MAX - 1);
    news.onAsked();
  }
  assert.is(reports.length, 3 * (IGNORED_MAX - 1));
  assert.ok(reports.every(({ isSpaced }) => !isSpaced));
});

t('a report announces that the next ones are spaced out, and the last change is still reported', async () => {
  const { reports, growInTurns } = begin();
  await growInTurns(IGNORED_MAX);
  assert.equal(reports.splice(0).at(-1), { start: 0, stable: IGNORED_MAX, isSpaced: true });
  await growInTurns(IGNORED_MAX);
  await eventually(() => reports.at(-1)?.stable === 2 * IGNORED_MAX);
  assert.ok(reports.length < IGNORED_MAX);
  assert.ok(reports.every(({ isSpaced }) => isSpaced));
});

t('a request of the event log brings a report that was held back, in the same turn', async () => {
  const { news, reports, grow, growInTurns } = begin();
  await growInTurns(IGNORED_MAX);
  grow();
  news.onAsked();
  await nextTurn();
  assert.equal(reports.at(-1), { start: 0, stable: IGNORED_MAX + 1, isSpaced: false });
});

t('what the answer to its own batch has told the event log is not reported', async () => {
  const { news, reports, grow } = begin();
  grow();
  news.onAnswered({ first: 0, next: 1 });
  await nextTurn();
  assert.equal(reports, []);
});

t.run();
