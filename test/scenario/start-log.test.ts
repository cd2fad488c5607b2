/** What a program's own `log` receives. */
import { defineHandler, NonRetryableError } from '../../core/hooks/index.ts';
import { start } from '../../runtime/app/index.ts';
import { recentLines } from '../../runtime/kit/logger.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/start log');

t("a pipeline's warning goes to the program's log with its stack, and stays on the web page", async () => {
  const lines: string[] = [];
  const handle = () => Promise.reject(new NonRetryableError('no price'));
  const use = defineHandler({ name: 'bill', create: () => ({ handle }) });
  const runtime = await start({
    log: (...parts) => lines.push(parts.join(' ')),
    config: {
      ensemble: { inMemory: true, replicas: 1, clientPort: 0 },
      pipelines: [{ name: 'orders', topic: 'in', handler: { use } }],
    },
  });
  await runtime.publish('in', { type: 'order' }).finally(() => runtime.close());
  assert.match(lines.join('\n'), /^warn orders: dead letter .*no price\n +at /m);
  assert.ok(recentLines().some(({ source, text }) => source === 'orders' && text.includes('no price')));
});

t.run();
