/** The claims about recipes on an ensemble whose servers die. */

import { DistributedAtomicLong, InterProcessMutex, LeaderLatch } from '../../../runtime/client/index.ts';
import {
  type AddTest,
  codeOf,
  type FailoverContext,
  type MortalServers,
  untilApplied,
  victimsOf,
} from '../client-suite/place.ts';
import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';

export function addRecipeFailoverTests(t: AddTest<FailoverContext>): void {
  t('a lock that is held outlives the death of servers, and so does the line behind it', async (place) => {
    const { open, root, servers } = place;
    const client = open();
    const mutex = new InterProcessMutex(client, `${root}/lock`);
    const waiter = new InterProcessMutex(open(), `${root}/lock`);
    const hold = await mutex.acquire();
    const waiting = waiter.acquire();
    await eventually(async () => (await mutex.participants()).length === 2);
    for (const index of await victimsOf(servers)) {
      await servers.kill(index);
      await untilApplied(() => client.multi([hold.token.check()]));
      await servers.restart(index);
    }
    assert.not(hold.signal.aborted, String(hold.signal.reason));
    assert.is((await mutex.participants()).length, 2);
    await hold.release();
    assert.ok((await waiting).isHeld);
  });

  t('contenders take turns while servers die, and each turn is the only one', async ({ open, root, servers }) => {
    const path = `${root}/inside`;
    const mutexes = [open(), open(), open()].map((client) => ({
      client,
      mutex: new InterProcessMutex(client, `${root}/l`),
    }));
    let turns = 0;
    let isOver = false;
    const compete = mutexes.map(async ({ client, mutex }) => {
      while (!isOver) {
        await mutex.run(async (hold) => {
          // Fails with NODE_EXISTS where somebody else is inside.
          await untilApplied(() => client.multi([hold.token.check(), { type: 'create', path }]));
          turns += 1;
          await untilGone(() => client.delete(path));
        });
      }
    });
    const competing = Promise.all(compete);
    competing.catch(() => {
      isOver = true;
    });
    for (const index of await victimsOf(servers)) {
      const before = turns;
      await servers.kill(index);
      await eventually(() => isOver || turns >= before + 5).catch(async (cause: unknown) => {
        throw new Error(`turns have stopped; the line by server: ${await linesOf(servers, open, `${root}/l`)}`, {
          cause,
        });
      });
      if (isOver) break;
      await servers.restart(index);
    }
    isOver = true;
    await competing;
  });

  t('counts go on while servers die, each made once; a leader stays one', async ({ open, root, servers }) => {
    const latch = new LeaderLatch(open(), `${root}/election`);
    latch.start();
    const leadership = await latch.untilLeader();
    const counter = new DistributedAtomicLong(open(), `${root}/count`);
    let count = 0n;
    for (const index of await victimsOf(servers)) {
      const killing = servers.kill(index);
      for (let left = 20; left > 0; left--) {
        const { postValue } = await counter.increment();
        count += 1n;
        assert.is(postValue, count);
      }
      await killing;
      await servers.restart(index);
    }
    assert.ok(latch.hasLeadership);
    assert.not(leadership.signal.aborted);
    await latch.close();
    await counter.close();
  });
}

/** What each server shows of a lock's line: where they differ for long, it is they that disagree, and not the contenders. */
async function linesOf({ connectString }: MortalServers, open: FailoverContext['open'], path: string): Promise<string> {
  const lineAt = async (address: string): Promise<string> => {
    const options = { signal: AbortSignal.timeout(5000), linearizable: true };
    const line = await open(address)
      .getChildren(path, options)
      .catch((error: unknown) => ({ children: [String(error)] }));
    return `${address}: ${line.children.toSorted().join(', ')}`;
  };
  return (await Promise.all(connectString.split(',').map(lineAt))).join('\n');
}

async function untilGone(remove: () => Promise<void>): Promise<void> {
  await untilApplied(() =>
    remove().catch((error) => (codeOf(error) === 'NO_NODE' ? undefined : Promise.reject(error))),
  );
}
