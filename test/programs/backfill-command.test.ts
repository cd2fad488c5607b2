/** `threadkeeper events backfill`, against a process whose service the test holds up. */

import { definePipeline } from '../../plugins/streams/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { Service, Site, valuesOf } from '../scenario/streams/backfill-support.ts';
import { at, numbers, SUM, TEN_SECONDS } from '../scenario/streams/support.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/backfill-command', { timeoutMs: 300_000 });
const PATIENCE = { withinMs: 120_000 };
const site = new Site();
const service = new Service();
let app: Runtime;
/** Stands for the deployed code. */
let rule = (value: number): number => value;

const board = definePipeline('board', (from) => {
  const values = from(numbers)
    .mapAsync(service.call)
    .map((value) => rule(value));
  values.scan((sum, value) => sum + value, 0, { name: 'total' }).keep({ name: 'totals' });
  values.window(TEN_SECONDS).aggregate(SUM).keep({ name: 'tens', historyMs: 86_400_000 });
});

const argsOf = (line: string) => ['events', 'backfill', ...line.split(' '), '--pid', String(process.pid)];
const backfill = (line: string, input = '') => runThreadkeeper(argsOf(line), { input });
const totals = () => valuesOf(app, 'board/totals');

t.before(async () => {
  app = await site.deploy(board);
  await app.publish(numbers, [at(1, 'ada', 1), at(11, 'ada', 2), at(21, 'ada', 3)]);
  await app.catchUp('board');
});

t.after(async () => {
  service.open();
  await site.close();
  site.directory.remove();
});

t('it lists what it will replace, and changes that only after a yes', async () => {
  rule = (value) => 10 * value;
  const listed =
    /^replaces: table board\/totals\nreplaces: the state of step total\nreads again: up to \d+ events of topic numbers\ncalls again: the service of step mapAsync\n/;
  const declined = await backfill('board/totals', 'n\n');
  assert.match(declined.stdout, listed);
  assert.match(declined.stdout, 'nothing was changed: answer yes');
  const dry = await backfill('board --dry-run --yes --json');
  const { tables, backfilled } = JSON.parse(dry.stdout);
  assert.equal([tables, backfilled], [['board/totals', 'board/tens'], false]);
  assert.equal([declined.exitCode, dry.exitCode, await totals()], [1, 0, { ada: 6 }]);

  const done = await backfill('board/totals', 'y\n');
  assert.match(done.stdout, 'backfilled board/totals: 1 value changed');
  assert.equal([done.exitCode, await totals()], [0, { ada: 60 }]);
});

t('it shows its progress, and Ctrl-C ends it with nothing changed', async () => {
  const before = await totals();
  rule = (value) => 100 * value;
  service.close();
  const command = new ThreadkeeperProcess(argsOf('board/totals --yes'), {});
  await eventually(() => service.waiting > 0 && command.stderr.includes('computes board/totals again'), PATIENCE);
  assert.is(await command.signal('SIGINT'), 1);
  assert.match(command.stderr, 'the backfill is cancelled. Nothing was changed');
  await eventually(async () => !(await app.status()).notices?.some(({ code }) => code === 'backfilling'), PATIENCE);
  service.open();
  assert.equal(await totals(), before);
});

t('a failure ends it, unless you add --skip-failed', async () => {
  rule = (value) => {
    if (value === 2) throw new Error('no twos');
    return value;
  };
  const ended = await backfill('board/totals --yes');
  assert.match(ended.stderr, /nothing changed.*no twos/);
  const skipped = await backfill('board/totals --yes --skip-failed --json');
  const { changed, failed, backfilled } = JSON.parse(skipped.stdout);
  assert.equal([ended.exitCode, changed, failed, backfilled, await totals()], [1, 1, 1, true, { ada: 4 }]);
});

t('--from leaves the earlier windows', async () => {
  rule = (value) => -value;
  const from = at(10, 'ada', 0).time;
  const { stdout, stderr } = await backfill(`board/tens --yes --from ${from}`);
  assert.match(stdout, `keeps: the windows that begin before ${from}`, stderr);
  const windows = await app.historyOf<{ sum: number }>('board/tens', 'ada');
  assert.equal(
    windows.map(({ sum }) => sum),
    [1, -2],
  );
});

t('it refuses an unknown table and a bad time before it asks', async () => {
  const [unknown, badTime] = [await backfill('board/total'), await backfill('board --from soon')];
  assert.match(unknown.stderr, /^threadkeeper: .*Choose one of: board\/totals, board\/tens\n$/);
  assert.match(badTime.stderr, '--from <TIME>');
  assert.equal([unknown.exitCode, badTime.exitCode], [1, 2]);
});

t.run();
