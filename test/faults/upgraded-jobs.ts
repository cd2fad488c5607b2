/** The job and the workflow of jobs-upgrade.test.ts. An earlier release has run them too, so they get its entry point. */

import type * as Workflow from '../../plugins/workflow/index.ts';

interface Release {
  readonly isUpgraded: boolean;
  /** The key, attempt, checkpoint and id of each call. */
  readonly calls: string[];
}

const schema = (isValid: (value: unknown) => boolean) =>
  ({
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value: unknown) => (isValid(value) ? { value } : { issues: [{ message: 'too bad' }] }),
    },
  }) as const;
const never = (): Promise<never> => new Promise(() => {});

/** Before the upgrade, a job's data says how far it gets. Afterwards every job returns. */
export function handlersOf(
  { defineJob, defineWorkflow }: typeof Workflow,
  defineTopic: typeof import('../../core/hooks/index.ts').defineTopic,
  { isUpgraded, calls }: Release,
) {
  const reply = schema((value) => isUpgraded || value !== 'unfit');
  const job = defineJob({
    name: 'job',
    topic: defineTopic(
      'job',
      schema((value) => value !== 'invalid'),
      { reply },
    ),
    concurrency: 20,
    retry: { attempts: 2, delayMs: 60_000 },
    async run({ data }, { key, id, attempt, checkpoint, resumed, write }) {
      calls.push(`${key} ${attempt} ${resumed} ${id}`);
      write(isUpgraded ? 'new' : 'old');
      if (isUpgraded || (data !== 'hangs' && data !== 'throws')) return data;
      await checkpoint('half');
      if (data === 'hangs') await never();
      throw Object.assign(new Error('down', { cause: new Error('no route') }), { code: 'EDOWN' });
    },
    async onFailure({ message }, { partitionkey: key }, { id, attempt }) {
      calls.push(`${key} ${attempt} ${message} ${id}`);
      if (!isUpgraded && key === 'failing') await never();
    },
  });
  const parent = defineWorkflow({
    name: 'parent',
    version: 1,
    run: ({ data }, { key, call }) =>
      call('child', 'job', { type: 'start', partitionkey: key, data, workflowattempts: '1' }),
  });
  return { job, parent };
}
