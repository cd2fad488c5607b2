/** The app and the commands that the tests of `query` share. */

import { definePipeline } from '../../../plugins/streams/index.ts';
import { assert } from '../../support/suite.ts';
import { typeCommand } from '../../support/typed-commands.ts';
import { unchecked } from '../../support/unchecked.ts';

export const KEYS = ['hall', '=1+1', 'o\'neil, "jr"', 'Żuraw'];
const START_MS = Date.parse('2024-01-01');

/** One for each quarter of an hour, over two and a half days. */
export const READINGS = Array.from({ length: 240 }, (_, n) => ({
  id: `r${n}`,
  type: 'reading',
  partitionkey: KEYS[n % KEYS.length] ?? '',
  time: new Date(START_MS + n * 900_000).toISOString(),
  data: { wh: (n * 37) % 101 },
}));

export function sumOf(readings: typeof READINGS): number {
  return readings.reduce((sum, { data }) => sum + data.wh, 0);
}

export const meter = definePipeline('meter', (from) => {
  const readings = from('readings').map((data) => unchecked<{ wh: number }>(data).wh);
  const days = readings.window({ days: {} }, { early: true }).aggregate({ wh: { by: 'sum', of: (wh) => wh } });
  return [
    days.keep({ name: 'days', historyMs: 4e10 }),
    readings.scan((total, wh) => total + wh, 0).keep({ name: 'totals' }),
  ];
});

/** @param process  the flags that name the app */
export function commandsFor(process: () => readonly string[]) {
  const run = (...args: string[]) => typeCommand([...args, ...process()]);
  const query = (...args: string[]) => run('query', ...args);
  const printed = async (...args: string[]): Promise<string> => {
    const { stdout, stderr, exitCode } = await query(...args);
    assert.is(exitCode, 0, stderr);
    return stdout;
  };
  return {
    run,
    query,
    printed,
    async rows(...args: string[]): Promise<unknown[][]> {
      const objects: object[] = JSON.parse(await printed('--json', ...args));
      return objects.map((one) => Object.values(one));
    },
    async refusal(...args: string[]): Promise<string> {
      const { stdout, stderr, exitCode } = await query(...args);
      assert.equal([exitCode, stdout], [2, ''], stderr);
      return stderr;
    },
  };
}
