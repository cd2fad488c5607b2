/** The log of a first run has only news. */

import { definePipeline } from '../../plugins/streams/index.ts';
import { type AppOptions, defineApp } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('first-run', { timeoutMs: 120_000 });

const sorted = definePipeline('sorted', (from) =>
  from('clicks')
    .process({ handle: (value) => ({ emit: [value] }) })
    .keep(),
);

/** Runs an app until `isDone`, with one event for each definition. @returns its log, with stacks */
async function logOf(cwd: string, handlers: NonNullable<AppOptions['handlers']>, isDone = (_log: string) => true) {
  let log = '';
  const app = defineApp({
    cwd,
    env: {},
    signals: false,
    handlers,
    config: { topics: { clicks: {} } },
    log: (_, text, stack = '') => {
      log += `${text}\n${stack}\n`;
    },
  });
  try {
    await app.publish('clicks', { type: 'click', partitionkey: 'ada', data: 1 });
    for (const { name } of (await app.status()).pipelines.pipelines) await app.catchUp(name);
    await eventually(() => isDone(log));
    return log;
  } finally {
    await app.stop();
  }
}

async function inFolder(act: (cwd: string) => Promise<void>): Promise<void> {
  const { path, remove } = makeTemporaryDirectory('first-run');
  await act(path).finally(remove);
}

t('a new folder logs nothing', () => inFolder(async (cwd) => assert.is(await logOf(cwd, [sorted]), '')));

t('a second run there does not take its data for old', () =>
  inFolder(async (cwd) => {
    await logOf(cwd, []);
    assert.not.match(await logOf(cwd, [sorted]), 'format');
  }),
);

class CustomerError extends Error {
  override name = 'CustomerError';
}

const ERRORS = { TypeError, CustomerError, Error };

t('a failed step prints its stack once, under the name of its error', () =>
  inFolder(async (cwd) => {
    const handlers = Object.entries(ERRORS).flatMap(([name, Thrown]) => {
      const fail = (step: string): number => {
        throw new Thrown(`in ${step}`);
      };
      const call = async () => fail('mapAsync');
      return [
        definePipeline(`map-${name}`, (from) =>
          from('clicks')
            .map(() => fail('map'))
            .keep(),
        ),
        definePipeline(`call-${name}`, (from) =>
          from('clicks')
            .mapAsync(call, { retry: { attempts: 1 } })
            .keep(),
        ),
      ];
    });
    const log = await logOf(cwd, handlers, (text) => text.match(/dead letter 1/g)?.length === handlers.length);
    const heads = log.split('\n').filter((line) => /^(Caused by: )?\w*Error: /.test(line));
    const expected = Object.keys(ERRORS).flatMap((name) => [`${name}: in map`, `${name}: in mapAsync`]);
    assert.equal(heads.sort(), expected.sort());
  }),
);

t.run();
