import { CauseLog } from '../../../../../runtime/events/shared/pipeline-log.ts';
import { assert, suite } from '../../../../support/suite.ts';

const causes = suite('pipeline/cause-log');

function logged(messages: readonly string[]): readonly (readonly [string, string | undefined])[] {
  const lines: [string, string | undefined][] = [];
  const log = new CauseLog({ info: () => {}, warn: (text, stack) => void lines.push([text, stack]) });
  for (const [index, message] of messages.entries()) {
    log.warn(`letter ${index + 1}`, { plugin: 'p', hook: 'h', message, stack: `Error: ${message}` });
  }
  return lines;
}

causes('each cause is logged once, with its stack', () => {
  assert.equal(logged(['no disk', 'no disk', 'no network', 'no disk', 'answered 404', 'answered 500']), [
    ['letter 1: no disk', 'Error: no disk'],
    ['letter 3: no network', 'Error: no network'],
    ['letter 5: answered 404', 'Error: answered 404'],
    ['letter 6: answered 500', 'Error: answered 500'],
  ]);
});

causes('repeated causes are counted, and logged less and less often', () => {
  const lines = logged(Array.from({ length: 2000 }, (_, index) => `no order a${index}-7f`));
  assert.equal(lines, [
    ['letter 1: no order a0-7f', 'Error: no order a0-7f'],
    ['letter 10: no order a9-7f (10 times)', undefined],
    ['letter 100: no order a99-7f (100 times)', undefined],
    ['letter 1000: no order a999-7f (1000 times)', undefined],
  ]);
});

causes('many different causes do not flood the log', () => {
  const word = (index: number) => index.toString(2).replaceAll('0', 'a').replaceAll('1', 'b');
  const lines = logged(Array.from({ length: 5000 }, (_, index) => word(index)));
  assert.ok(lines.length < 110, `${lines.length} lines`);
});

causes.run();
