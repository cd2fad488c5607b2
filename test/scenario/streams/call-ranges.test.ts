/** `mapAsync` gives the same calls and results on ranges as on single events, in random stories. A tap of `handling` ends ranges (E641). */

import { NonRetryableError, type Plugin, UnavailableError } from '../../../core/hooks/index.ts';
import { type CallContext, definePipeline } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { Prng } from '../../simulation/prng.ts';
import { seedsToPlay } from '../../support/seeds.ts';
import { assert, suite } from '../../support/suite.ts';
import { at, numbers } from './support.ts';

const t = suite('scenario/streams/call-ranges');
const MOVES = 60;
const KEYS = ['a', 'b', 'c', 'd', 'e'];
const ERRORS = [new Error('busy'), new Error('busy'), new NonRetryableError('never'), new UnavailableError('down')];
const WATCHER: Plugin = { name: 'watcher', apply: ({ hooks }) => hooks.handling.tap(() => {}) };

/** Its calls stay open until the story ends them. */
class Service {
  readonly trace: string[] = [];
  readonly open = new Map<number, (error?: Error) => void>();

  readonly call = (value: number, { signal }: CallContext): Promise<number> =>
    new Promise((resolve, reject) => {
      const end = (error?: Error): void => {
        this.open.delete(value);
        if (error === undefined) resolve(value);
        else reject(error);
      };
      this.trace.push(`call ${value}`);
      this.open.set(value, end);
      signal.addEventListener('abort', () => {
        this.trace.push(`abort ${value}`);
        end(signal.reason);
      });
    });
}

function checked(value: number): number {
  if (value % 17 === 5) throw new Error('odd');
  return value;
}

async function move(kit: TestTopology, service: Service, random: Prng, nextValue: () => number): Promise<void> {
  const open = [...service.open.values()];
  const kind = random.pick(['publish', 'answer', 'answer', 'answer', 'fail', 'fail', 'wait', 'rare']);
  if (kind === 'publish')
    await kit.publish(
      numbers,
      Array.from({ length: random.pick([1, 5, 12]) }, () => at(0, random.pick(KEYS), nextValue())),
    );
  else if (kind === 'answer') for (const end of open.filter(() => random.pick([true, true, false]))) end();
  else if (kind === 'fail' && open.length > 0) random.pick(open)(random.pick(ERRORS));
  else if (kind === 'rare') await random.pick(rareMoves(kit, random.pick(KEYS)))();
  await kit.advance(kind === 'wait' ? 1000 : 0);
}

function rareMoves(kit: TestTopology, key: string): readonly (() => unknown)[] {
  return [
    () => kit.erase([key], { topics: [] }),
    () => kit.cancel('p', { key }),
    () => kit.fail('p', { at: 'commit', lost: 'request' }),
  ];
}

async function play(seed: number, plugins: Plugin[]) {
  const random = new Prng(seed);
  const service = new Service();
  const options = { concurrency: random.pick([1, 3, 8]), retry: { attempts: 2, delayMs: 0, jitter: 0 } };
  const definition = definePipeline('p', (from) =>
    from(numbers)
      .filter((value) => value % 11 !== 3)
      .mapAsync(service.call, options)
      .map(checked)
      .to('out'),
  );
  const kit = await testTopology({
    handlers: [definition],
    plugins,
    topics: { numbers: { partitions: 1 } },
    realWaitMs: 0,
  });
  try {
    let last = 0;
    for (let moves = 0; moves < MOVES; moves += 1) await move(kit, service, random, () => ++last);
    for (let rounds = 0; kit.status().pipelines[0]?.inFlight !== 0; rounds += 1) {
      assert.ok(rounds < 1000, 'the events end');
      for (const end of [...service.open.values()]) end();
      await kit.advance(1000);
    }
    const outputs = kit.events('out').map(({ event }) => event.data);
    const letters = kit.deadLetters().map(({ offset, attempts, cause }) => [offset, attempts, cause.message]);
    return { trace: service.trace, outputs, letters };
  } finally {
    await kit.close();
  }
}

for (const seed of seedsToPlay(8))
  t(`seed ${seed}: ranges change no call, no output and no dead letter`, async () => {
    const expected = await play(seed, [WATCHER]);
    assert.ok(expected.outputs.length > 0);
    assert.equal(await play(seed, []), expected);
  });

t.run();
