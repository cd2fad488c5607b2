/** The workflow of the `steps` benchmark. */

import { defineWorkflow } from 'threadkeeper/workflow';

export default defineWorkflow({
  name: 'long-run',
  version: 1,
  startOn: 'start',
  async run({ data }, { step }) {
    const { steps, bytes } = data as { steps: number; bytes: number };
    let sum = 0;
    for (let n = 0; n < steps; n += 1) sum += (await step(`step ${n}`, () => 'x'.repeat(bytes))).length;
    return sum;
  },
});
