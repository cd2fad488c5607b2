import { setImmediate as nextTurn } from 'node:timers/promises';
import { EndlessLoop, isTurnOver, SharedTurns, takeTurn } from '../../../../runtime/kit/take-turn.ts';
import { assert, suite } from '../../../support/suite.ts';
import { withThreadTime } from '../../../support/thread-time.ts';

const t = suite('kit/take-turn');

t('lets the event loop in between callers that wake together, and keeps their order', async () => {
  await withThreadTime(async (spend) => {
    const seen: string[] = [];
    const work = async (name: string): Promise<void> => {
      await takeTurn();
      seen.push(await Promise.resolve(name));
      setImmediate(() => seen.push('host'));
      spend(15);
    };
    await Promise.all(['a', 'b', 'c'].map(work));
    assert.equal(seen, ['a', 'host', 'b', 'host', 'c']);
  });
});

t('three long loops share 4 ms of each turn, and none of them starves', async () => {
  await withThreadTime(async (work) => {
    let seen = '';
    const loop = async (name: string): Promise<void> => {
      for (let piece = 0; piece < 4; piece += 1) {
        if (isTurnOver()) await takeTurn();
        seen += name;
        work(2);
      }
    };
    const loops = Promise.all(['a', 'b', 'c'].map(loop));
    for (let turn = 0; turn < 5; turn += 1) {
      seen += ' ';
      await nextTurn();
    }
    await loops;
    assert.is(seen, 'aa aa bb cc bb cc');
  });
});

t('beside a host that takes 40 ms of each turn, waiting work gets 20 ms', async () => {
  await withThreadTime(async (work) => {
    let pieces = 0;
    const loop = (async () => {
      for (; pieces < 30; pieces += 1) {
        if (isTurnOver()) await takeTurn();
        work(1);
      }
    })();
    work(40);
    await nextTurn();
    assert.is(pieces, 4 + 20);
    await loop;
  });
});

t('a few turns of 20 ms give waiting work no more time, but a row of them does', async () => {
  await withThreadTime(async (work) => {
    const piecesByTurn: number[] = [];
    let pieces = 0;
    const loop = (async () => {
      for (let left = 40; left > 0; left -= 1) {
        if (isTurnOver()) await takeTurn();
        work(1);
        pieces += 1;
      }
    })();
    while (piecesByTurn.length < 5) {
      piecesByTurn.push(pieces);
      pieces = 0;
      work(20);
      await nextTurn();
    }
    await loop;
    assert.equal(piecesByTurn, [4, 4, 4, 4, 10]);
  });
});

t('callers that share turns continue in groups, and in order', async () => {
  await withThreadTime(async (spend) => {
    const turns = new SharedTurns(2);
    let seen = '';
    const work = async (name: string): Promise<void> => {
      await turns.take();
      seen += name;
      setImmediate(() => (seen += '.'));
      spend(3);
    };
    await Promise.all([...'abcde'].map(work));
    assert.is(seen, 'ab..cd..e');
  });
});

t('on a virtual clock, an endless loop yields after the same rounds, however slow the machine is', async () => {
  for (const roundMs of [0, 100]) {
    await withThreadTime(async (work) => {
      const loop = new EndlessLoop({ isVirtual: true });
      let rounds = 1;
      for (; loop.nextRound() === null; rounds += 1) work(roundMs);
      assert.is(rounds, 32);
    });
  }
});

t.run();
