import { EnsembleError } from '../../../../../core/kit/errors.ts';
import { type Repeat, writeOnce } from '../../../../../runtime/client/requests/exactly-once.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/exactly-once');

/** Repeats at once what says that it is retryable. */
const repeat: Repeat = async (call) => {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof EnsembleError) || !error.retryable) throw error;
    }
  }
};

/** What becomes of an attempt: applied and answered, refused by the version, or lost on the way there or back. */
type Fate = 'answered' | 'request lost' | 'answer lost' | 'request late';

/** One znode with a version and the name of its last writer; requests that are late arrive before the next look or attempt. */
class Znode {
  version = 0;
  writer = '';
  applied = 0;
  readonly #late: (() => void)[] = [];

  write(name: string, version: number, fate: Fate): void {
    this.arrive();
    const apply = (): void => {
      if (this.version !== version) throw new EnsembleError('BAD_VERSION');
      this.version += 1;
      this.writer = name;
      if (name === 'ours') this.applied += 1;
    };
    if (fate === 'request late') this.#late.push(apply);
    else if (fate !== 'request lost') apply();
    if (fate !== 'answered') throw new EnsembleError('CONNECTION_LOSS');
  }

  overtake(): void {
    this.version += 1;
    this.writer = 'others';
  }

  arrive(): void {
    for (const apply of this.#late.splice(0)) {
      try {
        apply();
      } catch {
        // Nobody hears of a refusal that comes late.
      }
    }
  }
}

t('whatever is lost or late, a write is applied once or refused, and its caller knows which', async () => {
  const fates: readonly Fate[] = ['answered', 'request lost', 'answer lost', 'request late'];
  for (const first of fates) {
    for (const second of fates) {
      for (const third of fates) {
        for (const overtakenAt of [0, 1, 2, 3]) {
          const znode = new Znode();
          const left = [first, second, third];
          let sent = 0;
          const send = async (): Promise<string> => {
            sent += 1;
            if (sent === overtakenAt) znode.overtake();
            znode.write('ours', 0, left.shift() ?? 'answered');
            return 'applied';
          };
          const find = async () => (znode.writer === 'ours' && znode.version === 1 ? 'applied' : null);
          const outcome = await writeOnce({ send, find }, repeat).catch((error: EnsembleError) => error.code);
          znode.arrive();
          const world = `${first}, ${second}, ${third}, overtaken at ${overtakenAt}`;
          assert.equal([outcome, znode.applied], znode.applied === 1 ? ['applied', 1] : ['BAD_VERSION', 0], world);
        }
      }
    }
  }
});

t('a refusal of the first attempt is final: nothing is looked for', async () => {
  let looks = 0;
  const send = () => Promise.reject(new EnsembleError('NO_AUTH'));
  const find = async () => {
    looks += 1;
    return null;
  };
  assert.is((await assert.rejects(writeOnce({ send, find }, repeat), EnsembleError)).code, 'NO_AUTH');
  assert.is(looks, 0);
});

t('a look that fails is repeated before anything is sent again', async () => {
  const steps: string[] = [];
  const send = async () => {
    steps.push('send');
    if (steps.length === 1) throw new EnsembleError('CONNECTION_LOSS');
    return 'applied';
  };
  const find = async () => {
    steps.push('find');
    if (steps.length < 4) throw new EnsembleError('CONNECTION_LOSS');
    return null;
  };
  assert.is(await writeOnce({ send, find }, repeat), 'applied');
  assert.equal(steps, ['send', 'find', 'find', 'find', 'send']);
});

t('a caller who gives up is not kept waiting for a look', async () => {
  const reason = new Error('enough');
  const failures = [new EnsembleError('CONNECTION_LOSS'), reason];
  let looks = 0;
  const find = async () => {
    looks += 1;
    return null;
  };
  const write = { send: () => Promise.reject(failures.shift()), find };
  assert.is(await assert.rejects(writeOnce(write, repeat)), reason);
  assert.is(looks, 1);
});

t.run();
