import { takeTurn } from '../../../../runtime/kit/take-turn.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('kit/take-turn');

t('lets the event loop in between callers that wake together, and keeps their order', async () => {
  const seen: string[] = [];
  const work = async (name: string): Promise<void> => {
    await takeTurn();
    seen.push(await Promise.resolve(name));
    setImmediate(() => seen.push('host'));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 15);
  };
  await Promise.all(['a', 'b', 'c'].map(work));
  assert.equal(seen, ['a', 'host', 'b', 'host', 'c']);
});

t.run();
