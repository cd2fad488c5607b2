/** Our workflow in the `keys` benchmark. */

import { add, type Command, progress } from './work.ts';

// A baseline must run its own plugin.
const { defineWorkflow }: typeof import('threadkeeper/workflow') = await import(process.env.BENCH_WORKFLOW_URL ?? '');

const MONTH_MS = 30 * 86_400_000;

export default defineWorkflow({
  name: 'flow',
  version: 1,
  startOn: 'command',
  async run({ data }, { step, waitFor, emit }) {
    const command = data as Command;
    if (command.report) return progress(command);
    for (const next of command.forward ?? [])
      emit('next', 'commands', { type: 'command', partitionkey: next.key, data: next });
    let sum = 0;
    for (let n = 0; n < (command.steps ?? 0); n += 1) sum += (await step(`step ${n}`, () => add(null, command))).sum;
    if (command.waits) await waitFor('approved', { timeoutMs: MONTH_MS });
    return sum;
  },
});
