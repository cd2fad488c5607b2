/** What the arguments of a log call become, and how the console prints them. */

import { mock } from 'node:test';
import { type ContextLog, LineLog, type WrittenLine } from '../../../../core/hooks/context-log.ts';
import { plainFields } from '../../../../core/kit/log-fields.ts';
import { consoleLog, hostLog, namedLog, writerOf } from '../../../../runtime/events/shared/pipeline-log.ts';
import { logTo, setLogFormat } from '../../../../runtime/kit/logger.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('hooks/context-log');

t('a message takes fields or an error on either side, and a stack after it', () => {
  const lines: WrittenLine[] = [];
  const log: ContextLog = new LineLog((line) => void lines.push(line));
  const err = new Error('down');
  log.info({ to: 1 }, 'a');
  log.info('b', { to: 1 });
  log.warn('c', 'the stack');
  log.error('d', err);
  log.error({ err }, 'e');
  log.error(err);
  log.info(new URL('file:///f'));
  assert.equal(
    lines.map(({ text, fields, stack }) => [text, fields, stack?.split('\n')[0]]),
    [
      ['a', { to: 1 }, undefined],
      ['b', { to: 1 }, undefined],
      ['c', undefined, 'the stack'],
      ['d', { err }, 'Error: down'],
      ['e', { err }, 'Error: down'],
      ['down', { err }, 'Error: down'],
      ['file:///f', undefined, undefined],
    ],
  );
});

t('values fill the placeholders of a message, and a logger gets no error that nobody has thrown', () => {
  const lines: unknown[] = [];
  const note = ({ source, ...fields }: Record<string, unknown>, text: string) => lines.push([text, fields]);
  const log: ContextLog = new LineLog(writerOf(hostLog(logTo({ info: note, warn: note, error: note }))));
  const err = new Error('down');
  log.info('sent to %s', 'ada');
  log.warn({ to: 1 }, '%s took %dms, 100%%, %j %s', 'ada', 7, { n: 1n });
  log.error('failed: %s', err);
  log.info('sent to %s', 'ada', { to: 1 });
  log.info('sent to', 'ada');
  log.warn('slow for', 'ada');
  log.info('GET /%d0%b0', { to: 1 });
  assert.equal(lines, [
    ['sent to ada', {}],
    ['ada took 7ms, 100%, {"n":"1"} %s', { to: 1 }],
    ['failed: down', { err }],
    ['sent to ada', { to: 1 }],
    ['sent to ada', {}],
    ['slow for', { detail: 'ada' }],
    ['GET /%d0%b0', { to: 1 }],
  ]);
});

t('a field that is no JSON leaves a note, and spoils no other field', () => {
  const loop: unknown[] = [];
  loop.push(loop);
  const broken = { toJSON: () => JSON.parse('{') };
  assert.equal(
    plainFields({ loop, broken, id: 7n, rows: Array(1001).fill(0), body: Buffer.alloc(3), at: new Date(0) }),
    {
      loop: ['[circular]'],
      broken: '[unreadable]',
      id: '7',
      rows: '[too large]',
      body: '[3 bytes]',
      at: '1970-01-01T00:00:00.000Z',
    },
  );
});

t('the console prints fields in both formats, and no debug lines', () => {
  const printed: string[] = [];
  const log = new LineLog(writerOf(namedLog(consoleLog, 'mail')), 'k', 2);
  for (const name of ['log', 'error'] as const) mock.method(console, name, (text: string) => printed.push(text));
  try {
    for (const format of ['text', 'json'] as const) {
      setLogFormat(format);
      log.debug('hidden');
      log.info({ level: 'gold' }, 'sent');
    }
  } finally {
    mock.restoreAll();
    setLogFormat('text');
  }
  assert.is(printed[0], 'key "k": sent {"pipeline":"mail","key":"k","attempt":2,"level":"gold"}');
  const { level, _level, pipeline, key, attempt } = JSON.parse(printed[1] ?? '');
  assert.equal([level, _level, pipeline, key, attempt], [30, 'gold', 'mail', 'k', 2]);
});

t('a percent sign in a word takes neither the fields nor the error', () => {
  const lines: unknown[] = [];
  const log: ContextLog = new LineLog(({ text, fields }) => lines.push([text, fields]));
  const err = new Error('down');
  for (const message of ['5%off', '10%discount', "LIKE '%size%'", '/%dF%90', '100%s']) {
    log.info(message, { to: 1 });
    log.error(message, err);
    assert.equal(lines.splice(0), [
      [message, { to: 1 }],
      [message, { err }],
    ]);
  }
  log.info('5%off for %s, cart=%o', 'ada', { n: 1 }, { to: 1 });
  assert.equal(lines, [['5%off for ada, cart={"n":1}', { to: 1 }]]);
});

t.run();
