/** The workflows of workflows-upgrade.test.ts. An earlier release has run them too, so they get its entry points. */

import type * as Hooks from '../../core/hooks/index.ts';
import type * as Workflow from '../../plugins/workflow/index.ts';

const WAIT_MS = 300_000;

interface Release {
  readonly isUpgraded: boolean;
  /** Gets a line for each attempt of a step or an undo: `<workflow> <key>: <name> <attempt> <checkpoint> <id>`. */
  readonly calls: string[];
}

/** A key's name says where its run stops before the upgrade. */
export function workflowsOf(
  { defineWorkflow }: typeof Workflow,
  { NonRetryableError }: typeof Hooks,
  { isUpgraded, calls }: Release,
) {
  const define = (name: string, settings: { readonly version?: number }) =>
    defineWorkflow({
      ...settings,
      name,
      cancelOn: 'cancel',
      retry: { delayMs: WAIT_MS, maxDelayMs: WAIT_MS, timeoutMs: WAIT_MS },
      async run(_, context) {
        const { key, step } = context;
        const act = (what: string, call: Workflow.StepCall & { readonly resumed?: unknown }, failsFor = ''): void => {
          calls.push(`${name} ${key}: ${what} ${call.attempt} ${call.resumed ?? '-'} ${call.id}`);
          if (key === failsFor && !isUpgraded) throw new Error('down');
        };
        await step('reserve', (call) => act('reserve', call), { undo: (_, call) => act('release', call, 'undoing') });
        if (key === 'undoing') throw new NonRetryableError('refused');
        if (key === 'buggy' && !isUpgraded) throw new Error('a bug');
        const result = await waitAsNamed(name, context);
        await step('ship', async (call) => {
          act('ship', call, 'retrying');
          if (key !== 'running' || isUpgraded) return;
          await call.checkpoint('half');
          await new Promise(() => {});
        });
        return result;
      },
    });
  return [define('versioned', { version: 1 }), define('plain', isUpgraded ? { version: 1 } : {})];
}

async function waitAsNamed(topic: string, { key, sleep, waitFor, call, map, race }: Workflow.ProvidedContext) {
  const approval = async () => (await waitFor('approved')).data;
  const child = (partitionkey: string) =>
    call(partitionkey, topic, { type: 'start', partitionkey }, { cancelWith: 'cancel' });
  if (key === 'sleeping' || key === 'early') await sleep('grace', WAIT_MS);
  if (key === 'early' || key.startsWith('waiting')) return await approval();
  if (key === 'late') return (await waitFor('approved', { timeoutMs: WAIT_MS })) ?? 'timeout';
  if (key === 'racing') return (await race({ approval, pause: () => sleep('pause', WAIT_MS) })).winner;
  if (key === 'parent') return await map(['waiting-first', 'waiting-second'], child);
  if (key === 'grandparent') return await child('parent');
  if (key === 'cancelled') return await child('waiting-cancelled');
  return key;
}
