import { KeyThreads } from '../../../../../../runtime/pipelines/base/handler/key-threads.ts';
import type { SentRuns } from '../../../../../../runtime/pipelines/base/handler/sent-runs.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { unchecked } from '../../../../../support/unchecked.ts';

const t = suite('runtime/pipelines/key threads');

t("while no thread is busy, keys spread over the threads, and a task goes where its key's events go", () => {
  const workers = [0, 1].map((id) => ({ id, sent: unchecked<SentRuns>({}), overMemoryLimit: null, loadProblem: null }));
  const threads = new KeyThreads({
    workers,
    tasks: unchecked({ keysOn: () => new Map(), isLatest: () => true }),
    startTimer: () => () => {},
    onBlocked() {},
    onUnblocked() {},
  });
  const keys = Array.from({ length: 20 }, (_, n) => `k${n}`);
  const ofEvents = keys.map((key) => threads.forEvent(key)?.id);
  const ofTasks = keys.map((key) => threads.forTask(key, null, 1)?.id);
  assert.equal([...new Set(ofEvents)].sort(), [0, 1]);
  assert.equal(ofTasks, ofEvents);
});

t.run();
