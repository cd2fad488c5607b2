/** The thread of a `Player`. */

import { parentPort } from 'node:worker_threads';
import type { Story } from './contracts.ts';
import { play } from './play.ts';
import type { Report } from './player.ts';

const PULSE_MS = 200;

const report = (message: Report): void => parentPort?.postMessage(message);

parentPort?.on('message', async (story: Story) => {
  report({ type: 'pulse' });
  const pulse = setInterval(report, PULSE_MS, { type: 'pulse' });
  const { failure, ...rest } = await play(story, (line) => report({ type: 'line', line }));
  clearInterval(pulse);
  report({ type: 'result', result: { ...rest, failure: failure && { rule: failure.rule, message: failure.message } } });
});
