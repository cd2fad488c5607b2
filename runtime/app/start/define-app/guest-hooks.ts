/**
 * An app's plugins in a process that consumes but runs no pipelines. Only their hooks for attempts are called there. The worker calls
 * the others, such as `init`, which may open what only one process can have.
 */

import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { Log } from '../../../kit/logger.ts';
import type { AppOptions } from './definition.ts';

/** @returns a function that loads them at its first call; undefined without plugins */
export function guestHooks(
  plugins: AppOptions['plugins'],
  log: Log,
): (() => HookTable | Promise<HookTable>) | undefined {
  if (!plugins?.length) return undefined;
  let hooks: HookTable | Promise<HookTable> | undefined;
  return () => {
    hooks ??= load(plugins, log).then((loaded) => (hooks = loaded));
    return hooks;
  };
}

async function load(plugins: AppOptions['plugins'], log: Log): Promise<HookTable> {
  const [{ mainThreadLoader }, { refusingApps }, { pipelineSeams }, { readPlugins }] = await Promise.all([
    import('../../../pipelines/base/plugins/plugin-loader.ts'),
    import('../../../pipelines/base/plugins/plugin-apps.ts'),
    import('../../../events/shared/seams.ts'),
    import('./app-config.ts'),
  ]);
  const apps = refusingApps('in a process that only consumes: use the result of defineApp there');
  const loader = mainThreadLoader(process.cwd(), pipelineSeams(log), { apps });
  // A plugin may need options or another plugin from the rc file. The consumer must work all the same.
  const warn = (error: unknown): void =>
    log('warn', `a plugin does not see the consumers of this process: ${messageOf(error)}`);
  for (const [plugin, options] of readPlugins(plugins)) await loader.load(plugin, options).catch(warn);
  loader.hooks.seal();
  return loader.hooks;
}
