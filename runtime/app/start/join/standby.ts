/**
 * `app.start({ standby: true })`: a process that waits for the backup's lease counts as a guest whose owner is away. So its start
 * resolves, its calls wait within their timeouts, and a failed takeover is logged and tried again.
 *
 * It looks at the lease itself, because the takeover that waits may be that of another process on this data directory.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { hasPipelines, type Succession } from './succession.ts';
import { checkPlugins, loadOwnerCode } from './warm-up.ts';

const LOOK_MS = 1000;

/** @returns whether the process should stand by @throws what would fail its start; the signal's reason */
export async function shouldStandBy(succession: Succession, signal: AbortSignal): Promise<boolean> {
  const { loaded, start } = succession.start;
  const { ensemble: config } = loaded.config;
  if (config.backup === null || config.inMemory) return false;
  succession.isStandby = true;
  const { isLeasedElsewhere } = await import('../../data/continuous-backup/prepare.ts');
  const options = { config, settings: config.backup, env: start.env, log: succession.log, signal };
  while (!(await isLeasedElsewhere(options))) await pause(LOOK_MS, null, { signal });
  if (hasPipelines(succession.start)) await checkPlugins(loaded, succession.log);
  await loadOwnerCode();
  return true;
}
