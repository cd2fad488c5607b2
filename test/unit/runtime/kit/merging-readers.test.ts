/** When readers merge, and what stays each subscriber's own. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { retry } from 'rxjs';
import { MergingReaders, type ReaderOutput } from '../../../../runtime/kit/merging-readers.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/kit/merging readers');

function rig<Item>() {
  const outputs: ReaderOutput<Item>[] = [];
  const closed: number[] = [];
  const items$ = new MergingReaders((item) => structuredClone(item)).observe<Item>('prices', (output) => {
    const index = outputs.push(output) - 1;
    return () => closed.push(index);
  });
  const listen = async (): Promise<Item[]> => {
    const seen: Item[] = [];
    items$.subscribe((item) => seen.push(item));
    return seen;
  };
  return { outputs, closed, items$, listen };
}

t('a new reader stays until the one that is behind has reached it', async () => {
  const { outputs, closed, listen } = rig<number>();
  const [early, late] = [await listen(), await listen()];
  outputs[0]?.send([1], '1');
  outputs[1]?.send([3], '3');
  assert.equal(closed, []);
  outputs[0]?.send([2, 3], '3');
  for (const output of outputs) output.send([4], '4');
  assert.equal({ early, late, closed }, { early: [1, 2, 3, 4], late: [3, 4], closed: [1] });
});

t('a reader that has lost its position takes no subscribers', async () => {
  const { outputs, closed, listen } = rig();
  await listen();
  await listen();
  outputs[0]?.send([], '1');
  outputs[0]?.send([]);
  outputs[1]?.send([]);
  outputs[1]?.send([], '1');
  assert.equal(closed, []);
});

t("a subscriber sees neither another one's changes nor its context", () => {
  const { outputs, items$ } = rig<string[]>();
  const user = new AsyncLocalStorage<string>();
  const seen: string[] = [];
  for (const name of ['ada', 'bob'])
    user.run(name, () => items$.subscribe((list) => seen.push(`${user.getStore()} ${list.pop()}`)));
  outputs[0]?.send([['tea']]);
  user.disable();
  assert.equal(seen, ['ada tea', 'bob tea']);
});

t('subscribers that retry after an error share a new reader, which closes with the last of them', () => {
  const { outputs, closed, items$ } = rig();
  const [first, second] = [items$.pipe(retry()).subscribe(), items$.pipe(retry()).subscribe()];
  outputs[0]?.error(new Error('refused'));
  first.unsubscribe();
  assert.equal([outputs.length, closed], [2, [0]]);
  second.unsubscribe();
  assert.equal(closed, [0, 1]);
});

t.run();
