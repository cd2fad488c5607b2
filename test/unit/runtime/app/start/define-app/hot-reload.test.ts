import { setImmediate as nextTurn } from 'node:timers/promises';
import { EMPTY } from 'rxjs';
import { type AppHost, apps, type Subscribed } from '../../../../../../runtime/app/start/define-app/definition.ts';
import { settleRivals } from '../../../../../../runtime/app/start/define-app/hot-reload.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/app/start/define-app/hot-reload');

/** Its search for edits never ends. */
const host = { runtimeFor: async () => null, lastEditMs: () => new Promise(() => {}) } as unknown as AppHost;
const definition = { options: {}, number: 1, evaluatedMs: 0 };

function subscribed(calledMs: number, isElection: boolean): Subscribed {
  return {
    name: 'n',
    definition,
    module: 'main.js',
    calledMs,
    isElection,
    host: async () => host,
    replaced: new AbortController(),
  };
}

for (const [who, own, begins] of [
  ['a later candidate', subscribed(6, true), true],
  ['a candidate that may be old code', subscribed(4, true), false],
  ['a later member', subscribed(6, false), false],
] as const)
  t(`${who} ${begins ? 'begins during' : 'waits for'} the search for edits`, async () => {
    const rival = subscribed(5, own.isElection);
    apps().subscribed.add(rival);
    const outcome = await Promise.race([settleRivals(own, [rival], () => EMPTY), nextTurn()]);
    apps().subscribed.delete(rival);
    assert.is(outcome === EMPTY, begins);
  });

t.run();
