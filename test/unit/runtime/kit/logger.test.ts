import { hostname } from 'node:os';
import { createLog, setLogFormat } from '../../../../runtime/kit/logger.ts';
import { assert, suite } from '../../../support/suite.ts';

const logger = suite('runtime/logger');

const STACK = 'TypeError [ERR_X]: no disk\n    at write (disk.js:1:2)\nCaused by: Error: full';

/** What a log writes while `act` runs. */
function written(act: () => void): string {
  const { error } = console;
  const lines: string[] = [];
  console.error = (line: string) => void lines.push(line);
  try {
    act();
  } finally {
    console.error = error;
    setLogFormat('text');
  }
  return lines.map((line) => `${line}\n`).join('');
}

logger('a line says when, how bad, who and what; what goes on is indented', () => {
  const text = written(() => createLog('replica 1')('warn', 'it waits', STACK));
  assert.match(text, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z WARN {2}\[replica 1\] it waits\n/);
  assert.equal(text.split('\n').slice(1), [
    '    TypeError [ERR_X]: no disk',
    '        at write (disk.js:1:2)',
    '    Caused by: Error: full',
    '',
  ]);
});

logger('no control character of an error reaches the terminal, in either format', () => {
  const message = 'bad \x1b[2J\x9b1m\r\x07name';
  for (const format of ['text', 'json'] as const) {
    setLogFormat(format);
    const text = written(() => createLog('p')('warn', message, `Error: ${message}`));
    assert.not.match(text.replaceAll('\n', ''), /\p{Cc}/u);
    if (format === 'json') assert.is(JSON.parse(text).msg, message);
  }
});

logger('as JSON it has the fields of pino, one document a line', () => {
  const before = Date.now();
  const text = written(() => {
    setLogFormat('json');
    createLog('replica 1')('error', 'two\nlines', STACK);
    createLog('orders')('info', 'fine');
  });
  const [failed, fine, end] = text.split('\n');
  const { time, ...rest } = JSON.parse(failed ?? '');
  assert.ok(time >= before && time <= Date.now());
  assert.equal(rest, {
    level: 50,
    pid: process.pid,
    hostname: hostname(),
    name: 'replica 1',
    msg: 'two\nlines',
    err: { type: 'TypeError', message: 'no disk', stack: STACK },
  });
  const { level, name, msg, err } = JSON.parse(fine ?? '');
  assert.equal([level, name, msg, err, end], [30, 'orders', 'fine', undefined, '']);
});

logger.run();
